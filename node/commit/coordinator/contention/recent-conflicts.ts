/** The conflicts that clients' commits have lost on this coordinator lately, for its status. */
import {
  ConflictCounts,
  conflictWindowMs,
  joinConflicts,
  mostFrequent,
  type Counts,
  type EncodedConflicts,
} from '../../../../client/wire/conflict-counts.ts';
import type { Aborted } from '../../../../client/wire/messages/messages.ts';
import type { Key } from '../../../../client/wire/messages/transaction.ts';
import type { PendingCommit } from '../pending-commit.ts';

const periodMs = conflictWindowMs / 10;
/** More than a viewer is shown, because it adds up the reports of all nodes. */
const reportedMax = 20;

export class RecentConflicts {
  readonly #nowMs: () => number;
  readonly #isInTenant: ((key: Key) => boolean) | undefined;
  #periods: { readonly startMs: number; readonly counts: ConflictCounts }[] = [];

  constructor(nowMs: () => number, isInTenant?: (key: Key) => boolean) {
    this.#isInTenant = isInTenant;
    this.#nowMs = nowMs;
  }

  aborted({ client, joined, body }: PendingCommit, answer: Aborted): void {
    // Neither the node's own commits nor a request for a reservation run an application's function.
    if (client.account === undefined || joined === 'asking') return;
    let period = this.#periods.at(-1);
    if (period === undefined || this.#nowMs() - period.startMs >= periodMs) {
      this.#expire();
      this.#periods.push((period = { startMs: this.#nowMs(), counts: new ConflictCounts() }));
    }
    period.counts.aborted(answer, body.ranges, this.#isInTenant);
  }

  /** Names only the keys, and the whole spaces and tenants, that the viewer may read. */
  report(mayRead: (key: Key) => boolean): EncodedConflicts {
    this.#expire();
    const { reruns, keys, spaces, tenants = [] } = joinConflicts(this.#periods.map(({ counts }) => counts.all));
    const visible = (counts: Counts): Counts =>
      mostFrequent(
        counts.filter(([name]) => mayRead(name)),
        reportedMax,
      );
    return {
      reruns,
      keys: visible(keys),
      spaces: visible(spaces),
      ...(tenants.length > 0 && { tenants: visible(tenants) }),
    };
  }

  #expire(): void {
    this.#periods = this.#periods.filter(({ startMs }) => this.#nowMs() - startMs < conflictWindowMs);
  }
}
