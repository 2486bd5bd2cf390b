/**
 * Expired keys are deleted by an ordinary transaction, which reads their versions and states their expiry time. A
 * replica whose wall clock is before that time votes NO, so no single clock decides, and the key is absent for all
 * clients from one timestamp on.
 */
import { AbortReason, Tag } from '../../client/wire/messages/messages.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import type { ErrorCode } from '../../client/wire/errors.ts';
import type { Body } from '../../client/wire/messages/transaction.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { Expirer } from '../commit/reads/expirer.ts';
import { invariant } from '../invariant.ts';
import type { OwnCommits } from '../reserved/own-commits.ts';
import type { Due } from '../store/history/due-queue.ts';

export interface ExpiryOptions {
  readonly clock: Pick<HybridClock, 'wallMs'>;
  readonly ownCommits: Pick<OwnCommits, 'commit'>;
  readonly nowMs: () => number;
  readonly after: (delayMs: number, action: () => void) => unknown;
  readonly randomUint32: () => number;
}

/** `lost`: the deletion conflicted with another transaction. */
export type Ending = 'deleted' | 'early' | 'lost' | { readonly code: ErrorCode; readonly why: string };

/** Nodes that delete the same key at the same moment abort one another. */
const backoffMsMax = 8;

export class Expiry implements Expirer {
  /** The number of keys that this node has expired. */
  count = 0;
  readonly #options: ExpiryOptions;
  #isStopped = false;

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  /** The store is about to close, so no further callbacks run. */
  stop(): void {
    this.#isStopped = true;
  }

  deletes(...[dues, deadlineAtMs, again, failed]: Parameters<Expirer['deletes']>): boolean {
    const { clock, nowMs } = this.#options;
    const over = dues.length === 0 ? dues : dues.filter(({ dueMs }) => dueMs <= clock.wallMs);
    if (over.length === 0) return false;
    this.delete(over, deadlineAtMs - nowMs(), (ending) => {
      // This node's clock is ahead, but some of the keys may have expired anyway.
      if (ending === 'early' && this.deletes(earlierHalf(over), deadlineAtMs, again, failed)) return;
      if (typeof ending === 'object') failed(ending.code, `an expired value cannot be deleted: ${ending.why}`);
      else if (nowMs() >= deadlineAtMs)
        failed(
          'deadline-exceeded',
          'an expired value could not be deleted in time because of conflicting transactions',
        );
      else again(ending !== 'early');
    });
    return true;
  }

  /** `done` is called in a later event-loop iteration. */
  delete(dues: readonly Due[], deadlineMs: number, done: (ending: Ending) => void): void {
    const { ownCommits, after, randomUint32 } = this.#options;
    // Without a time of expiry the replicas would delete the keys unconditionally.
    invariant(dues.length > 0 && dues.every(({ dueMs }) => dueMs > 0), 'an expiry without a time');
    const end = (ending: Ending): void => {
      after(ending === 'deleted' ? 0 : 1 + (randomUint32() % backoffMsMax), () => this.#isStopped || done(ending));
    };
    const reads = [...new Map(dues.map(({ key, version }) => [key, version]))];
    const body: Body = [
      reads.flat(),
      reads.flatMap(([key]) => [key, null]),
      [],
      [],
      Math.max(...dues.map(({ dueMs }) => dueMs)),
    ];
    ownCommits.commit(body, Math.max(0, deadlineMs), (answer) => {
      if (answer[0] === Tag.committed) {
        this.count += reads.length;
        return end('deleted');
      }
      if (answer[0] === Tag.aborted) return end(fieldsOf(answer).reason === AbortReason.superseded ? 'early' : 'lost');
      const { code, message: why } = fieldsOf(answer);
      end(code === 'wrong-view' ? 'lost' : { code: code === 'deadline-exceeded' ? code : 'unavailable', why });
    });
  }
}

export function earlierHalf(dues: readonly Due[]): Due[] {
  return dues.toSorted((a, b) => a.dueMs - b.dueMs).slice(0, dues.length >> 1);
}
