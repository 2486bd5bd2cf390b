/**
 * A lost connection or a gateway's error can mean that a participant is down, or that one job's request is at fault. The error does not
 * say which, so the participant is asked whether it is up, and the job is compared with the others that use it.
 */
import type { Participant } from './participant.ts';

type Probed = Pick<Participant, 'pending'>;

export interface Inquiry {
  /** Identifies the job or step in all its attempts. */
  readonly job: string;
  /** Whether its previous failure seemed to be its own too. */
  readonly wasSuspected: boolean;
  readonly nowMs: number;
  readonly sleep: (ms: number) => { readonly elapsed: Promise<void>; readonly wake: () => void };
}

interface Failing {
  readonly error: object;
  readonly firstMs: number;
  readonly lastMs: number;
  /** The participant's number of successes at the job's first failure, and at its last. */
  readonly firstSuccesses: number;
  readonly lastSuccesses: number;
  /** The job is known to be at fault, so its failures say nothing about the participant. */
  isAtFault: boolean;
}

const probeMs = 2_000;
/** Longer than the default pause between two retries. */
const rememberMs = 360_000;
const rememberedMax = 1_000;
/** Several bad requests and no good one look like an outage. If the participant answers all the while, that ends after this time. */
const doubtMsMax = 3_600_000;
/** Where applications and ORMs keep the error that they wrap. */
const wrapperFields = ['cause', 'driverError', 'original', 'previous'];
const wrappersMax = 4;

class Suspects {
  successes = 0;
  readonly #participant: Probed;
  /** By job, in the order of their last failures. */
  readonly #failing = new Map<string, Failing>();
  #probe: Promise<boolean> | undefined;

  constructor(participant: Probed) {
    this.#participant = participant;
  }

  async isAtFault(error: object, { job, wasSuspected, nowMs, sleep }: Inquiry): Promise<boolean> {
    const own = this.#record(job, error, nowMs);
    const isUp = await (this.#probe ??= this.#answers(sleep).finally(() => (this.#probe = undefined)));
    if (!isUp) return false;
    // The jobs of a batch share their error.
    const failsToo = (other: Failing): boolean =>
      other.error !== error && !other.isAtFault && other.lastSuccesses === this.successes;
    const isAtFault =
      own.firstSuccesses < this.successes ||
      nowMs - own.firstMs > doubtMsMax ||
      ![...this.#failing.values()].some(failsToo);
    own.isAtFault = isAtFault && wasSuspected;
    return isAtFault;
  }

  #record(job: string, error: object, nowMs: number): Failing {
    for (const [each, { lastMs }] of this.#failing) {
      if (nowMs - lastMs < rememberMs && this.#failing.size <= rememberedMax) break;
      this.#failing.delete(each);
    }
    const { firstMs = nowMs, firstSuccesses = this.successes, isAtFault = false } = this.#failing.get(job) ?? {};
    const failing = { error, firstMs, lastMs: nowMs, firstSuccesses, lastSuccesses: this.successes, isAtFault };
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
const byError = new WeakMap<object, Suspects>();

/** Marks an error that is due either to an outage of the participant or to the request. Returns the error. */
export function noteUnanswered<E extends object>(error: E, participant: Probed): E {
  if (!byParticipant.has(participant)) byParticipant.set(participant, new Suspects(participant));
  byError.set(error, byParticipant.get(participant) as Suspects);
  return error;
}

/** Call it when the participant has done the work of a transaction. */
export function noteSuccess(participant: Probed): void {
  const suspects = byParticipant.get(participant);
  if (suspects !== undefined) suspects.successes++;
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
  return marked !== undefined && (byError.get(marked) as Suspects).isAtFault(marked, inquiry);
}
