/** The keys and values that make up a queue. docs/how-features-work.md explains them. */
import { perRouter } from '../../../connection/per-router.ts';
import type { Router } from '../../../connection/routing.ts';
import { featureFamily, featurePrefix } from '../../../keys/feature-keys.ts';
import type { KeyPart, PlainPart } from '../../../keys/key-parts.ts';
import { encodeKey, type Key } from '../../../keys/keys.ts';
import type { Selector } from '../../../ranges/selector.ts';
import { featureMark } from '../../../wire/placement/feature-range.ts';
import { xxh32 } from '../../../wire/placement/xxh32.ts';
import type { Handle } from '../../../data/handle.ts';
import type { QueueName } from '../queue.ts';
import type { TraceContext } from '../tracing.ts';

type Parts = readonly KeyPart[];

/** Lanes 0 to 7 hold messages that are due at once, whatever a clock says; 8 to 11 those with a delay; 12 to 15 those with a date. */
const laneKinds = { immediate: [0, 8], delayed: [8, 4], dated: [12, 4] } as const;
export type LaneKind = keyof typeof laneKinds;
export const laneNumbers = Array.from({ length: 16 }, (_, lane) => lane);
export const kindOf = (lane: number): LaneKind =>
  lane < laneKinds.delayed[0] ? 'immediate' : lane < laneKinds.dated[0] ? 'delayed' : 'dated';
/** Another lane for messages that are due. */
export const laneAfter = (lane: number): number => (lane + 1) % laneKinds.immediate[1];
const shards = 8;

export interface LaneName {
  readonly priority: number;
  readonly lane: number;
}

/** Positions sort by time: that of the enqueue, or the due time if there is one. */
export interface Place extends LaneName {
  readonly position: string;
}

/** The place of a message behind the first of its ordering key. */
export interface Link {
  readonly orderBy: string;
  readonly number: number;
}

export interface Gap extends Link {
  readonly serial: string;
}

export type Address = Place | Link | 'dead';
export const isPlace = (address: Address): address is Place => address !== 'dead' && 'lane' in address;

export interface AttemptError {
  /** When the attempt failed. */
  readonly at: Date;
  /** The error's message. */
  readonly message: string;
  /** The error's stack trace, if it had one. */
  readonly stack?: string;
}

/** Present if the previous attempt at a job or step has failed. The times are the cluster's. See worker/outage.ts. */
export interface LastFailure {
  readonly atMs: number;
  /** If it was an unclear failure of a joined system: the first of those in a row. */
  readonly unclearSinceMs?: number;
}

/** See rounds.ts. */
export interface Rounds {
  /** How often the handler has started a saga or run, and then thrown `RetryLater`. No id has a higher round. */
  readonly round?: number;
  /** The same for messages. */
  readonly messageRound?: number;
  /** An entry holds while `latest` equals the count of its name. */
  readonly idRounds?: Partial<Record<RoundName, IdRounds>>;
}

export interface IdRounds {
  readonly latest: number;
  readonly least: number;
  /** Other ids have the round `least`, or rows of their own. */
  readonly ids: Readonly<Record<string, number>>;
  /** The number of those rows. */
  readonly overflow?: number;
  /** Receipts with an unknown outcome may have ended further rounds. */
  readonly hasDoubts?: true;
}

export const allRounds = ['round', 'messageRound'] as const;
export type RoundName = (typeof allRounds)[number];

/** A stored message. Fields with their default value are left out. */
export interface Envelope extends Rounds {
  /** Unique, and increasing for each producer. It is also the message's id, unless the caller gave one. */
  readonly serial: string;
  readonly body: Uint8Array;
  readonly id?: string;
  readonly deduplicateMs?: number;
  /** Present if a schedule or a job's transaction enqueued the message. See origin.ts. */
  readonly origin?: string;
  /** The `order` of that origin. A restore makes it empty in the jobs of 0.5.0, which have none. */
  readonly originOrder?: string;
  /** A retried handler or a wrong clock can cause another message with this origin. See repetition.ts. */
  readonly mayRepeat?: true;
  readonly priority?: number;
  /** The end of a delay or backoff, in the cluster's time. It replaces `runAt`. */
  readonly dueAt?: number;
  readonly runAt?: number;
  readonly orderBy?: string;
  /** The ordering key as it was given, if that was not a string. */
  readonly orderByValue?: number | bigint;
  readonly scheduledFor?: number;
  /** The version of the original commit, if the message has moved since. */
  readonly committed?: number;
  /**
   * How often the message was restored into a new cluster (perhaps 0), and the version of its commit in the first one. `hasNotRun`: each
   * of those restores was of the last state of a closed database.
   */
  readonly restored?: readonly [times: number, committed: number, hasNotRun?: true];
  /** Restored work has enqueued the message, so the original database may have run this job too. */
  readonly wasRestored?: true;
  readonly failures?: number;
  /** Attempts that failed because the cluster or a joined database was unavailable. */
  readonly outages?: number;
  readonly lastFailure?: LastFailure;
  /** The largest batch in which the job may run, after a larger one did not fit into a transaction. */
  readonly batchMax?: number;
  readonly lostLeases?: number;
  /** How many of the lost leases had a tag. */
  readonly lostTaggedLeases?: number;
  /** How many of the lost leases are known not to have been crashes. */
  readonly excusedLeases?: number;
  /** The last lost leases that are not excused. Their workers may still excuse them. */
  readonly lostBy?: readonly string[];
  /** Attempts since the last failure that ended for a reason outside the job, such as a schema that does not accept it. */
  readonly postponements?: number;
  /** An attempt that was not counted may have taken effect: its worker stopped, or the cluster failed its commit. */
  readonly wasInterrupted?: true;
  /** A saga's step has waited for a retry. `RetryLater` counts no attempt, and an abort removes `dueAt`. */
  readonly wasDeferred?: true;
  readonly errors?: readonly AttemptError[];
  /** The branches of the transaction that wrote the message. It is not delivered while one of them has a hold row. */
  readonly heldBy?: readonly string[];
  /** The producer's trace context. */
  readonly trace?: TraceContext;
  /** In a successor: the claim of the running job, the successor's own ordering key, and its place in that key. */
  readonly follows?: {
    readonly position: string;
    readonly version: number;
    readonly orderBy: string | undefined;
    readonly gap?: Gap | undefined;
  };
  /** Stands in for a successor, or a cancelled message in the middle of its ordering key. No handler or broker gets it. */
  readonly isGap?: true;
}

export const gapIdPrefix = 'cancelled-job:';

export interface LaneHead {
  /** Where the search for free messages starts, so that it skips the tombstones of finished ones. */
  readonly floor: string;
  /** The claimed positions of each lease. Finished ones stay until that lease's next claim. */
  readonly claims: Readonly<Record<string, readonly string[]>>;
  /** No worker of 0.3.0 has claimed in this lane since then. Such a worker drops the field. */
  readonly sharedAtMs?: number;
}

export const emptyHead: LaneHead = { floor: '', claims: {}, sharedAtMs: 0 };

/** The messages of one ordering key have the numbers `first` to `end - 1`. Only the first is in a lane. */
export interface Chain {
  readonly first: number;
  readonly end: number;
}

/** The dead letter that is the first message of an ordering key. See held-keys.ts. */
export interface HeldKey {
  readonly id: string;
  readonly serial: string;
}

export interface QueueLimit {
  /** At most this many attempts start within any `perMs`. */
  readonly jobs?: number | undefined;
  /** The interval to which `jobs` applies. */
  readonly perMs?: number | undefined;
  /** At most this many jobs run at once. */
  readonly running?: number | undefined;
}

export interface Blockage {
  /** The id of the message that cannot be published. */
  readonly id: string;
  /** Why publishing it failed. */
  readonly error: string;
}

/** A random value that tells a queue from those of the same name in unrelated databases. It never changes, and backups include it. */
export interface Seed {
  readonly value: string;
  /** Earlier occurrences of schedules do not use it. A worker of 0.5.0 may have run them before the database was restored. */
  readonly fromMs?: number;
}

export interface Settings {
  readonly seed?: Seed;
  readonly limit?: QueueLimit | undefined;
  /** Set by the first cancellation or replacement. From then on, claims validate their messages. */
  readonly isEdited?: boolean;
  /** See round-owners.ts. */
  readonly hasRounds?: boolean;
  /** Set by the first dead letter that holds an ordering key. */
  readonly hasHolds?: boolean;
  readonly paused?: boolean;
  /** See general-pause.ts. */
  readonly generalPause?: { readonly wasPaused: boolean };
  /** Those other than 0 that were ever used. */
  readonly priorities?: readonly number[];
}

export const lanesOf = ({ priorities = [] }: Settings = {}): LaneName[] =>
  [0, ...priorities].flatMap((priority) => laneNumbers.map((lane) => ({ priority, lane })));
export const idOf = ({ id, serial }: Envelope): string => id ?? serial;
export const attemptsOf = ({ failures = 0, lostLeases = 0, outages = 0 }: Envelope): number =>
  failures + lostLeases + outages;
export const crashesOf = ({ lostLeases = 0, excusedLeases = 0 }: Envelope): number => lostLeases - excusedLeases;
export const shardOf = (text: string): number => xxh32(encodeKey([text])) % shards;

/** Short, because the time that a node spends on a job grows with the length of its key. */
const messageMark = 'm';
const laneMark = 'l';

export function isMessageFamily(part: unknown): boolean {
  return Array.isArray(part) && part[1] === 'queue' && part[3] === messageMark;
}

export function isScheduleKey([family, kind]: Key): boolean {
  return Array.isArray(family) && family[1] === 'queue' && family[3] === 'control' && kind === 'schedule';
}

/** Undefined for a key that is not that of a message. */
export function queueOfMessage([family]: Key): QueueName | undefined {
  if (!Array.isArray(family) || family[0] !== featureMark || family[3] !== messageMark) return undefined;
  const [, feature, name] = family as [unknown, string, string];
  return feature === 'queue' || feature === 'saga' || feature === 'workflow' ? { feature, name } : undefined;
}

type ControlKind = 'settings' | 'relay' | 'schedule' | 'lease' | 'usage' | 'reordered' | 'blocked';

export class QueueKeys {
  readonly name: string;
  readonly feature: QueueName['feature'];

  constructor({ feature, name }: QueueName) {
    this.feature = feature;
    this.name = name;
  }

  family(...parts: PlainPart[]): readonly PlainPart[] {
    return featureFamily(this.feature, this.name, ...parts);
  }

  /** All families that start with these parts. */
  under(...parts: PlainPart[]): Selector {
    return { startsWith: [this.family(...parts)] };
  }

  /** All messages, or those in lanes. */
  messages(where?: 'lanes'): Selector {
    return where === undefined ? this.under(messageMark) : this.under(messageMark, laneMark);
  }

  lane({ priority, lane }: LaneName): Parts {
    return [this.family(messageMark, laneMark, `${priority} ${lane}`)];
  }

  message({ priority, lane }: LaneName, position: string): Parts {
    return [this.family(messageMark, laneMark, `${priority} ${lane}`), position];
  }

  /** A message behind the first of its ordering key. */
  chained(orderBy: string, ...number: [number] | []): Parts {
    return [this.family(messageMark, 'chained', shardOf(orderBy)), orderBy, ...number];
  }

  chainedShards(): Parts[] {
    return Array.from({ length: shards }, (_, shard) => [this.family(messageMark, 'chained', shard)]);
  }

  at(address: Address, id: string): Parts {
    if (address === 'dead') return this.dead(id);
    return isPlace(address) ? this.message(address, address.position) : this.chained(address.orderBy, address.number);
  }

  /** The marker of a gap message, so that those can be counted. */
  gap(...serial: [string] | []): Parts {
    return [this.family('gap'), ...serial];
  }

  /** The time of the newest job that is neither at home nor has a row for its id. */
  untracked(): Parts {
    return [this.family('untracked')];
  }

  progress(position: string, claimedVersion: number): Parts {
    return [this.family('progress'), position, claimedVersion];
  }

  /** What the handler of a job or step has started in transactions of its own. */
  receipts(owner: string, ...serial: [string] | []): Parts {
    return [this.family('receipt', shardOf(owner)), owner, ...serial];
  }

  receiptShards(): Parts[] {
    return Array.from({ length: shards }, (_, shard) => [this.family('receipt', shard)]);
  }

  /** The rounds of the ids that have no room in the row of a job or step. */
  overflowRounds(owner: string, ...id: [name?: RoundName, least?: number, id?: string]): Parts {
    return [this.family('round', shardOf(owner)), owner, ...(id as Parts)];
  }

  roundOwners(...owner: [string] | []): Parts {
    return [this.family('round-owner'), ...owner];
  }

  /** Shows that a transaction has committed, until the receipt with this serial is confirmed. */
  proof(serial: string): Parts {
    return [this.family('proof', shardOf(serial)), serial];
  }

  /** Counts the runs or sagas with this origin that have ended without completing. See repetition.ts. */
  undone(identity: string): Parts {
    return [this.family('undone', shardOf(identity)), identity];
  }

  /** The id of the unfinished run with this origin. See workflow/overlap.ts. */
  unfinished(identity: string): Parts {
    return [this.family('unfinished', shardOf(identity)), identity];
  }

  /** See status-index.ts. */
  statusEntry({ status, timeMs }: { status: string; timeMs: number }, id: string): Parts {
    return [this.family('status', status, shardOf(id)), timeMs, id];
  }

  statusShards(status: string): Parts[] {
    return Array.from({ length: shards }, (_, shard) => [this.family('status', status, shard)]);
  }

  chain(orderBy: string): Parts {
    return [this.family('chain', shardOf(orderBy)), orderBy];
  }

  held(...orderBy: [string] | []): Parts {
    return [this.family('held'), ...orderBy];
  }

  head({ priority, lane }: LaneName): Parts {
    return [this.family('head'), priority, lane];
  }

  /** Holds the message's address, or `true` if 0.3.0 wrote it. It has an expiry once the job has finished. */
  usedId(id: string): Parts {
    return [this.family('id', shardOf(id)), id];
  }

  dead(...id: [string] | []): Parts {
    return [this.family('dead'), ...id];
  }

  hold(branch: string): Parts {
    return [this.family('hold'), branch];
  }

  /** An expiring marker of a message that was postponed, so that those can be counted. */
  stuck(...serial: [string] | []): Parts {
    return [this.family('stuck'), ...serial];
  }

  /** An expiring marker of a lease that ended although its process was healthy. */
  excuse(lease: string): Parts {
    return [this.family('excuse'), lease];
  }

  clockProbe(serial: string): Parts {
    return [this.family('clock'), serial];
  }

  /** The few rows that every consumer follows. */
  control(...parts: [] | [ControlKind] | ['schedule' | 'lease' | 'cancelled', string]): Parts {
    return [this.family('control'), ...parts];
  }
}

export function placeOf([family, position]: Parts): Place {
  const [priority, lane] = ((family as readonly PlainPart[]).at(-1) as string).split(' ').map(Number) as [
    number,
    number,
  ];
  return { priority, lane, position: position as string };
}

/** Takes the key of a message or dead letter. */
export function addressOf(key: Parts): Address {
  if ((key[0] as readonly PlainPart[])[3] !== messageMark) return 'dead';
  return key.length === 2 ? placeOf(key) : { orderBy: key[1] as string, number: key[2] as number };
}

/** The names of all queues or sagas that have rows. It reads one row of each. */
export async function namesOf(db: Handle<unknown>, feature: QueueName['feature'] | 'participant'): Promise<string[]> {
  const names: string[] = [];
  for (let from = ''; ; from = `${names.at(-1)}\0`) {
    const selector = { startsWith: featurePrefix(feature), start: [featureFamily(feature, from)] };
    const [row] = await db.list(selector, { limit: 1, keysOnly: true }).toArray();
    if (row === undefined) return names;
    names.push((row.key[0] as readonly PlainPart[])[2] as string);
  }
}

const timeDigits = 9;
/** The last millisecond that a position can express, in the year 5188. */
export const timeMax = 36 ** timeDigits - 1;
const digits = (value: number, width: number): string => value.toString(36).padStart(width, '0');

export const positionAt = (timeMs: number): string =>
  digits(Math.min(timeMax, Math.max(0, Math.ceil(timeMs))), timeDigits);
export const timeOf = (position: string): number => Number.parseInt(position.slice(0, timeDigits), 36);
/** The start of a serial, which orders it among the others: the time and a counter. */
export const orderPrefixOf = (serial: string): string => serial.slice(0, timeDigits + 3);
export const orderPrefixAt = (timeMs: number): string => positionAt(timeMs) + digits(0, 3);
export const lowest = (a: string | undefined, b: string): string => (a !== undefined && a < b ? a : b);

/** A producer fills one lane at a time, so that its messages stay in order and a worker can claim many at once. */
const messagesPerLane = 256;
/** After a larger step back of its clock, a producer starts a new series, so that its serials show the right time again. */
const stepBackMsMax = 60_000;
const producerOf = perRouter(newProducer);

function newProducer(router: Router): { tag: string; count: number; lastMs: number; turn: number } {
  const random = (): number => router.environment.randomUint32();
  const turn = (random() % laneNumbers.length) * messagesPerLane;
  return { tag: `z${digits(random(), 7).slice(1)}` + digits(random(), 7), count: 0, lastMs: 0, turn };
}

export function nextSerial(router: Router): string {
  const nowMs = Math.floor(router.environment.clock.wallMs());
  const producer = producerOf(router);
  if (nowMs < producer.lastMs - stepBackMsMax) Object.assign(producer, newProducer(router));
  if (nowMs > producer.lastMs || ++producer.count === 36 ** 3) {
    producer.lastMs = Math.max(nowMs, producer.lastMs + 1);
    producer.count = 0;
  }
  return positionAt(producer.lastMs) + digits(producer.count, 3) + producer.tag;
}

export function nextLane(router: Router, kind: LaneKind): number {
  const [first, count] = laneKinds[kind];
  return first + (Math.floor(producerOf(router).turn++ / messagesPerLane) % count);
}

/** Whether the original of a restored database may have run this job. */
export const isRestoredJob = ({ restored, wasRestored }: Envelope): boolean =>
  wasRestored === true || (restored !== undefined && restored[2] !== true);
