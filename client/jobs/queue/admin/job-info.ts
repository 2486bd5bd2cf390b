/** Describes one job, and lists the jobs of a queue. */
import type { Key } from '../../../keys/keys.ts';
import { invalid, refuseUnknown, type OperationOptions } from '../../../options.ts';
import type { Conditions } from '../../../ranges/selector.ts';
import { decodeValue } from '../../../wire/values/values.ts';
import type { Handle } from '../../../data/handle.ts';
import { deadLetterOf, type DeadLetter } from '../worker/dead-letters.ts';
import { limited } from '../limited.ts';
import { holderIn, Locator, type Located } from '../rows/locate.ts';
import { limitOf } from '../queue.ts';
import { addressOf, isPlace, kindOf, lanesOf, positionAt, timeOf } from '../rows/rows.ts';
import type { LaneHead, LaneName, Place, QueueKeys } from '../rows/rows.ts';
import { pagesOf } from '../rows/scan.ts';
import { claimedPlaces, laneTime, messagesAt, readControl, type ControlState } from './status.ts';
import { claimedVersion, isSuccessor } from '../rows/successors.ts';

export const jobStates = ['running', 'waiting', 'delayed', 'dead'] as const;
export type JobState = (typeof jobStates)[number];

export interface JobInfo extends DeadLetter {
  /** `running` includes a job that a worker has claimed ahead. */
  readonly state: JobState;
  /** Includes the running attempt. */
  readonly attempts: number;
  /** The end of the job's delay or backoff, or else the time of its enqueue. */
  readonly dueAt: Date;
  /** From -10 to 10. Higher priorities run first. */
  readonly priority: number;
  /** The ordering key as text, or null. */
  readonly orderBy: string | null;
  /**
   * Why a waiting job has not started. `worker`: the queue has none. `turn`: all are busy. `transaction`: a joined
   * database has not committed. `dead-letter`: one holds its ordering key.
   */
  readonly waitsFor: 'ordering-key' | 'dead-letter' | 'transaction' | 'resume' | 'worker' | 'limit' | 'turn' | null;
  /** The last value of `job.progress` in the running attempt. */
  readonly progress: unknown;
  /** Whether the running job was replaced. The message, times and errors are then those of its successor. */
  readonly hasSuccessor: boolean;
}

/** `timeoutMs` applies to each page. */
export interface JobsOptions extends OperationOptions {
  /** By default all: running, waiting, delayed and dead jobs, in this order. */
  state?: JobState | undefined;
  /** The most jobs to yield. By default all. */
  limit?: number | undefined;
}

interface View {
  readonly db: Handle;
  readonly keys: QueueKeys;
  readonly control: ControlState;
}

async function causeOfWait({ db, keys, control }: View, { address, value }: Located): Promise<JobInfo['waitsFor']> {
  if (!isPlace(address)) {
    const isHeld =
      control.settings.hasHolds === true && (await db.get(keys.held(value.orderBy as string))) !== undefined;
    return isHeld ? 'dead-letter' : 'ordering-key';
  }
  for (const branch of value.heldBy ?? []) if ((await db.get(keys.hold(branch))) !== undefined) return 'transaction';
  if (control.settings.paused === true) return 'resume';
  if (control.leases.size === 0) return 'worker';
  return control.settings.limit === undefined || control.hasRelay ? 'turn' : 'limit';
}

async function describe(view: View, found: Located, state: JobState): Promise<JobInfo> {
  const { address, value: envelope } = found;
  const { id, attempts, errors, enqueuedAt, message } = deadLetterOf(envelope);
  const place = state === 'running' ? (address as Place) : undefined;
  const progressKey = place && view.keys.progress(place.position, claimedVersion(found, place) as number);
  const progress = progressKey && (await view.db.get<Uint8Array | undefined>(progressKey));
  return {
    id,
    state,
    attempts: attempts + Number(state === 'running'),
    errors,
    dueAt: new Date(envelope.dueAt ?? envelope.runAt ?? enqueuedAt),
    enqueuedAt,
    priority: envelope.priority ?? 0,
    orderBy: envelope.orderBy ?? null,
    waitsFor: state === 'waiting' ? await causeOfWait(view, found) : null,
    progress: progress && decodeValue(progress),
    hasSuccessor: place !== undefined && isSuccessor(envelope, place),
    message,
  };
}

export async function readJob(db: Handle, keys: QueueKeys, id: string): Promise<JobInfo | undefined> {
  const found = await new Locator(db, keys, id).transaction((_tx, located) => Promise.resolve(located));
  if (found === undefined) return undefined;
  const { address } = found;
  const view = { db, keys, control: await readControl(db, keys) };
  if (!isPlace(address)) return describe(view, found, address === 'dead' ? 'dead' : 'waiting');
  const holder = holderIn(await db.get<LaneHead | undefined>(keys.head(address)), address);
  if (holder !== undefined && view.control.leases.has(holder)) return describe(view, found, 'running');
  const isDue = timeOf(address.position) <= laneTime(db, address, view.control.at);
  return describe(view, found, isDue ? 'waiting' : 'delayed');
}

async function* messagesIn(db: Handle, selector: Conditions<Key>): AsyncGenerator<Located, undefined> {
  for await (const page of pagesOf(db, selector))
    for (const { key, value, version } of page) yield { value, version, address: addressOf(key) };
}

/** The due or the delayed messages of the lanes, in the order of their times. */
async function* inLanes({ db, keys, control }: View, lanes: LaneName[], areDue: boolean): AsyncGenerator<Located> {
  const sources = lanes.map((lane) => {
    const border = keys.message(lane, positionAt(laneTime(db, lane, control.at) + 1));
    return messagesIn(db, { prefix: keys.lane(lane), [areDue ? 'end' : 'start']: border });
  });
  const fronts = await Promise.all(sources.map(async (source) => (await source.next()).value));
  // The tilde sorts after all positions.
  const positionOf = (i: number): string => (fronts[i]?.address as Place | undefined)?.position ?? '~';
  for (;;) {
    const first = fronts.reduce((least, _front, i) => (positionOf(i) < positionOf(least) ? i : least), 0);
    if (fronts[first] === undefined) return;
    yield fronts[first];
    fronts[first] = (await sources[first]?.next())?.value;
  }
}

async function* inState(view: View, state: JobState, claimed: Place[]): AsyncGenerator<Located> {
  const { db, keys, control } = view;
  const lanes = lanesOf(control.settings);
  const timed = lanes.filter(({ lane }) => kindOf(lane) !== 'immediate');
  if (state === 'running') yield* messagesAt(db, keys, claimed);
  if (state === 'delayed') yield* inLanes(view, timed, false);
  if (state === 'dead') yield* messagesIn(db, { prefix: keys.dead() });
  if (state !== 'waiting') return;
  for (const priority of new Set(lanes.map((lane) => lane.priority).sort((a, b) => b - a))) {
    const own = lanes.filter((lane) => lane.priority === priority);
    yield* inLanes(view, own, true);
  }
  for (const prefix of keys.chainedShards()) yield* messagesIn(db, { prefix });
}

export async function* listJobs(handle: Handle, keys: QueueKeys, options: JobsOptions): AsyncGenerator<JobInfo> {
  refuseUnknown(options, { state: true, limit: true, timeoutMs: true, signal: true }, 'the options of jobs');
  const { state: only, limit = Infinity, ...each } = options;
  if (only !== undefined && !jobStates.includes(only)) throw invalid('state', `one of ${jobStates.join(', ')}`, only);
  let left = limitOf('limit', limit);
  const db = limited(handle, each, 'each');
  const view = { db, keys, control: await readControl(db, keys) };
  const claimed = await claimedPlaces(db, keys, view.control);
  const positions = new Set(claimed.map(({ position }) => position));
  for (const state of only === undefined ? jobStates : [only]) {
    for await (const found of inState(view, state, claimed)) {
      const isClaimed = isPlace(found.address) && positions.has(found.address.position);
      if (isClaimed !== (state === 'running') || (found.value.isGap === true && state !== 'dead')) continue;
      yield await describe(view, found, state);
      if (--left === 0) return;
    }
  }
}
