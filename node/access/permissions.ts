/**
 * The permission table: every message that a client may send, and the permission it requires. Handlers are typed by its
 * tags (dispatch.ts), so a handler for a message that is missing here does not compile.
 *
 * A check sees the message and its sender, never data. So neither a denial nor its timing reveals whether a key exists.
 * The one exception is whether a space has families (space-rights.ts).
 */
import { inspect } from 'node:util';
import { unpack } from 'fdb-tuple';
import { prefixesOfSpace, spaceIdOfKey, spaceNameOfId, type SpaceId } from '../../client/formats/space-record.ts';
import { fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { featureRange, isFeatureKey } from '../../client/wire/placement/feature-range.ts';
import type { FullView } from '../../client/wire/placement/full-view.ts';
import { endOfKeys, isSingleKey, type KeyRange } from '../../client/wire/placement/key-range.ts';
import {
  Tag,
  type Commit,
  type Get,
  type Message,
  type MessageOf,
  type Propose,
  type Read,
  type Resolve,
} from '../../client/wire/messages/messages.ts';
import { RangeFlag, type GetAt, type RangeMessage, type Watch } from '../../client/wire/messages/range-messages.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { parseBody } from '../commit/body.ts';
import { tryOr } from '../../client/wire/try-or.ts';
import type { Rights } from './rights.ts';
import { areOwnFamilies, rangesToRead } from './space-rights.ts';
import {
  mayChangeMarks,
  isStateOfOwnTenant,
  operationSubjects,
  ownsSpace,
  possiblePrefixesOf,
  mayRecordFunctions,
  type KnownSpaces,
} from './tenant-rights.ts';
import { isTicketFor } from './tickets.ts';
import type { Identity } from './users.ts';

export interface Principal {
  readonly identity: Identity;
  readonly rights: Rights;
}

export interface ClusterFacts {
  readonly partitionOf: (key: Key) => number;
  readonly partitions: number;
  readonly spaceRules: KnownSpaces;
  readonly mask: () => Uint8Array;
  readonly members: () => FullView['members'];
}

/** Returns null if the message is allowed, or else the denied action as a phrase that follows "may not". */
export type PermissionCheck<M> = (message: M, principal: Principal, cluster: ClusterFacts) => string | null;

const anyLogin: PermissionCheck<unknown> = () => null;
const operate =
  (what: string): PermissionCheck<unknown> =>
  (_message, { rights }) =>
    rights.operate
      ? null
      : `${what}: that needs operate${rights.isOperateWithheld ? ' in a role without a tenant' : ''}`;
const admin =
  (what: string): PermissionCheck<unknown> =>
  (_message, { rights }) =>
    rights.admin ? null : `${what}: that needs admin`;
const unless =
  <M>(isExempt: (...given: Parameters<PermissionCheck<M>>) => boolean, check: PermissionCheck<M>): PermissionCheck<M> =>
  (...given) =>
    isExempt(...given) ? null : check(...given);
const seeStatus = unless<unknown>((_message, { identity }) => identity.by === 'node', operate('read node status'));

export const permissions = {
  [Tag.get]: readEach,
  [Tag.read]: readEach,
  [Tag.getAt]: readEach,
  [Tag.commit]: commit,
  [Tag.range]: range,
  [Tag.watch]: range,
  [Tag.backupLeaves]: backUp,
  [Tag.backupRows]: backUp,
  [Tag.backupTaken]: backUp,
  // A lease belongs to one session (contention/reservations.ts).
  [Tag.giveUp]: anyLogin,
  [Tag.resolve]: unless(hasTicket, admin('ask for the outcome of a transaction without its ticket')),
  [Tag.viewWanted]: anyLogin,

  [Tag.ledgerSeal]: anyLogin,
  [Tag.ledgerConsistency]: anyLogin,
  [Tag.ledgerHistory]: (message, { rights }) => lackOf('read', rights.mayRead, [fieldsOf(message).key]),
  [Tag.ledgerProve]: (message, { rights }) => lackOf('read', rights.mayRead, [fieldsOf(message).key]),
  [Tag.ledgerInspect]: (_message, { rights }) =>
    rights.mayRead('') ? null : 'verify the ledger: that needs read of []',
  [Tag.ledgerAdd]: admin('add a prefix to the ledger'),
  [Tag.ledgerRedact]: admin('redact the ledger'),
  [Tag.ledgerExpire]: admin('restore the ledger'),

  [Tag.spaceWanted]: ([, , space], { rights }, { spaceRules }) =>
    possiblePrefixesOf(space, spaceRules)
      .flat()
      .some((prefix) => rights.mayUseSome(prefix))
      ? null
      : `use ${spaceInWords(space)}`,
  // A version in force binds every writer of the space.
  [Tag.setSpace]: (message, { rights }, { spaceRules }) =>
    (namesOf(message)['onlyNewFunctions'] === true ? mayRecordFunctions : ownsSpace)(message[2], rights, spaceRules)
      ? null
      : `change the schema version of ${spaceInWords(message[2])}: that needs write of its plain keys and of its families`,
  [Tag.restoreSpaces]: admin('restore the cluster'),

  // The answers to these have none of the status.
  [Tag.status]: unless<MessageOf<typeof Tag.status>>(
    (message) =>
      typeof namesOf(message)['flush'] === 'number' ||
      namesOf(message)['rights'] === true ||
      Array.isArray(namesOf(message)['safeguards']),
    seeStatus,
  ),
  [Tag.progressWanted]: seeStatus,
  [Tag.explain]: operate('read transaction traces'),
  [Tag.recent]: operate('read transaction traces'),
  [Tag.audit]: operate('compare replicas'),
  [Tag.auditKeys]: operate('compare replicas'),
  [Tag.auditLogWanted]: operate('read the audit log'),
  [Tag.maintain]: operate('begin or end maintenance'),
  [Tag.heal]: operate('repair replicas'),
  [Tag.compact]: operate('compact a table'),
  [Tag.keepPoint]: operate('create a recovery point'),
  [Tag.removePoint]: operate('remove a recovery point'),
  [Tag.listPoints]: operate('list recovery points'),
  [Tag.restart]: operate('restart a node'),

  [Tag.settle]: admin('decide a transaction'),
  [Tag.drawLine]: admin('restore the cluster'),
  [Tag.setLoadMark]: admin('load the cluster'),
  [Tag.loadBlock]: admin('load the cluster'),
  [Tag.inspectLoad]: admin('load the cluster'),
  [Tag.rekey]: admin('replace the encryption key'),
  [Tag.reencrypt]: admin('re-encrypt the data'),
  [Tag.raiseLevel]: admin('finish an upgrade'),
  [Tag.propose]: unless(addsItself, admin('change the members')),
  [Tag.accessWanted]: admin('see users and roles'),
  [Tag.setAccess]: admin('change users and roles'),
} satisfies { readonly [K in Tag]?: PermissionCheck<MessageOf<K>> };

export type ClientTag = keyof typeof permissions;

const readable =
  (rights: Rights, known: KnownSpaces) =>
  (key: Key): boolean =>
    rights.mayRead(key) || isStateOfOwnTenant(key, rights, known);

function readEach(message: Get | Read | GetAt, { rights }: Principal, { spaceRules }: ClusterFacts): string | null {
  return lackOf('read', readable(rights, spaceRules), fieldsOf(message).keys);
}

function backUp(_message: unknown, { rights }: Principal): string | null {
  return rights.operate && rights.mayRead('') ? null : 'back up: that needs operate, and read of []';
}

/** No encoded tuple sorts below this. */
const beginningOfKeys = '\x01';

/**
 * Any user may request a read timestamp without rows, for all keys or for none. The timestamp of a narrower range would
 * reveal when one of its keys changed.
 */
function range(
  message: RangeMessage | Watch,
  principal: Principal,
  { partitions, spaceRules }: ClusterFacts,
): string | null {
  const { from, to, first, end, flags } = fieldsOf(message);
  const denial = (flags & RangeFlag.backup) === 0 ? null : backUp(message, principal);
  if (denial !== null) return denial;
  const isWhole = from === '' && to === endOfKeys && first === 0 && end >= partitions;
  const isInstant = message[0] === Tag.range && fieldsOf(message).limit === 0 && (isWhole || to <= beginningOfKeys);
  if (isSingleKey({ from, to }) && isStateOfOwnTenant(from, principal.rights, spaceRules)) return null;
  const isFree = isInstant || checksOwnSpace(message, principal.rights);
  const lack = isFree ? null : lackIn(rangesToRead(message, principal.rights), principal.rights);
  // A restore writes the rows of tenants before nodes learn their name, and only then is a plain prefix limited to one tenant.
  if (lack === null && !isInstant && (flags & RangeFlag.restore) !== 0 && !principal.rights.mayRead(''))
    return 'read as part of a restore: that needs read of []';
  return lack !== null && isIndexCheck(message) ? `${lack}, which tell whether that space has indexes` : lack;
}

/** The states say no more than a space's record. Only a check gets them, so a migration without rights still fails before it begins. */
function checksOwnSpace(message: RangeMessage | Watch, rights: Rights): boolean {
  if (namesOf(message)['indexCheck'] !== true || !isIndexCheck(message)) return false;
  const space = spaceIdOfKey(fieldsOf(message).from);
  return space !== undefined && prefixesOfSpace(space).some((prefix) => rights.mayUseSome(prefix));
}

const indexFamily = `${featureRange.from}\x02index\0\x02`;

/** Whether the message lists only the states of one space's indexes. Commands and writers do that so as not to bypass them. */
export function isIndexCheck(message: Message): boolean {
  if (message[0] !== Tag.range) return false;
  const { from, to } = fieldsOf(message);
  if (!from.startsWith(indexFamily)) return false;
  const family = `${from.slice(0, from.indexOf('\0', indexFamily.length))}\0\0`;
  return from.startsWith(family) && to === `${family}\xff`;
}

/**
 * Reads need read permission because the response reveals whether they changed. So do atomic operations, whose bounds
 * can be used to probe the value.
 */
function commit(message: Commit, { rights }: Principal, { partitionOf, spaceRules }: ClusterFacts): string | null {
  const { body, operations } = fieldsOf(message);
  const parsed = parseBody(body, partitionOf);
  const { readKeys, writeKeys, ranges } = parsed;
  const operands = operations === null ? [] : operationSubjects(operations);
  if (namesOf(message)['byHand'] === true && !rights.admin) return 'decide a transaction: that needs admin';
  return (
    lackOf('read', readable(rights, spaceRules), readKeys) ??
    lackIn(
      ranges.filter((each) => !areOwnFamilies(each, rights)),
      rights,
    ) ??
    lackOf('write', rights.mayWrite, writeKeys) ??
    lackOf('write', rights.mayWrite, operands) ??
    lackOf('read', rights.mayRead, operands) ??
    (mayChangeMarks(parsed, operands, rights)
      ? null
      : 'lift the erasure of a tenant: that needs write of all tenants with its name')
  );
}

/** A reservation returns the values of all keys, even those only written. So a user who may not read them gets none. */
export function withFairTurn(message: Commit, { rights }: Principal, { partitionOf }: ClusterFacts): Commit {
  const [tag, request, deadlineMs, number, epoch, protocol, lease, wantTurn, ...rest] = message;
  if (!wantTurn || parseBody(fieldsOf(message).body, partitionOf).writeKeys.every(rights.mayRead)) return message;
  return [tag, request, deadlineMs, number, epoch, protocol, lease, false, ...rest];
}

function hasTicket(message: Resolve, { identity }: Principal, { mask }: ClusterFacts): boolean {
  return identity.by !== 'node' && isTicketFor(namesOf(message)['ticket'], mask(), identity.name, fieldsOf(message));
}

/** Whether the proposal is the current members plus the sender. The rest is validated where it is executed. */
function addsItself(message: Propose, { identity }: Principal, { members }: ClusterFacts): boolean {
  const { goal, isReturn } = fieldsOf(message).proposal as { goal?: { members?: unknown } | null; isReturn?: unknown };
  if (identity.by !== 'node' || isReturn === true || !Array.isArray(goal?.members)) return false;
  const wanted = (goal.members as ({ id?: unknown } | null)[]).map((member) => member?.id);
  const present = members()
    .filter(({ state }) => state !== 'dead' && state !== 'leaving')
    .map(({ id }) => id);
  if (present.includes(identity.name)) return false;
  return wanted.length === present.length + 1 && [...present, identity.name].every((id) => wanted.includes(id));
}

function lackOf(right: 'read' | 'write', may: (key: Key) => boolean, keys: readonly Key[]): string | null {
  const foreign = keys.find((key) => !may(key));
  return foreign === undefined ? null : `${right} ${keyInWords(foreign)}`;
}

function lackIn(ranges: readonly Pick<KeyRange, 'from' | 'to'>[], rights: Rights): string | null {
  const foreign = ranges.find((each) => !rights.mayReadRange(each));
  if (foreign === undefined) return null;
  const start = keyInWords(foreign.from);
  if (rights.mayRead(foreign.from))
    return `read all of the range that begins at ${start}: it must lie under one permitted prefix`;
  return featureInWords(foreign.from) === null ? `read the range that begins at ${start}` : `read ${start}`;
}

const shownCharactersMax = 200;

/** Names the rows of a queue, saga, index or participant as `dtp role set` does. Their keys mean nothing to a user. */
function featureInWords(key: Key): string | null {
  if (!isFeatureKey(key)) return null;
  const [feature, name] = key.slice(featureRange.from.length).split('\0');
  if (feature?.startsWith('\x02') !== true || name?.startsWith('\x02') !== true) return null;
  const right = Buffer.from(`${feature.slice(1)}:${name.slice(1)}`, 'latin1').toString();
  if (right === 'table:') return 'the list of tables (dtp role set --table)';
  if (/^table:[\w.-]{1,255}$/.test(right)) return `the table ${name.slice(1)} (dtp role set --table)`;
  if (/^[a-z]{1,20}:$/.test(right))
    return `the rows of every ${feature.slice(1)} (dtp role set --feature ${feature.slice(1)})`;
  return `the rows of ${inspect(right.slice(0, shownCharactersMax))} (dtp role set --feature)`;
}

const spaceInWords = (id: SpaceId): string => `the space ${inspect(spaceNameOfId(id).slice(0, shownCharactersMax))}`;

function keyInWords(key: Key): string {
  // A range of families begins with a tuple that lacks its closing byte.
  const words = featureInWords(key) ?? tupleInWords(key) ?? tupleInWords(`${key}\0`);
  return words ?? `the key with the bytes ${Buffer.from(key, 'latin1').toString('hex').slice(0, shownCharactersMax)}`;
}

function tupleInWords(key: Key): string | null {
  const parts = tryOr(() => unpack(Buffer.from(key, 'latin1')), null);
  return parts && inspect(parts, { breakLength: Infinity, compact: true }).slice(0, shownCharactersMax);
}
