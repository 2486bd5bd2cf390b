/** Reads and changes the records of versioned spaces. A handle remembers the newest record that it has seen of each. */
import { NodeCall } from '../../admin/node-call.ts';
import { retryRequest } from '../../connection/retry-request.ts';
import type { Peer } from '../../connection/peer.ts';
import { perRouter } from '../../connection/per-router.ts';
import type { Router } from '../../connection/routing.ts';
import {
  decodeSpaceRecord,
  encodeSpaceRecord,
  spaceIdOf,
  spaceKeyPrefix,
  type SpaceId,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import { timeoutMsOf, type OperationOptions } from '../../options.ts';
import { addNames, fieldsOf } from '../../wire/messages/fields.ts';
import { Tag } from '../../wire/messages/messages.ts';
import { levelOfSchemaVersions, type SpaceIs, type SpaceRequest } from '../../wire/messages/space-messages.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { SpaceDefinition } from '../../keys/space.ts';

export interface Stored {
  /** When the request was sent. */
  readonly askedMs: number;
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
  /** The same for `readCopy`. */
  copies?: Known;
}

/** By name, because a program may define a space again for each call. */
const recordsOf = perRouter(() => new Map<string, Known>());

export type Change = (current: SpaceRecord) => SpaceRecord | undefined | Promise<SpaceRecord | undefined>;

/** A node that is cut off from the others must not use up the caller's time. */
const attemptShare = 0.5;

/** Undefined until this handle has read the record, and again after a disconnection, because a restore can lower the version. */
export function knownRecord(router: Router, name: string): SpaceRecord | undefined {
  return knownStored(router, name)?.record;
}

export function knownStored(router: Router, name: string): Stored | undefined {
  const known = recordsOf(router).get(name);
  return known?.disconnections === router.disconnections ? known.stored : undefined;
}

/** The read is linearizable. Calls without options share their requests. */
export async function readRecord(router: Router, name: string, options: OperationOptions = {}): Promise<SpaceRecord> {
  const { timeoutMs, signal } = options;
  if (timeoutMs !== undefined || signal !== undefined) return (await read(router, name, { timeoutMs, signal })).record;
  return (await shared(knownOf(router, name), () => read(router, name, {}))).record;
}

/** Whether a request has failed because the space cannot have a record: below feature level 6, or with a name that is too long. */
export const meansNoRecord = (error: unknown): boolean =>
  error instanceof DtpError && ['not-supported', 'invalid-argument'].includes(error.code);

export function recordIfAny(
  router: Router,
  name: string,
  options?: OperationOptions,
): Promise<SpaceRecord | undefined> {
  return readRecord(router, name, options).catch((error: unknown) => {
    if (meansNoRecord(error)) return undefined;
    throw error;
  });
}

/** Like `readRecord`, but any replica group can answer. It may lack a change whose `changeRecord` has not resolved yet. */
export function readCopy(router: Router, name: string, { timeoutMs, signal }: OperationOptions = {}): Promise<Stored> {
  const start = (): Promise<Stored> => read(router, name, { timeoutMs, signal }, true);
  return timeoutMs === undefined && signal === undefined
    ? shared((knownOf(router, name).copies ??= {}), start)
    : start();
}

/** The record as writers need it. Those of a tenant, or without a stated version, must not depend on the replica group that stores it. */
export function recordFor(
  router: Router,
  { name, tenant, versioning }: Pick<SpaceDefinition, 'name' | 'tenant' | 'versioning'>,
): Promise<SpaceRecord> {
  if (tenant === undefined && versioning?.isImplicit !== true) return readRecord(router, name);
  return readCopy(router, name).then(({ record }) => record);
}

function shared(known: Known, start: () => Promise<Stored>): Promise<Stored> {
  // A read that has been sent may miss a change that was acknowledged since, so only the next one can be shared.
  known.next ??= Promise.resolve(known.reading).then(() => {
    const reading = start();
    known.next = undefined;
    known.reading = reading.catch(() => {});
    return reading;
  });
  return known.next;
}

/**
 * Replaces the record, and resolves when the nodes enforce it: every write that an earlier version in force admitted is
 * then decided. `change` may be called again, also with its own result. It returns undefined to keep the record.
 */
export function changeRecord(
  router: Router,
  name: string,
  change: Change,
  { timeoutMs, signal }: OperationOptions = {},
): Promise<SpaceRecord> {
  const id = spaceIdOf(name);
  return askAboutSpace(router, id, { timeoutMs, signal }, async (ask) => {
    const askedMs = router.nowMs();
    const { version, record } = remember(router, name, askedMs, await ask((request) => [Tag.spaceWanted, request, id]));
    const next = await change(record);
    const bytes = next === undefined ? null : encodeSpaceRecord(next);
    const compose = (request: number): SpaceRequest => [Tag.setSpace, request, id, version, bytes];
    return remember(router, name, router.nowMs(), await ask(compose)).record;
  });
}

type Ask = (compose: (request: number) => SpaceRequest) => Promise<SpaceIs>;

/** Runs `work` with one node after another until it succeeds. It must be safe to repeat. */
export function askAboutSpace<R>(
  router: Router,
  id: SpaceId,
  options: OperationOptions,
  work: (ask: Ask) => Promise<R>,
  asksAnyNode = false,
): Promise<R> {
  const attemptMsMax = attemptShare * timeoutMsOf(options.timeoutMs, router.settings.timeoutMs);
  return retryRequest(router, options, ({ failures, inTime }) => {
    const live = router.liveNodes(router.partitionOf(spaceKeyPrefix + id), '');
    const others = asksAnyNode
      ? router.members.map(({ peer }) => peer).filter((peer) => peer.takesWork && !live.includes(peer))
      : [];
    const peers = live.length + others.length > 0 ? [...live, ...others] : router.members.map(({ peer }) => peer);
    const peer = peers[failures % peers.length] as Peer;
    return work((compose) => {
      const attempt = inTime(peers.length > 1 ? attemptMsMax : Infinity);
      const call = new NodeCall<SpaceIs>(router, attempt, peer.id, compose, Tag.spaceIs, null);
      return call.needing(levelOfSchemaVersions, 'schema versions').begin();
    });
  });
}

function read(router: Router, name: string, options: OperationOptions, isCopy = false): Promise<Stored> {
  const id = spaceIdOf(name);
  const compose = (request: number): SpaceRequest => {
    const message: SpaceRequest = [Tag.spaceWanted, request, id];
    return isCopy ? addNames(message, { anyGroup: router.epoch }) : message;
  };
  const work = async (ask: Ask): Promise<Stored> => remember(router, name, router.nowMs(), await ask(compose));
  return askAboutSpace(router, id, options, work, isCopy);
}

function remember(router: Router, name: string, askedMs: number, answer: SpaceIs): Stored {
  const { version, record } = fieldsOf(answer);
  const stored = { askedMs, version, record: decodeSpaceRecord(record) };
  const known = knownOf(router, name);
  // A restored database may have lower versions, and answers that overtake each other cost only another read.
  known.stored = stored;
  known.disconnections = router.disconnections;
  return stored;
}

function knownOf(router: Router, name: string): Known {
  const records = recordsOf(router);
  const known = records.get(name) ?? {};
  records.set(name, known);
  return known;
}
