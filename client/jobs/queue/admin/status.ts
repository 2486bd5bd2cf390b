/** The counts and settings of one queue. */
import type { OperationOptions } from '../../../options.ts';
import { count } from '../../../ranges/list.ts';
import type { Selector } from '../../../ranges/selector.ts';
import { routerOf } from '../../../router-of.ts';
import { wallMsOf } from '../../../wire/instants.ts';
import type { Handle } from '../../../data/handle.ts';
import { isOldSerial } from '../rows/ids.ts';
import type { LimitedHandle } from '../limited.ts';
import type { Located } from '../rows/locate.ts';
import { gapIdPrefix, kindOf, lanesOf, positionAt, timeOf } from '../rows/rows.ts';
import type {
  Blockage,
  Chain,
  Envelope,
  HeldKey,
  LaneName,
  Place,
  QueueKeys,
  QueueLimit,
  Settings,
} from '../rows/rows.ts';
import { presentOf, readHeads, withHistory } from '../rows/scan.ts';
import type { StoredSchedule } from '../producer/schedules.ts';

export interface QueueStatus {
  /** The queue's name. */
  readonly name: string;
  /** All unfinished messages, including running and delayed ones, but not dead letters. */
  readonly depth: number;
  /** Messages that wait for their due time or their next attempt. */
  readonly delayed: number;
  /** Messages that workers have claimed. */
  readonly running: number;
  /** The number of dead letters. */
  readonly deadLetters: number;
  /** The first 100 dead letters that hold an ordering key, each with the number of jobs that wait behind it. */
  readonly heldBack: readonly { id: string; orderBy: string; jobs: number }[];
  /** Delayed messages that the workers' schema does not accept. They wait for a worker that accepts them. */
  readonly stuck: number;
  /** The counts that stopped because of `countUpTo`, and are lower bounds. */
  readonly capped: readonly ('depth' | 'delayed' | 'deadLetters' | 'stuck')[];
  /** How long the oldest due message has been due; null if there is none. */
  readonly oldestAgeMs: number | null;
  /** Live workers and relays. */
  readonly workers: number;
  /** Those of them that run 0.3.0. */
  readonly oldWorkers: number;
  /** Whether `db.queues.pause` has stopped the start of jobs. */
  readonly paused: boolean;
  /** The limit that `db.queues.limit` has set. */
  readonly limit: QueueLimit | null;
  /** The message that the relay keeps failing to publish. */
  readonly blockedBy: Blockage | null;
  /** A sentence for each control that some consumers of this queue do not obey. */
  readonly warnings: readonly string[];
  /** The recurring jobs, each with its next occurrence. */
  readonly schedules: readonly {
    name: string;
    cron: string;
    timeZone: string;
    next: Date;
    overlap?: 'skip' | 'wait';
  }[];
}

export interface StatusOptions extends OperationOptions {
  /** Each count stops soon after this many messages, so that the cost does not grow with the queue. By default there is no limit. */
  countUpTo?: number | undefined;
}

export interface ControlState {
  readonly at: number;
  readonly settings: Settings;
  readonly leases: ReadonlySet<string>;
  readonly hasRelay: boolean;
  readonly blockedBy: Blockage | null;
  readonly schedules: QueueStatus['schedules'];
}

export async function readControl(db: Handle<unknown>, keys: QueueKeys, at?: number): Promise<ControlState> {
  const list = db.list(keys.control(), { at });
  const rows = await list.toArray();
  const rowsOf = (kind: string): typeof rows => rows.filter(({ key }) => key[1] === kind);
  const leases = new Set(rowsOf('lease').map(({ key }) => key[2] as string));
  return {
    at: list.at as number,
    settings: rowsOf('settings')[0]?.value ?? {},
    leases,
    hasRelay: leases.has(rowsOf('relay')[0]?.value as string),
    blockedBy: (rowsOf('blocked')[0]?.value ?? null) as Blockage | null,
    schedules: rowsOf('schedule').map(({ key, value }) => {
      const { cron, timeZone, nextAt, overlap } = value as StoredSchedule;
      return { name: key[2] as string, cron, timeZone, next: new Date(nextAt), ...(overlap && { overlap }) };
    }),
  };
}

/** The time with which the positions of a lane compare. Delays count in timestamps, which can be ahead of the time of day. */
export function laneTime(db: Handle<unknown>, { lane }: LaneName, at: number): number {
  return { immediate: Infinity, delayed: wallMsOf(at), dated: routerOf(db).wallMsAt(at) }[kindOf(lane)];
}

/** The places that live leases have claimed. The messages of some are finished. */
export async function claimedPlaces(db: Handle<unknown>, keys: QueueKeys, { leases }: ControlState): Promise<Place[]> {
  return (await readHeads(db, keys)).flatMap(({ priority, lane, claims }) =>
    [...leases].flatMap((lease) => claims[lease] ?? []).map((position) => ({ priority, lane, position })),
  );
}

export async function* messagesAt(db: Handle<unknown>, keys: QueueKeys, places: Place[]): AsyncGenerator<Located> {
  for (let from = 0; from < places.length; from += 256) {
    const some = places.slice(from, from + 256);
    const entries = await Promise.all(some.map((place) => db.entry<Envelope>(keys.message(place, place.position))));
    for (const [i, entry] of entries.entries()) if (entry !== undefined) yield { ...entry, address: some[i] as Place };
  }
}

/** Counts several ranges at once, until their sum has reached a limit. */
class Tally {
  total = 0;
  isCapped = false;
  readonly #db: LimitedHandle<unknown>;
  readonly #max: number;
  readonly #at: number;

  constructor(db: LimitedHandle<unknown>, max: number, at: number) {
    this.#at = at;
    this.#db = db;
    this.#max = max;
  }

  async add(selector: Selector): Promise<void> {
    let own = 0;
    const update = (counted: number): void => void ([this.total, own] = [this.total + counted - own, counted]);
    const goesOn = (counted: number): boolean => {
      update(counted);
      this.isCapped ||= this.total >= this.#max;
      return !this.isCapped;
    };
    const db = this.#db;
    update(await count(routerOf(db), selector, { ...db.limit(), at: this.#at }, undefined, goesOn));
  }
}

function warningsOf({ settings, schedules, hasRelay }: ControlState, oldWorkers: number): string[] {
  const faults = [
    settings.limit !== undefined && 'ignore the limit',
    settings.isEdited === true && 'do not abort the signal of a cancelled or replaced job, although it cannot commit',
    schedules.some(({ overlap }) => overlap !== undefined) && 'ignore the overlap setting of schedules',
    'call no onDeadLetter',
  ].filter((fault) => fault !== false && oldWorkers > 0);
  return [
    ...faults.map((fault) => `Workers of 0.3.0 (${oldWorkers}) ${fault}.`),
    ...(hasRelay && settings.limit !== undefined ? ['A relay ignores the limit.'] : []),
  ];
}

export function readStatus(db: LimitedHandle<unknown>, keys: QueueKeys, countUpTo: number): Promise<QueueStatus> {
  const present = async (): Promise<number> => {
    const settings = await db.get<Settings | undefined>(keys.control('settings'));
    const lanes = lanesOf(settings).map((lane) => keys.lane(lane));
    const others = [keys.dead(), keys.stuck(), ...(settings?.hasHolds === true ? [keys.held()] : [])];
    return presentOf(db, [keys.control(), ...lanes, ...keys.chainedShards(), ...others], db.limit());
  };
  return withHistory(db, async (at) =>
    statusAt(db, keys, await readControl(db, keys, at ?? (await present())), countUpTo),
  );
}

const heldKeysMax = 100;

async function heldBackAt(
  db: Handle<unknown>,
  keys: QueueKeys,
  at: number,
  hasGaps: boolean,
): Promise<QueueStatus['heldBack']> {
  const jobsBehind = async (orderBy: string): Promise<number> => {
    const [chain] = await db.list<Chain>(keys.chain(orderBy), { at }).toArray();
    let jobs = chain === undefined ? 0 : chain.value.end - chain.value.first - 1;
    if (hasGaps)
      for await (const { value } of db.list<Envelope>(keys.chained(orderBy), { at })) if (value.isGap) jobs--;
    return jobs;
  };
  const rows = await db.list<HeldKey>(keys.held(), { at, limit: heldKeysMax }).toArray();
  return Promise.all(
    rows.map(async ({ key, value }) => {
      const orderBy = key[1] as string;
      return { id: value.id, orderBy, jobs: await jobsBehind(orderBy) };
    }),
  );
}

/** Each lane is counted by itself, because a range over several families has to visit all partitions. */
async function statusAt(
  db: LimitedHandle<unknown>,
  keys: QueueKeys,
  control: ControlState,
  countUpTo: number,
): Promise<QueueStatus> {
  const { at, settings, leases, blockedBy, schedules } = control;
  const tally = (): Tally => new Tally(db, countUpTo, at);
  const due = tally();
  const delayed = tally();
  const dead = tally();
  const stuck = tally();
  const gaps = tally();
  const deadGaps = tally();
  let running = 0;
  let oldest = -Infinity;
  const inspectLane = async (name: LaneName): Promise<void> => {
    const prefix = keys.lane(name);
    const [first] = await db.list<Envelope>(prefix, { limit: 1, at }).toArray();
    if (first === undefined) return;
    const nowMs = laneTime(db, name, at);
    const dueMs = nowMs - timeOf(first.key[1] as string);
    if (dueMs >= 0) oldest = Math.max(oldest, Math.min(dueMs, routerOf(db).wallMsAt(at) - timeOf(first.value.serial)));
    if (nowMs === Infinity) return due.add(prefix);
    const border = keys.message(name, positionAt(nowMs + 1));
    await Promise.all([due.add({ prefix, end: border }), delayed.add({ prefix, start: border })]);
  };
  const countRunning = async (): Promise<void> => {
    for await (const { value } of messagesAt(db, keys, await claimedPlaces(db, keys, control)))
      if (value.isGap !== true) running++;
  };
  await Promise.all([
    ...lanesOf(settings).map(inspectLane),
    ...keys.chainedShards().map((shard) => due.add(shard)),
    dead.add(keys.dead()),
    stuck.add(keys.stuck()),
    countRunning(),
    settings.isEdited === true ? gaps.add(keys.gap()) : undefined,
  ]);
  // A worker of 0.3.0 makes a gap a dead letter, and leaves its marker.
  if (gaps.total > 0) await deadGaps.add({ startsWith: keys.dead(gapIdPrefix) });
  const oldWorkers = [...leases].filter(isOldSerial).length;
  const tallies = { depth: due.isCapped ? due : delayed, delayed, deadLetters: dead, stuck };
  return {
    name: keys.name,
    depth: Math.max(0, due.total - gaps.total + deadGaps.total) + delayed.total,
    delayed: delayed.total,
    running,
    deadLetters: dead.total,
    heldBack: settings.hasHolds === true ? await heldBackAt(db, keys, at, gaps.total > 0) : [],
    stuck: stuck.total,
    capped: (['depth', 'delayed', 'deadLetters', 'stuck'] as const).filter((field) => tallies[field].isCapped),
    oldestAgeMs: oldest === -Infinity ? null : Math.max(0, Math.round(oldest)),
    workers: leases.size,
    oldWorkers,
    paused: settings.paused === true,
    limit: settings.limit ?? null,
    blockedBy,
    warnings: warningsOf(control, oldWorkers),
    schedules,
  };
}
