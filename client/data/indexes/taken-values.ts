/** Finds out, without changing anything, whether another tenant has a value of a global unique index. */
import { rowKeyIn, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { decodeParts, type PlainPart } from '../../keys/key-parts.ts';
import type { EncodedKey, KeyPart } from '../../keys/keys.ts';
import { inSlices } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import { readCopy } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';
import { familyOf } from '../../wire/placement/families.ts';
import type { Handle } from '../handle.ts';
import { entryValue } from './entries.ts';
import { claimsOf } from '../spaces/claims.ts';
import { releaseGlobal, takeGlobal, takenElsewhere } from './unique.ts';
import { claimFor } from '../../formats/space-record.ts';

interface GlobalClaim {
  readonly entry: EncodedKey;
  readonly index: Index;
  readonly row: EncodedKey;
}

const claimsPerStep = 200;
const untilDeadline = { maxAttempts: Number.MAX_SAFE_INTEGER };

/** The error does not name the other tenant. */
export async function firstTaken<Claim extends GlobalClaim>(
  db: Handle,
  claims: readonly Claim[],
): Promise<{ claim: Claim; error: DtpError } | undefined> {
  for (const some of inSlices(claims, claimsPerStep)) {
    const claim = await byReading(db, some).catch((error: unknown) => {
      if (error instanceof DtpError && error.code === 'not-allowed') return byTaking(db, some);
      throw error;
    });
    if (claim !== undefined) return { claim, error: errorOf(claim) };
  }
  return undefined;
}

function byReading<Claim extends GlobalClaim>(db: Handle, claims: readonly Claim[]): Promise<Claim | undefined> {
  return db.transaction(async (tx) => {
    const values = await Promise.all(claims.map(({ entry }) => tx.get(decodeParts(entry))));
    return claims.find(
      ({ index, entry, row }, i) => familyOf(rowKeyIn(index, entry, values[i]) ?? row) !== familyOf(row),
    );
  }, untilDeadline);
}

/** A tenant's role may not read global entries. It takes each value that it does not have, and releases it in the same commit. */
async function byTaking<Claim extends GlobalClaim>(db: Handle, claims: readonly Claim[]): Promise<Claim | undefined> {
  let taken: Claim | undefined;
  try {
    await db.transaction(async (tx) => {
      const probe = async (claim: Claim): Promise<void> => {
        const { entry, index, row } = claim;
        const { record } = await readCopy(routerOf(db), index.space);
        if (!record.indexes.some(({ name, global, unique }) => name === index.name && global === true && unique))
          return;
        if ((await tx.get(index.keyOf(partsOf(entry), row, decodeParts(row)[0] as TenantFamily))) !== undefined) return;
        claimsOf(tx.footprint).addExplicit(index.space, claimFor(record));
        takeGlobal(tx, entry, entryValue(row, null), () => errorOf((taken = claim)));
        releaseGlobal(tx, entry, entryValue(row, null));
      };
      await Promise.all(claims.map(probe));
    }, untilDeadline);
    return undefined;
  } catch (error) {
    if (error instanceof DtpError && error.code === 'unique-violation') return taken;
    throw error;
  }
}

function partsOf(entry: EncodedKey): KeyPart[] {
  const [family, ...rest] = decodeParts(entry);
  return [(family as PlainPart[]).at(-1) as PlainPart, ...rest];
}

function errorOf({ entry, index, row }: GlobalClaim): DtpError {
  const parts = partsOf(entry);
  return takenElsewhere({ index, key: decodeParts(entry), value: parts.length === 1 ? parts[0] : parts }, row);
}
