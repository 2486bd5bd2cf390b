/**
 * This node's copy of the records of versioned spaces, as far as commits need them.
 *
 * A coordinator checks each commit against its rules (coordinator/space-checks.ts), and stamps the prepare with them. A
 * replica votes only if it has the same rules on disk. So once a majority of a key's replicas has a rule, no write
 * commits there that was checked against an older one.
 */
import { heldKeysIn } from '../../client/formats/holds.ts';
import {
  decodeSpaceRecord,
  isIndexKey,
  spaceIdOfKey,
  spaceKeyPrefix,
  spaceNameOfId,
  spacePrefixOf,
  type SpaceId,
  type SpaceRecord,
} from '../../client/formats/space-record.ts';
import { erasureKeyOf, isLocalEntry, tenantSpaceIdOf } from '../../client/formats/tenant-keys.ts';
import { codeAt } from '../../client/wire/code-at.ts';
import {
  operationStride,
  type Key,
  type Operations,
  type Value,
  type Version,
} from '../../client/wire/messages/transaction.ts';
import { familyOf } from '../../client/wire/placement/families.ts';
import { isHoldKey } from '../../client/wire/placement/hold-range.ts';
import { schemaVersionMax } from '../../client/wire/values/schema-version.ts';
import type { Notice, NoticeRows } from '../store/notice-rows.ts';
import type { ParsedBody } from './body.ts';

export interface SpaceRule {
  readonly id: SpaceId;
  readonly name: string;
  /** Identifies the fields of the record that commits are checked against. */
  readonly stamp: number;
  /** The `generation` in which this node adopted the stamp. */
  readonly since: number;
  /** The newest record with this stamp, and the version of its system key. */
  record: SpaceRecord;
  version: Version;
  /** A record with this stamp is known to be on disk. */
  wasDurable: boolean;
}

/** The stamp of each written key's rule, or 0 for a key without one. One number stands for all, if they are equal. */
export type Stamps = number | readonly number[];

type Writes = Pick<ParsedBody, 'writeKeys' | 'writeValues'> & Partial<Pick<ParsedBody, 'ranges'>>;

/** Above the versions in a stamp. */
const tenantStamp = 2 ** 33;
/** No prepare is under way for this many turns, and the stamp stays a safe integer. */
const turnsInStamp = 2 ** 18;
const noKeys: readonly Key[] = [];

export const stampOf = ({
  version,
  newestRow,
  hasTableIndexes,
  isTenant,
  turn = 0,
  otherFields,
  writerLevel,
}: SpaceRecord): number =>
  (otherFields === undefined ? 0 : turnsInStamp * 2 * tenantStamp) +
  // The clients that take turns cannot write such a space.
  (writerLevel === undefined ? turn % turnsInStamp : turnsInStamp - 1) * 2 * tenantStamp +
  (isTenant === true ? tenantStamp : 0) +
  ((hasTableIndexes === true ? schemaVersionMax + 1 : 0) + version) * (schemaVersionMax + 1) +
  newestRow;

export class SpaceRules {
  /** Counts the changes of stamps on this node. */
  generation = 0;
  /** The newest version of any record of tenants or their spaces, or 0. */
  #tenantsChangedAt: Version = 0;
  readonly #rules = new Map<SpaceId, SpaceRule>();
  readonly #notices: Pick<NoticeRows, 'isDurable'>;
  /** Consecutive keys are mostly of one space. */
  #last: { readonly prefix: Key; readonly rule: SpaceRule | undefined } | undefined;
  #onTenantNames: (() => void) | undefined;

  constructor(notices: Pick<NoticeRows, 'isDurable'>) {
    this.#notices = notices;
  }

  get size(): number {
    return this.#rules.size;
  }

  get all(): Iterable<SpaceRule> {
    return this.#rules.values();
  }

  get(id: SpaceId | undefined): SpaceRule | undefined {
    return id === undefined ? undefined : this.#rules.get(id);
  }

  isInForce(id: SpaceId | undefined): boolean {
    return (this.get(id)?.record.version ?? 0) > 0;
  }

  isTenant(id: SpaceId | undefined): boolean {
    return this.get(id)?.record.isTenant === true;
  }

  /** A snapshot of a tenant must not be older than this, or it would find indexes unbuilt that were built before it began. */
  earliestSnapshotOf(key: Key): Version {
    return this.isInTenant(key) ? this.#tenantsChangedAt : 0;
  }

  /** The erasure marks of the tenants in which a commit stores values, except those that it writes itself. */
  erasureKeysOf({ writeKeys, writeValues }: Writes, operations: Operations | null): readonly Key[] {
    if (this.#tenantsChangedAt === 0) return noKeys;
    const operands = (operations ?? []).filter((_, i) => i % operationStride === 1) as Key[];
    const marks = new Set<Key>();
    let family: Key | undefined;
    for (const key of writeKeys.filter((_, i) => writeValues[i] !== null).concat(operands)) {
      if ((family !== undefined && key.startsWith(family)) || !this.isInTenant(key)) continue;
      family = familyOf(key) as Key;
      marks.add(erasureKeyOf(family));
    }
    for (const key of writeKeys.concat(operands)) marks.delete(key);
    return [...marks];
  }

  isInTenant(key: Key): boolean {
    return this.#ruleOfName(key)?.record.isTenant === true && !isIndexKey(key) && familyOf(key) !== null;
  }

  /** Calls the follower whenever `isTenant` has changed for a name. There is one follower. */
  followTenantNames(follower: () => void): void {
    this.#onTenantNames = follower;
  }

  /** Takes a version of a record's system key. Only a restore deletes one, while the cluster is closed. */
  follow({ key, version, value }: Notice): void {
    const id = key.slice(spaceKeyPrefix.length);
    const wasTenant = this.isTenant(id);
    this.#adopt(id, version, value);
    if (this.isTenant(id) !== wasTenant) this.#onTenantNames?.();
  }

  #adopt(id: SpaceId, version: Version, value: Value): void {
    this.#last = undefined;
    if (value === null) return void this.#rules.delete(id);
    const record = decodeSpaceRecord(value);
    if (record.isTenant === true || record.isOfTenant === true)
      this.#tenantsChangedAt = Math.max(this.#tenantsChangedAt, version);
    const rule = this.#rules.get(id);
    const stamp = stampOf(record);
    if (rule?.stamp === stamp) return void Object.assign(rule, { record, version });
    const since = ++this.generation;
    this.#rules.set(id, { id, name: spaceNameOfId(id), stamp, since, record, version, wasDurable: false });
  }

  isDurable(rule: SpaceRule): boolean {
    return (rule.wasDurable ||= this.#notices.isDurable(spaceKeyPrefix + rule.id));
  }

  /** Whether this node may confirm the rule. Readers rely on the index states of tenants, which change under one stamp. */
  isStored(rule: SpaceRule): boolean {
    return rule.record.isOfTenant === true ? this.#notices.isDurable(spaceKeyPrefix + rule.id) : this.isDurable(rule);
  }

  /** A key of a tenant has the rule of the tenants' name if it is in none of their spaces. */
  ruleOf(key: Key): SpaceRule | undefined {
    const rule = this.#ruleOfName(key);
    if (rule?.record.isTenant !== true) return rule;
    const ofSpace = this.get(tenantSpaceIdOf(key));
    return ofSpace?.record.isOfTenant === true ? ofSpace : rule;
  }

  #ruleOfName(key: Key): SpaceRule | undefined {
    const last = this.#last;
    if (last !== undefined && key.startsWith(last.prefix) && codeAt(key, last.prefix.length) !== 0xff) return last.rule;
    const prefix = spacePrefixOf(key);
    if (prefix === undefined) return undefined;
    const rule = this.get(spaceIdOfKey(key));
    this.#last = { prefix, rule };
    return rule;
  }

  /** The rule of each key that the transaction writes, or whose write it withholds, and then of each lookup in a tenant. */
  rulesOf(body: Writes): (SpaceRule | undefined)[] {
    const rules = this.#rulesOfWrites(body);
    for (const { from } of body.ranges ?? []) if (isLocalEntry(from)) rules.push(this.ruleOf(from));
    return rules;
  }

  #rulesOfWrites({ writeKeys, writeValues }: Writes): (SpaceRule | undefined)[] {
    if (!writeKeys.some(isHoldKey)) return writeKeys.map((key) => this.ruleOf(key));
    return writeKeys.flatMap((key, i) => {
      const value = writeValues[i] as Value;
      return (isHoldKey(key) && value !== null ? heldKeysIn(value).written : [key]).map((each) => this.ruleOf(each));
    });
  }

  /** Whether a rule that applies to one of the transactions has changed since the generation in which that was checked. */
  hasChangedFor(transactions: readonly { body: Writes; checkedAt?: number | undefined }[]): boolean {
    for (const { body, checkedAt = Infinity } of transactions)
      if (checkedAt < this.generation && this.rulesOf(body).some((rule) => (rule?.since ?? 0) > checkedAt)) return true;
    return false;
  }

  /** Undefined if no rule applies. */
  stampsOf(body: Writes): Stamps | undefined {
    if (this.#rules.size === 0) return undefined;
    const rules = this.rulesOf(body);
    const stamp = rules[0]?.stamp;
    return rules.every((rule) => rule?.stamp === stamp) ? stamp : rules.map((rule) => rule?.stamp ?? 0);
  }

  /** Whether a replica may vote for the transaction. */
  allows(body: Writes, stamps: unknown = 0): boolean {
    if (this.#rules.size === 0) return stamps === 0;
    const rules = this.rulesOf(body);
    for (let i = 0; i < rules.length; i++) {
      const rule = rules[i];
      const stamp: unknown = Array.isArray(stamps) ? stamps[i] : stamps;
      if (stamp !== (rule?.stamp ?? 0) || (rule !== undefined && !this.isDurable(rule))) return false;
    }
    return true;
  }
}
