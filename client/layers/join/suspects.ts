/**
 * A lost connection, a gateway's error or silence can mean that a participant is down, or that one job's request is at fault. The error
 * does not say which, so the participant is asked whether it is up, and the job is compared with the others that use it.
 */
import type { Participant } from './participant.ts';

type Probed = Pick<Participant, 'pending'>;

/** Orders the events of this process. The workers that share a participant can have different clocks. */
export type Moment = number;

let moments = 0;
export const nextMoment = (): Moment => ++moments;

export interface Inquiry {
  /** Identifies the job or step in all its attempts. */
  readonly job: string;
  /** The start of the attempt, which may have failed in several transactions. */
  readonly beganAt: Moment;
  /** When a job of this worker last succeeded after such failures. That proves an outage, so the earlier failures say nothing. */
  readonly recoveredAt: Moment;
  readonly nowMs: number;
  readonly sleep: (ms: number) => { readonly elapsed: Promise<void>; readonly wake: () => void };
}

interface Failing {
  readonly error: object;
  /** The job has been failing from then until its last failure. */
  readonly since: Moment;
  readonly until: Moment;
  readonly lastMs: number;
}

const probeMs = 2_000;
/** Longer than the default pause between two retries. */
const rememberMs = 360_000;
const rememberedMax = 1_000;
/** Where applications and ORMs keep the error that they wrap. */
const wrapperFields = ['cause', 'driverError', 'original', 'previous'];
const wrappersMax = 4;

class Suspects {
  succeededAt: Moment = 0;
  readonly #participant: Probed;
  /** By job, in the order of their last failures. */
  readonly #failing = new Map<string, Failing>();
  #probe: Promise<boolean> | undefined;

  constructor(participant: Probed) {
    this.#participant = participant;
  }

  /**
   * It is an outage if several jobs have failed since the last success. If all of them were failing before it too, the participant has
   * served another job meanwhile, so each is at fault.
   */
  async isAtFault(error: object, inquiry: Inquiry): Promise<boolean> {
    const own = this.#record(error, inquiry);
    const isUp = await (this.#probe ??= this.#answers(inquiry.sleep).finally(() => (this.#probe = undefined)));
    if (!isUp) return false;
    // The jobs of a batch share their error.
    const others = [...this.#failing.values()].filter(
      (other) => other.error !== error && other.until > this.succeededAt,
    );
    return others.length === 0 || [own, ...others].every(({ since }) => since < this.succeededAt);
  }

  forget(error: object): void {
    for (const [job, failing] of this.#failing) if (failing.error === error) this.#failing.delete(job);
  }

  #record(error: object, { job, beganAt, recoveredAt, nowMs }: Inquiry): Failing {
    for (const [each, { lastMs }] of this.#failing) {
      if (nowMs - lastMs < rememberMs && this.#failing.size <= rememberedMax) break;
      this.#failing.delete(each);
    }
    const since = Math.max(this.#failing.get(job)?.since ?? beganAt, recoveredAt);
    const failing = { error, since, until: nextMoment(), lastMs: nowMs };
    this.#failing.delete(job);
    this.#failing.set(job, failing);
    return failing;
  }

  async #answers(sleep: Inquiry['sleep']): Promise<boolean> {
    const { elapsed, wake } = sleep(probeMs);
    try {
      // No branch has this prefix, so the answer is short.
      return (await Promise.race([this.#participant.pending('dtp-probe'), elapsed])) !== undefined;
    } catch {
      return false;
    } finally {
      wake();
    }
  }
}

const byParticipant = new WeakMap<Probed, Suspects>();
const byError = new WeakMap<object, Suspects | undefined>();

function suspectsOf(participant: Probed): Suspects {
  if (!byParticipant.has(participant)) byParticipant.set(participant, new Suspects(participant));
  return byParticipant.get(participant) as Suspects;
}

/** Marks an error that is due to an outage, or else to the request that the given participant has received. Returns the error. */
export function noteUnanswered<E extends object>(error: E, participant?: Probed): E {
  byError.set(error, participant && suspectsOf(participant));
  return error;
}

/** Call it with the last error of a job that is not retried any more. Its failure must not excuse those of the next job. */
export function noteGivenUp(error: unknown): void {
  const marked = unansweredIn(error);
  if (marked !== undefined) byError.get(marked)?.forget(marked);
}

/** Call it when the participant has done the work of a transaction. */
export function noteSuccess(participant: Probed): void {
  suspectsOf(participant).succeededAt = nextMoment();
}

/** The marked error that this one is or wraps. */
export function unansweredIn(error: unknown, wrappers = 0): object | undefined {
  if (typeof error !== 'object' || error === null || wrappers > wrappersMax) return undefined;
  if (byError.has(error)) return error;
  try {
    return wrapperFields.map((field) => unansweredIn(Reflect.get(error, field), wrappers + 1)).find(Boolean);
  } catch {
    // A getter or proxy has thrown.
    return undefined;
  }
}

/** Whether the participant seems to fail only for this job. False for an error that is not marked. Never rejects. */
export async function isSpecificToJob(error: unknown, inquiry: Inquiry): Promise<boolean> {
  const marked = unansweredIn(error);
  return marked !== undefined && (await byError.get(marked)?.isAtFault(marked, inquiry)) === true;
}
