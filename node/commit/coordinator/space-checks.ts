/** Checks a client's commit against the rules of versioned spaces (../space-rules.ts), when it is the commit's turn. */
import type { Shape } from '../../../client/formats/declared-fields.ts';
import {
  compareClaim,
  delaysUnversioned,
  isGuardedTable,
  isIndexKey,
  listsFields,
  noSpaceRecord,
  spaceIdOfKey,
  spaceNameOfId,
  tableKeyOf,
  spaceIdOf,
  type SpaceId,
} from '../../../client/formats/space-record.ts';
import {
  isLocalEntry,
  isTenantInternal,
  tenantSpaceIdOf,
  indexNameOf,
  isErasureKey,
} from '../../../client/formats/tenant-keys.ts';
import type { ErrorCode } from '../../../client/wire/errors.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { levelOfSchemaVersions, type SpaceRefusal } from '../../../client/wire/messages/space-messages.ts';
import {
  isGlobalOperation,
  operationKinds,
  operationStride,
  type Key,
  type Value,
} from '../../../client/wire/messages/transaction.ts';
import { familyOf } from '../../../client/wire/placement/families.ts';
import { isFeatureKey } from '../../../client/wire/placement/feature-range.ts';
import { schemaVersionOf } from '../../../client/wire/values/schema-version.ts';
import { hashInForce, hasOnlyLeftovers, mayHaveOtherFields, Shapes, type Guard } from '../field-guards.ts';
import type { SpaceRule, SpaceRules } from '../space-rules.ts';
import { isEntryOf } from '../../../client/formats/index-entry.ts';
import type { CommitAnswers } from './commit-answers.ts';
import type { CommitSteps, PendingCommit } from './pending-commit.ts';

/** What the checks need from node/schemas/service.ts. */
export interface SpaceRecords {
  /** Begins to record that the space has rows of this version and schema. Returns why a write of such a row fails meanwhile. */
  admitRows(id: SpaceId, version: number, fields?: string): readonly [ErrorCode, string];
  /** Begins to give the turn to writers without a version. Calls `resume` when that has ended or failed, in the order of the calls. */
  endTurn(id: SpaceId, resume?: () => void): void;
  isEndingTurn(id: SpaceId): boolean;
  /** Whether the commit belongs to the restore that has closed the cluster. */
  isOfRestore(commit: Pick<PendingCommit, 'body'>): boolean;
}

export interface SpaceChecksOptions {
  readonly spaceRules: SpaceRules;
  readonly spaceRecords: () => SpaceRecords;
  readonly answers: CommitAnswers;
  readonly steps: Pick<CommitSteps, 'stepAside' | 'enterQueue'>;
}

/** Keys whose current rows may be newer than the values that replace them, or have other fields. */
export type Guarded = ReadonlyMap<Key, Guard>;

const unguarded: Guarded = new Map();
const noShapes: readonly Shape[] = [];
const remedy = 'Use the current definition of the space; dtp commands take it with --definitions.';

export class SpaceChecks {
  readonly #options: SpaceChecksOptions;
  readonly #shapes = new Shapes();

  constructor(options: SpaceChecksOptions) {
    this.#options = options;
  }

  /** Returns null if it has refused or delayed the commit. */
  check(commit: PendingCommit): Guarded | null {
    const { spaceRules, spaceRecords } = this.#options;
    const { body, operations, client } = commit;
    // The node's own commits delete expired keys, or write keys of no space.
    if (client.level === undefined) return unguarded;
    commit.checkedAt = spaceRules.generation;
    if (!this.#admitsLookups(commit)) return null;
    let guarded: Map<Key, Guard> | undefined;
    let compared: ReadonlySet<Key> | undefined;
    let last: { readonly rule: SpaceRule | undefined; readonly shapes: readonly Shape[] | null } | undefined;
    let checkedTable: SpaceRule | undefined;
    const operationCount = (operations?.length ?? 0) / operationStride;
    for (let i = 0; i < body.writeKeys.length + operationCount; i++) {
      const at = (i - body.writeKeys.length) * operationStride;
      const key = (at < 0 ? body.writeKeys[i] : operations?.[at + 1]) as Key;
      const value = (at < 0 ? body.writeValues[i] : operations?.[at + 2]) as Value;
      const { version } = schemaVersionOf(value);
      const isGlobal = at >= 0 && isGlobalOperation(operations?.[at]);
      if (version === 1 && spaceRules.size === 0 && !isGlobal && commit.names['fields'] === undefined) continue;
      if (spaceRecords().isOfRestore(commit)) return unguarded;
      const rule = spaceRules.ruleOf(key);
      const isExpiry = at >= 0 && operationKinds[operations?.[at] as number] === 'expire';
      const isEntry = isFeatureKey(key) || (rule?.record.isOfTenant === true && isTenantInternal(key));
      const rowVersion = value === null || isExpiry || (version === 1 && isEntry) ? undefined : version;
      if (rule !== undefined && !this.#admitsName(commit, key, rule)) return null;
      if (!this.#admits(commit, key, rule, rowVersion)) return null;
      if (isGlobal && !isGlobalEntry(key, value, rule)) {
        const code = rule === undefined ? 'not-ready' : 'invalid-argument';
        this.#options.answers.failed(
          commit,
          code,
          'the key of take or release is not in a global index that this node knows',
        );
        return null;
      }
      if (value !== null && !this.#admitsEntry(commit, key, rule)) return null;
      if (rule !== undefined && rule !== checkedTable && isGuardedTable(rule.record) && !isIndexKey(key)) {
        if (!this.#admitsItem(commit, key, rule)) return null;
        checkedTable = rule;
      }
      if (rowVersion === undefined || commit.names['restore'] === true) continue;
      if (at >= 0 && operationKinds[operations?.[at] as number] !== 'replace') continue;
      if (rule === undefined || last?.rule !== rule)
        last = { rule, shapes: this.#shapesOf(commit, key, rule, rowVersion) };
      let { shapes } = last;
      if (shapes === null) return null;
      // The client has kept the fields of the rows that it has read.
      if (shapes.length > 0 && commit.names['blind'] !== true && (compared ??= new Set(body.readKeys)).has(key))
        shapes = noShapes;
      // A leftover field refuses no write, and this client cannot read the row to keep it.
      if (shapes.length > 0 && hasOnlyLeftovers(rule?.record) && client.mayRead?.(key) === false) shapes = noShapes;
      // Operations compare the versions themselves.
      const isOlder = at < 0 && rowVersion < (rule?.record.newestRow ?? 1);
      if (isOlder || shapes.length > 0) (guarded ??= new Map()).set(key, { written: value, shapes });
    }
    return guarded ?? unguarded;
  }

  /** The writer's schemas, if a row can have fields that they lack. Returns null if it has refused the commit. */
  #shapesOf(commit: PendingCommit, key: Key, rule: SpaceRule | undefined, rowVersion: number): readonly Shape[] | null {
    const { answers, spaceRecords } = this.#options;
    const record = rule?.record ?? noSpaceRecord;
    const stated = commit.names['fields'];
    const hash = stated === undefined ? undefined : hashInForce(record);
    const isOnlyInForce = (Array.isArray(stated) && stated.length === 2 ? stated[1] : stated) === hash;
    const id = isOnlyInForce && !mayHaveOtherFields(record) ? undefined : (rule?.id ?? spaceIdOfKey(key));
    if (id === undefined) return noShapes;
    const name = rule?.name ?? spaceNameOfId(id);
    const own: unknown[] = Array.isArray(stated)
      ? stated.filter((_, i) => i % 2 === 1 && stated[i - 1] === name)
      : [stated];
    const texts = own.filter((each) => each !== hash) as string[];
    // A restore can bring the same version with another schema.
    if (texts.some((each) => typeof each === 'number')) {
      this.#refuse(commit, `Space "${name}" has another schema than this write assumes.`, {
        space: name,
        reason: 'claim',
        key,
      });
      return null;
    }
    if (mayHaveOtherFields(record) && (texts.length === 0 || own.includes(hash))) texts.push(record.fields as string);
    const shapes = [...new Set(texts)].map((text) => this.#shapes.of(text));
    const unlisted = texts.find((text) => !listsFields(record, text));
    if (shapes.includes(undefined))
      answers.failed(commit, 'invalid-argument', 'the declared fields of a schema are malformed');
    else if (unlisted !== undefined) answers.failed(commit, ...spaceRecords().admitRows(id, rowVersion, unlisted));
    else return (shapes as Shape[]).filter((shape) => shape.length > 0);
    return null;
  }

  /** `stored` is the current value of the key. */
  refuseRow(
    commit: PendingCommit,
    reason: 'newer-row' | 'older-row' | 'undeclared-field',
    key: Key,
    stored: Value,
  ): void {
    const name = this.#options.spaceRules.ruleOf(key)?.name ?? spaceNameOfId(spaceIdOfKey(key) ?? '');
    const which = reason === 'newer-row' ? 'newer than this write' : 'too old for this operation';
    const problem =
      reason === 'undeclared-field'
        ? `A row of space "${name}" has a field that the schema of this write may lack.`
        : `A row of space "${name}" has schema version ${schemaVersionOf(stored).version}, which is ${which}.`;
    this.#refuse(commit, `${problem} ${remedy}`, { space: name, reason, key });
  }

  refuseErased(commit: PendingCommit, key: Key): void {
    this.#refuse(commit, 'The tenant is erased.', {
      space: spaceNameOfId(spaceIdOfKey(key) ?? ''),
      reason: 'erased',
      key,
    });
  }

  /** Under a later version, writers may have left out the index. Outside tenants, the commit validates the index's state instead. */
  #admitsLookups(commit: PendingCommit): boolean {
    for (const { from } of commit.body.ranges) {
      const rule = isLocalEntry(from) ? this.#options.spaceRules.ruleOf(from) : undefined;
      const claim = rule === undefined ? 0 : claimOf(commit, rule);
      if (rule === undefined || claim === 0 || compareClaim(claim, rule.record) >= 0) continue;
      const problem = `Another schema version or build of space "${rule.name}" was put into force after a lookup.`;
      this.#refuse(commit, problem, { space: rule.name, reason: 'lookup', key: familyOf(from) ?? from });
      return false;
    }
    return true;
  }

  #admitsName(commit: PendingCommit, key: Key, rule: SpaceRule): boolean {
    const problem = nameClashOf(key, rule);
    if (problem === undefined) return true;
    // A client that claims a version of the key's space has read a record that has not reached this node.
    const space = tenantSpaceIdOf(key);
    if (space !== undefined && claimOf(commit, { name: spaceNameOfId(space) }) > 0)
      this.#options.answers.failed(commit, 'not-ready', 'this node does not know that schema version yet');
    else this.#refuse(commit, problem, { space: rule.name, reason: 'tenant', key });
    return false;
  }

  #admits(commit: PendingCommit, key: Key, rule?: SpaceRule, rowVersion?: number): boolean {
    const { spaceRecords, answers } = this.#options;
    const inForce = rule?.record.version ?? 0;
    const lead = rule === undefined || inForce === 0 ? 0 : compareClaim(claimOf(commit, rule), rule.record);
    if (lead > 0) answers.failed(commit, 'not-ready', 'this node does not know that schema version yet');
    else if (lead < 0) {
      const { name, record } = rule as SpaceRule;
      const isTooOld = (commit.client.level as number) < (record.writerLevel ?? 0);
      const problem = isTooOld
        ? `A client of 0.7.0 or earlier cannot maintain the indexes of space "${name}". Upgrade dtp-cluster in this program.`
        : `Schema version ${inForce} of space "${name}" is in force, so its ${isIndexKey(key) ? 'indexes' : 'rows'} ` +
          `cannot be written through a plain key, an older definition or an older client. ${remedy}`;
      // After the reason `claim`, an old client would read the record and try again.
      this.#refuse(commit, problem, { space: name, reason: isTooOld ? 'table' : 'claim', key });
    } else if ((rowVersion ?? 1) > (rule?.record.newestRow ?? 1) && spaceIdOfKey(key) !== undefined)
      answers.failed(
        commit,
        ...spaceRecords().admitRows(rule?.id ?? (spaceIdOfKey(key) as SpaceId), rowVersion as number),
      );
    else return inForce > 0 || rule === undefined || this.#hasTurn(commit, rule, rowVersion !== undefined);
    return false;
  }

  #hasTurn(commit: PendingCommit, { id, name, record }: SpaceRule, storesRow: boolean): boolean {
    const { spaceRecords, answers, steps } = this.#options;
    const { claims } = commit.names;
    // A claim without a name is from a definition without indexes.
    if (Array.isArray(claims) && claims.includes(name)) return true;
    const isDelayed = storesRow && delaysUnversioned(record);
    // Clients send blind writes of one key together, and would repeat them in any order. No deletion may overtake them either.
    if (commit.body.readKeys.length === 0 && (isDelayed || spaceRecords().isEndingTurn(id))) {
      spaceRecords().endTurn(id, () => steps.enterQueue(commit));
      steps.stepAside(commit);
    } else if (isDelayed) {
      spaceRecords().endTurn(id);
      answers.failed(
        commit,
        'not-ready',
        `writes without a version wait for transactions with lookups in space "${name}"`,
      );
    } else return true;
    return false;
  }

  /** An older client cannot decode a row with a schema version, and would give that row's unique values to another. */
  #admitsEntry(commit: PendingCommit, key: Key, rule: SpaceRule | undefined): boolean {
    if ((commit.client.level as number) >= levelOfSchemaVersions || rule === undefined) return true;
    if (rule.record.newestRow === 1 || !isIndexKey(key)) return true;
    const problem = `Space "${rule.name}" has rows with a schema version, so a client of 0.5.0 or earlier cannot write its indexes.`;
    this.#refuse(commit, `${problem} Upgrade dtp-cluster in this program.`, { space: rule.name, reason: 'claim', key });
    return false;
  }

  /** The indexes of a table change without a new schema version, so a claim does not cover them. */
  #admitsItem(commit: PendingCommit, key: Key, { id, name }: SpaceRule): boolean {
    if (commit.body.readKeys.includes(tableKeyOf(id))) return true;
    const problem = `Space "${name}" is a table of the gateway, whose indexes or time to live this write would bypass.`;
    const advice = 'Write through tableSpace(db, space); dtp commands do so if --definitions exports the space.';
    this.#refuse(commit, `${problem} ${advice}`, { space: name, reason: 'table', key });
    return false;
  }

  /** Older clients take an unknown code for an unknown outcome, so the extensions make it `space-outdated`. */
  #refuse(commit: PendingCommit, why: string, names: { space: string; reason: SpaceRefusal; key: Key }): void {
    const { answers } = this.#options;
    answers.tell(commit, addNames<Message>([Tag.failed, commit.request, 'change-refused', why], names));
    answers.failed(commit, 'change-refused', why);
  }
}

function claimOf({ names: { claims } }: PendingCommit, { name }: Pick<SpaceRule, 'name'>): number {
  if (!Array.isArray(claims)) return Number(claims) || 0;
  for (let i = 0; i < claims.length; i += 2) if (claims[i] === name) return Number(claims[i + 1]) || 0;
  return 0;
}

/** Why the key may not be written, if it has a name of tenants but is in none of their spaces. */
function nameClashOf(key: Key, { id, name, record }: SpaceRule): string | undefined {
  if (record.isTenant === true && !isErasureKey(key))
    return `"${name}" is the name of tenants, so only the spaces of tenant("${name}") can write its keys.`;
  if (record.isOfTenant === true && !isIndexKey(key) && spaceIdOfKey(key) === id)
    return `"${name}" is the name of a space in tenants, so no other key can begin with it.`;
  return undefined;
}

/**
 * Whether `take` or `release` may have this key and operand. They need no rights on the key, so they must reach neither the state
 * of an index, nor the entry of another row in an index that is not unique.
 */
function isGlobalEntry(key: Key, operand: Value, rule: SpaceRule | undefined): boolean {
  if (rule?.record.isOfTenant !== true || !isIndexKey(key)) return false;
  const index = rule.record.indexes.find(({ name }) => spaceIdOf(name) === indexNameOf(key));
  return index?.global === true && isEntryOf(index, key, operand);
}
