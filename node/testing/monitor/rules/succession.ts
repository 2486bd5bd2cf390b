/**
 * Views form one chain, in which each is a valid successor of the previous one.
 *
 * - No two views have the same epoch.
 * - A partition changes by one replica at a time, through a move that the view records.
 * - It changes again only after that move is settled, or to remove a dead replica, or a new one that self-healing has
 *   given up. The model in test/models/groups.ts checks that such a replica may keep running.
 * - Every node in a group of an epoch that is still needed is a member.
 */
import { groupsIn, type FullView } from '../../../../client/wire/placement/full-view.ts';
import type { History } from '../history.ts';
import type { Findings, Rule } from '../rule.ts';
import type { Views } from '../views.ts';

export class ViewsSucceed implements Rule {
  readonly #findings: Findings;
  readonly #views: Views;
  /** A view that first appears in the current message. */
  #fresh: FullView | null = null;

  constructor(findings: Findings, { views }: History) {
    this.#findings = findings;
    this.#views = views;
    views.onView.push((view) => {
      if (views.at(view.epoch) === undefined) this.#fresh = view;
      else findings.violation(`there are two views of epoch ${view.epoch}`);
    });
  }

  sent(): void {
    const view = this.#fresh;
    this.#fresh = null;
    if (view === null || view !== this.#views.newest) return;
    groupsIn(view).forEach((group, partition) => {
      const fault = this.#faultOf(view, partition, group);
      if (fault !== null)
        this.#findings.violation(`in the view of epoch ${view.epoch}, partition ${partition} ${fault}`);
    });
  }

  #faultOf(
    { epoch, members, needed, change, home }: FullView,
    partition: number,
    group: readonly string[],
  ): string | null {
    const stateOf = (node: string | null): string | undefined => members.find(({ id }) => id === node)?.state;
    const byMoves = this.#views.groupOf(partition);
    if (group.toSorted().join() !== byMoves.toSorted().join())
      return `is on ${group.join()}, and its moves lead to ${byMoves.join()}`;
    const switches = this.#views.switchesOf(partition);
    const [last, before] = switches.toReversed();
    if (last?.epoch === epoch && before !== undefined) {
      if (before.epoch === epoch) return 'changes by two replicas';
      const isOut = members.some(({ id, out }) => id === before.added && out);
      const isUnwanted =
        home !== undefined && change !== null && !groupsIn(change.to)[partition]?.includes(before.added ?? '');
      const isAbandoned = before.added !== null && last.removed === before.added && (isOut || isUnwanted);
      if (!before.isSettled && stateOf(last.removed) !== 'dead' && !isAbandoned)
        return `changes, and its move of epoch ${before.epoch} is not settled`;
    }
    const missed = switches.find(
      (each) => each.epoch > needed && each.removed !== null && stateOf(each.removed) === undefined,
    );
    return missed === undefined
      ? null
      : `needs its group of epoch ${missed.epoch - 1}, and ${missed.removed} is no member`;
  }
}
