/** Reads and changes the records of versioned spaces. A handle remembers the newest record that it has seen of each. */
import { NodeCall } from '../admin/node-call.ts';
import { retryRequest } from '../admin/retry-request.ts';
import type { Peer } from '../connection/peer.ts';
import type { Router } from '../connection/routing.ts';
import {
  decodeSpaceRecord,
  encodeSpaceRecord,
  spaceIdOf,
  spaceKeyPrefix,
  type SpaceId,
  type SpaceRecord,
} from '../formats/space-record.ts';
import { timeoutMsOf, type OperationOptions } from '../options.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import { levelOfSchemaVersions, type SpaceIs, type SpaceRequest } from '../wire/messages/space-messages.ts';
import type { Version } from '../wire/messages/transaction.ts';

interface Stored {
  readonly version: Version;
  readonly record: SpaceRecord;
}

interface Known {
  stored?: Stored;
  /** The handle's count when it learned `stored`. */
  disconnections?: number;
  /** The read that is under way, and the one that starts after it. */
  reading?: Promise<unknown> | undefined;
  next?: Promise<Stored> | undefined;
}

const knownSpaces = new WeakMap<Router, Map<string, Known>>();
/** A node that is cut off from the others must not use up the caller's time. */
const attemptShare = 0.5;

/** Undefined until this handle has read the record, and again after a disconnection, because a restore can lower the version. */
export function knownRecord(router: Router, name: string): SpaceRecord | undefined {
  const known = knownSpaces.get(router)?.get(name);
  return known?.disconnections === router.disconnections ? known.stored?.record : undefined;
}

/** The read is linearizable. Calls without options share their requests. */
export async function readRecord(router: Router, name: string, options: OperationOptions = {}): Promise<SpaceRecord> {
  const { timeoutMs, signal } = options;
  if (timeoutMs !== undefined || signal !== undefined) return (await read(router, name, { timeoutMs, signal })).record;
  const known = knownOf(router, name);
  // A read that has been sent may miss a change that was acknowledged since, so only the next one can be shared.
  known.next ??= Promise.resolve(known.reading).then(() => {
    const reading = read(router, name, {});
    known.next = undefined;
    known.reading = reading.catch(() => {});
    return reading;
  });
  return (await known.next).record;
}

/**
 * Replaces the record, and resolves when the nodes enforce it: every write that an earlier version in force admitted is
 * then decided. `change` may be called again, also with its own result. It returns undefined to keep the record.
 */
export function changeRecord(
  router: Router,
  name: string,
  change: (current: SpaceRecord) => SpaceRecord | undefined | Promise<SpaceRecord>,
  { timeoutMs, signal }: OperationOptions = {},
): Promise<SpaceRecord> {
  const id = spaceIdOf(name);
  return askAboutSpace(router, id, { timeoutMs, signal }, async (ask) => {
    const { version, record } = remember(router, name, await ask((request) => [Tag.spaceWanted, request, id]));
    const next = await change(record);
    const bytes = next === undefined ? null : encodeSpaceRecord(next);
    return remember(router, name, await ask((request) => [Tag.setSpace, request, id, version, bytes])).record;
  });
}

type Ask = (compose: (request: number) => SpaceRequest) => Promise<SpaceIs>;

/** Runs `work` with one node after another until it succeeds. It must be safe to repeat. */
export function askAboutSpace<R>(
  router: Router,
  id: SpaceId,
  options: OperationOptions,
  work: (ask: Ask) => Promise<R>,
): Promise<R> {
  const attemptMsMax = attemptShare * timeoutMsOf(options.timeoutMs, router.settings.timeoutMs);
  return retryRequest(router, options, ({ failures, inTime }) => {
    const live = router.liveNodes(router.partitionOf(spaceKeyPrefix + id), '');
    const peers = live.length > 0 ? live : router.members.map(({ peer }) => peer);
    const peer = peers[failures % peers.length] as Peer;
    return work((compose) => {
      const attempt = inTime(peers.length > 1 ? attemptMsMax : Infinity);
      const call = new NodeCall<SpaceIs>(router, attempt, peer.id, compose, Tag.spaceIs, null);
      return call.needing(levelOfSchemaVersions, 'schema versions').begin();
    });
  });
}

function read(router: Router, name: string, options: OperationOptions): Promise<Stored> {
  const id = spaceIdOf(name);
  return askAboutSpace(router, id, options, async (ask) =>
    remember(router, name, await ask((request) => [Tag.spaceWanted, request, id])),
  );
}

function remember(router: Router, name: string, answer: SpaceIs): Stored {
  const { version, record } = fieldsOf(answer);
  const stored = { version, record: decodeSpaceRecord(record) };
  const known = knownOf(router, name);
  // A restored database may have lower versions, and answers that overtake each other cost only another read.
  known.stored = stored;
  known.disconnections = router.disconnections;
  return stored;
}

function knownOf(router: Router, name: string): Known {
  const spaces = knownSpaces.get(router) ?? new Map<string, Known>();
  const known = spaces.get(name) ?? {};
  knownSpaces.set(router, spaces.set(name, known));
  return known;
}
