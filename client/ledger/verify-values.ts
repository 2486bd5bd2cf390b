/** Compares the present value of every key under the ledger's prefixes with the key's newest entry. */
import { decodeBlock } from '../formats/ledger/block.ts';
import { EntryKind, isOfKey, type Change, type Entry } from '../formats/ledger/entry.ts';
import { sha256 } from '../formats/ledger/hashes.ts';
import { fingerprintOf } from '../formats/ledger/key-index.ts';
import { isCovered, under, type Bounds } from '../formats/ledger/rows.ts';
import type { Key, Version } from '../wire/messages/transaction.ts';
import { featureRange } from '../wire/placement/feature-range.ts';
import { partsAround } from '../ranges/gap.ts';
import { dueMsOf, withFixedExpiry } from '../wire/values/expiry.ts';
import { keyInWords, type Problems } from './findings.ts';
import { storedBlocks, type RowSource } from './stored-blocks.ts';

export interface ValueCheck {
  readonly source: RowSource;
  /** The time of the snapshot by the nodes' clocks. */
  readonly nowMs: number;
  readonly prefixes: readonly Key[];
  readonly pending: readonly Change[];
  readonly problems: Problems;
  /** Bounds the memory. With more keys, the ledger is read several times, for one share of the keys each. */
  readonly keysPerPass: number;
}

interface Newest {
  readonly version: Version;
  /** Null if the value is redacted. */
  readonly digest: string | null;
  readonly hasExpired: boolean;
}

/** The keys whose fingerprint has this remainder. */
interface Share {
  modulus: number;
  readonly remainder: number;
}

const isIn = ({ modulus, remainder }: Share, key: Key): boolean =>
  modulus === 1 || fingerprintOf(key) % modulus === remainder;
/** A restore changes versions, and with them the form of an expiry. */
const digestOf = (value: Uint8Array, version: Version): string =>
  sha256(withFixedExpiry(value, version)).toString('latin1');

/** Resolves to the number of present keys. Throws Malformed. */
export async function checkValues(check: ValueCheck): Promise<number> {
  const { source, prefixes, problems } = check;
  const shares: Share[] = [{ modulus: 1, remainder: 0 }];
  let keys = 0;
  for (const share of shares) {
    const newest = await newestEntries(check, share, shares);
    for (const bounds of rangesOf(prefixes)) {
      for await (const batch of source.rows(bounds)) {
        for (const { key, version, value } of batch.filter((row) => isIn(share, row.key))) {
          const entry = newest.get(key);
          newest.delete(key);
          keys++;
          if (entry === undefined) problems.add('value', `${keyInWords(key)} has a value, but none in the ledger`);
          else if (entry.digest !== digestOf(value as Uint8Array, version))
            problems.add(
              'value',
              `the value of ${keyInWords(key)} is not that of its newest entry, version ${entry.version}`,
            );
        }
      }
    }
    // A restore leaves out the keys that expired after the backup.
    for (const [key, { version, hasExpired }] of newest)
      if (!hasExpired)
        problems.add('value', `${keyInWords(key)} is absent, but its newest entry, version ${version}, has a value`);
  }
  return keys;
}

/** Narrows the share if it has too many keys, and adds the rest to `shares`. */
async function newestEntries(check: ValueCheck, share: Share, shares: Share[]): Promise<Map<Key, Newest>> {
  const { source, nowMs, prefixes, pending, keysPerPass } = check;
  const newest = new Map<Key, Newest>();
  const take = (entry: Entry | Change): void => {
    const { kind, key, version, value } = entry;
    if (!isOfKey(entry) || !isIn(share, key) || !prefixes.some((prefix) => isCovered(prefix, key))) return;
    if (kind !== EntryKind.value) return void newest.delete(key);
    const hasExpired = (dueMsOf(value, version) ?? Infinity) <= nowMs;
    newest.set(key, { version, digest: value && digestOf(value, version), hasExpired });
    if (newest.size <= keysPerPass) return;
    shares.push({ modulus: 2 * share.modulus, remainder: share.remainder + share.modulus });
    share.modulus *= 2;
    for (const other of newest.keys()) if (!isIn(share, other)) newest.delete(other);
  };
  for await (const { bytes } of storedBlocks(source)) decodeBlock(bytes).entries.forEach(take);
  pending.forEach(take);
  return newest;
}

/** Disjoint ranges with all application keys under the prefixes. */
function rangesOf(prefixes: readonly Key[]): Bounds[] {
  const outermost = prefixes.filter(
    (prefix) => !prefixes.some((other) => other !== prefix && isCovered(other, prefix)),
  );
  return [...new Set(outermost)].flatMap((prefix) => partsAround(under(prefix), featureRange));
}
