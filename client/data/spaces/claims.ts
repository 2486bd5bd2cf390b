/**
 * Nodes must refuse the writes of a program whose schema is out of date. So for each versioned space that it writes, a commit names the
 * schema version that its writer takes to be in force. `SpaceClaims` collects these numbers.
 */
import { inspect } from '../../inspect.ts';
import type { Key } from '../../keys/keys.ts';
import { hasTableIndexes, spaceNameOf, spaceOf, tenantSpaceNameOf, type SpaceDefinition } from '../../keys/space.ts';
import type { Entry, Footprint } from '../../transaction/footprint.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import type { TransactionOptions } from '../../options.ts';
import type { Transaction } from '../../transaction/transaction.ts';

export const claimsOf = (footprint: Footprint): SpaceClaims =>
  (footprint.extension ??= new SpaceClaims()) as SpaceClaims;

export function tableError(name: string): DtpError {
  const message = `Space ${inspect(name)} is a table of the gateway. Make all its writes through tableSpace(db, space).`;
  return new DtpError('space-outdated', message, { space: name, reason: 'table' });
}

/** A transaction that writes the keys of a space's indexes itself, under this claim. */
export function underClaim<R>(
  db: Handle<unknown>,
  { name, claim }: { readonly name: string; readonly claim: number },
  step: (tx: Transaction) => R | Promise<R>,
  options?: TransactionOptions,
): Promise<R> {
  return (db as Handle).transaction((tx) => {
    // Nodes below level 6 take no claims, and a missing one counts as 0.
    if (claim > 0) claimsOf(tx.footprint).addExplicit(name, claim);
    return step(tx);
  }, options);
}

class SpaceClaims {
  /** By space. */
  readonly #versions = new Map<string, number>();
  /** The spaces whose claim covers plain keys too. */
  #explicit: Set<string> | undefined;
  /** The spaces that are written with the indexes of their tables. */
  #tables: Set<string> | undefined;
  #hasTenants = false;
  /** Flat: a space, and what a schema declares that writes it, or the hash of that. */
  readonly #fields: (string | number)[] = [];
  /** The writes that the client has not compared with their stored rows. */
  #blindWrites: Set<Key | undefined> | undefined;

  /** For the keys of a versioned definition. If the version changes during the attempt, the lower claim has the commit refused. */
  addForDefinition(space: SpaceDefinition, version: number): void {
    const { name } = space;
    this.#hasTenants ||= space.tenant !== undefined;
    const earlier = this.#versions.get(name);
    // Nodes see only that the commit knows the table, and would take that for all of its rows.
    if (
      earlier !== undefined &&
      !this.isExplicit(name) &&
      hasTableIndexes(space) !== (this.#tables?.has(name) === true)
    ) {
      throw tableError(name);
    }
    if (hasTableIndexes(space)) (this.#tables ??= new Set()).add(name);
    this.#versions.set(name, Math.min(version, earlier ?? version));
  }

  /** Also for plain keys. A refusal ends the transaction. */
  addExplicit(space: string, version: number): void {
    this.#versions.set(space, version);
    (this.#explicit ??= new Set()).add(space);
  }

  addFields(space: string, text: string | number): void {
    const fields = this.#fields;
    for (let i = 0; i < fields.length; i += 2) if (fields[i] === space && fields[i + 1] === text) return;
    fields.push(space, text);
  }

  addBlindWrite(key: Key): void {
    (this.#blindWrites ??= new Set()).add(key);
  }

  removeBlindWrite(key: Key): void {
    this.#blindWrites?.delete(key);
  }

  isBlindWrite(key: Key | undefined): boolean {
    return this.#blindWrites?.has(key) === true;
  }

  versionOf(space: string): number | undefined {
    return this.#versions.get(space);
  }

  isExplicit(space: string): boolean {
    return this.#explicit?.has(space) === true;
  }

  #tenantSpaceOf(key: Key): string | undefined {
    return this.#hasTenants ? tenantSpaceNameOf(key) : undefined;
  }

  addTo(order: { claims?: unknown; fields?: unknown; isBlind?: boolean }, changes: readonly Entry[]): void {
    // Nodes below level 6 take no claims, not even an empty list.
    if (this.#versions.size > 0) order.claims = this.#flatFor(changes);
    order.fields = this.#fields.length > 0 ? this.#fields : undefined;
    order.isBlind = changes.some(
      ({ read, value, changedAs }) => read === 'seen' && value !== null && this.isBlindWrite(changedAs),
    );
  }

  /** Flat: name, claim. A claim covers its whole space, so one key without a version removes it. */
  #flatFor(changes: readonly Entry[]): (string | number)[] {
    for (const { changedAs } of changes) {
      if (spaceOf(changedAs)?.versioning !== undefined) continue;
      for (const name of [spaceNameOf(changedAs as Key), this.#tenantSpaceOf(changedAs as Key)])
        if (name !== undefined && this.#versions.has(name) && !this.isExplicit(name)) this.#versions.delete(name);
    }
    const flat: (string | number)[] = [];
    for (const [name, version] of this.#versions) flat.push(name, version);
    return flat;
  }
}
