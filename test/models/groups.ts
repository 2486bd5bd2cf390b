/**
 * Model: one key in one partition whose replica group changes. Checks that no majority misses what an earlier majority
 * committed.
 *
 * The protocol within a transaction's own group is assumed correct (see decree.ts): a transaction may commit once a
 * majority has voted OK, and may abort at any time. A NO vote is modelled as a lost message, and a crash as a node that
 * takes no more steps. Mechanisms that only spread commits sooner are omitted: a learner's advance copy, anti-entropy,
 * and outcomes sent to non-voters.
 */
import {
  codeOf,
  emptyNode,
  keyOf,
  noEvidence,
  Sync,
  waiting,
  type Copy,
  type Node,
  type State,
  type Transaction,
} from './groups-state.ts';
import {
  groupsOf,
  has,
  isMajority,
  majorityOf,
  membersOf,
  nameOf,
  only,
  sizeOf,
  those,
  unionOf,
  type NodeSet,
} from './node-sets.ts';
import { changed, type Model, type Step } from './search.ts';

/**
 * A transaction that reads has seen the key's first version. A get starts after the first transaction commits, and
 * takes no locks.
 */
interface Plan {
  readonly reads?: true;
  readonly writes?: true;
  readonly isGet?: true;
  /** The time on its coordinator's clock. */
  readonly timestamp: number;
}

const update: Plan = { reads: true, writes: true, timestamp: 1 };
const workloads = {
  'one update': [update],
  'two updates': [update, update],
  'an update and a get': [update, { reads: true, isGet: true, timestamp: 1 }],
  'a read and a write by a slow clock': [
    { reads: true, timestamp: 2 },
    { writes: true, timestamp: 1 },
  ],
} as const satisfies Record<string, readonly Plan[]>;

export interface GroupsScope {
  /** At most three groups, in the format of `groupsOf`. */
  readonly groups: string;
  readonly workload: keyof typeof workloads;
  /** Happens once, to any node at any moment. After a death, the remaining nodes must finish the move without help. */
  readonly mishap?: 'lost disk' | 'damage' | 'restart' | 'death';
  /** Any members may be out. A removal settles without them, and they keep voting. */
  readonly hasAbsences?: true;
}

export type GroupsMistake =
  | 'a newcomer is in sync at once'
  | 'a vote while out of sync'
  | 'a vote in a group that has changed'
  | 'an answer while out of sync'
  | 'an answer in a group that has changed'
  | 'one witness is enough'
  | 'a witness has not adopted the view'
  | 'a witness does not wait for what it voted on'
  | 'a witness keeps its read watermark to itself'
  | 'who has left is a witness though it has lost data'
  | 'who has left must be in sync'
  | 'who returns does not count itself'
  | 'who has left applies no outcomes'
  | 'who has left is not asked'
  | 'who stays does not count itself'
  | 'who has lost data counts itself'
  | 'a newcomer needs the present group too'
  | 'half of a group need not answer a newcomer'
  | 'after a loss half of a group need not answer'
  | 'only witnesses answer'
  | 'after a loss the present group is enough'
  | 'after a loss the earlier group is enough'
  | 'damage is no loss'
  | 'no vote gate'
  | 'a witness does not tell of lost disks'
  | 'evidence outlives the disk of its witness'
  | 'evidence from before a move is settled counts after that'
  | 'a move before the last one is settled'
  | 'a move is settled before the checkpoint'
  | 'a removal settles without a majority'
  | 'two replicas are removed at once'
  | 'who has left forgets the view in a restart'
  | 'a restart restores locks by the present group'
  | 'a checkpoint leaves out the read watermark';

/** The number of replicas needed to intersect every majority. */
const blockingOf = (group: NodeSet): number => sizeOf(group) - majorityOf(group) + 1;

const merged = (copy: Copy, version: number, watermark: number): Copy => ({
  sync: copy.sync,
  version: Math.max(copy.version, version),
  watermark: Math.max(copy.watermark, watermark),
});

export class Groups implements Model<State> {
  readonly first: State;
  readonly #groups: readonly NodeSet[];
  readonly #plans: readonly Plan[];
  readonly #mishap: GroupsScope['mishap'];
  readonly #hasAbsences: boolean;
  readonly #mistake: GroupsMistake | undefined;
  readonly #roles: readonly number[];

  constructor({ groups, workload, mishap, hasAbsences }: GroupsScope, mistake?: GroupsMistake) {
    this.#groups = mistake === 'two replicas are removed at once' ? groupsOf(groups).toSpliced(1, 1) : groupsOf(groups);
    this.#plans = workloads[workload];
    this.#mishap = mishap;
    this.#hasAbsences = hasAbsences === true;
    this.#mistake = mistake;
    const all = membersOf(unionOf(this.#groups));
    this.#roles = all.map((at) => those(this.#groups, (group) => has(group, at)));
    const copy = { ...emptyNode.copy, sync: Sync.in };
    const nodes = all.map((at) => (has(this.#group(0), at) ? { ...emptyNode, copy, durable: copy } : emptyNode));
    this.first = {
      newest: 0,
      abandoned: null,
      reported: 0,
      hadMishap: false,
      nodes,
      transactions: this.#plans.map(() => waiting),
    };
  }

  keyOf(state: State): string {
    return keyOf(state, this.#roles);
  }

  steps(state: State, step: Step<State>): void {
    const { newest, nodes, transactions } = state;
    this.#move(state, step);
    nodes.forEach((node, at) => {
      if (node.isDead) return;
      for (let view = node.view + 1; view <= newest; view++)
        step(`${nameOf(at)} adopts view ${view}`, this.#adopt(state, at, view));
      this.#resync(state, at, step);
      for (let which = 0; which < transactions.length; which++) this.#vote(state, at, which, step);
      this.#applyOutcome(state, at, step);
      this.#checkpoint(state, at, step);
      if (this.#mishap !== undefined && !state.hadMishap) this.#injectFault({ ...state, hadMishap: true }, at, step);
    });
    transactions.forEach(({ phase, view, votes, timestamp }, which) => {
      if (phase !== 'voting') return;
      const ended = (end: Partial<Transaction>): State => ({
        ...state,
        transactions: transactions.with(which, { ...waiting, ...end }),
      });
      if (isMajority(votes, this.#group(view)))
        step(`T${which} is committed at ${timestamp}`, ended({ phase: 'committed', timestamp }));
      step(`T${which} is aborted`, ended({ phase: 'aborted' }));
    });
  }

  faultOf(state: State, isEnd: boolean): string | null {
    const { transactions } = state;
    const committed = membersOf(those(transactions, ({ phase }) => phase === 'committed'));
    const writers = committed.filter((which) => this.#plans[which]!.writes);
    for (const reader of committed) {
      const { timestamp } = transactions[reader]!;
      const missed = writers.find((other) => other !== reader && transactions[other]!.timestamp <= timestamp);
      if (this.#plans[reader]!.reads && missed !== undefined) return `T${reader} has missed what T${missed} wrote`;
    }
    // A data loss is unrecoverable in a group of one: no node can then know what was committed.
    const toleratesLoss = this.#groups.every((group) => sizeOf(group) > 1);
    const mustEnd = !state.nodes.some(({ hasLostData }) => hasLostData) || toleratesLoss;
    return isEnd && mustEnd && !this.#isOver(state) ? 'the move stands still' : null;
  }

  isGoal(state: State): boolean {
    const isLast = state.newest === this.#groups.length - 1 && state.hadMishap === (this.#mishap !== undefined);
    return isLast && this.#isOver(state) && state.transactions.some(({ phase }) => phase === 'committed');
  }

  /** All live nodes of the newest group are in sync, and the rebalance coordinator is waiting for none of them. */
  #isOver(state: State): boolean {
    const { newest, reported, nodes } = state;
    const missing = this.#isSettled(state, newest) ? 0 : this.#awaited(newest) & ~reported;
    return (
      (this.#group(newest) &
        those(nodes, ({ isDead, copy }, at) => !isDead && (copy.sync === Sync.out || has(missing, at)))) ===
      0
    );
  }

  #move(state: State, step: Step<State>): void {
    const { newest, nodes } = state;
    if (newest + 1 === this.#groups.length || nodes.some(({ isDead }) => isDead)) return;
    const next = { ...state, newest: newest + 1, reported: 0 };
    if (this.#isSettled(state, newest) || this.#mistake === 'a move before the last one is settled') {
      step(`view ${next.newest} is chosen`, next);
    } else if ((this.#newReplica(newest) & ~this.#group(next.newest)) !== 0) {
      // The node keeps running: self-healing replaces live nodes, and an operator may be wrong about a dead one.
      step(`the new replica is abandoned, and view ${next.newest} is chosen`, { ...next, abandoned: newest });
    }
  }

  #newReplica(view: number): NodeSet {
    return this.#group(view) & ~this.#group(view - 1);
  }

  #group(view: number): NodeSet {
    return this.#groups[view]!;
  }

  /**
   * The nodes that must reach `level` for the move to settle: the new replica or, if there is none, all remaining
   * replicas.
   */
  #awaited(view: number): NodeSet {
    return view === 0 ? 0 : this.#newReplica(view) || this.#group(view);
  }

  #isSettled({ newest, abandoned, reported }: State, view: number): boolean {
    if (view < newest) return view !== abandoned;
    if (!this.#hasAbsences || view === 0 || this.#newReplica(view) !== 0)
      return (this.#awaited(view) & ~reported) === 0;
    const resynced = reported & this.#group(view);
    return this.#mistake === 'a removal settles without a majority'
      ? resynced !== 0
      : isMajority(resynced, this.#group(view));
  }

  /**
   * Returns the state with the node changed and its report delivered to the rebalance coordinator. If no restart can
   * happen, all state counts as durable.
   */
  #with(state: State, at: number, change: Partial<Node>): State {
    const node = { ...state.nodes[at]!, ...change };
    if (this.#mishap !== 'restart' || state.hadMishap) node.durable = node.copy;
    const { sync } = this.#mistake === 'a move is settled before the checkpoint' ? node.copy : node.durable;
    const report = sync === Sync.level && node.view === state.newest ? only(at) : 0;
    return { ...state, reported: state.reported | report, nodes: state.nodes.with(at, node) };
  }

  /** Views may be skipped. A removed replica keeps its state, because it still answers for its old partition. */
  #adopt(state: State, at: number, view: number): State {
    const node = state.nodes[at]!;
    const hasArrived = this.#groups.some(
      (_group, each) => each > node.view && each <= view && has(this.#newReplica(each), at),
    );
    const adopted = (copy: Copy): Copy => {
      const isInSync = hasArrived ? this.#mistake === 'a newcomer is in sync at once' : copy.sync !== Sync.out;
      return { ...copy, sync: isInSync ? Sync.in : Sync.out };
    };
    return this.#with(state, at, {
      ...noEvidence,
      view,
      copy: adopted(node.copy),
      durable: adopted(node.durable),
      knowsSettled: false,
    });
  }

  #resync(state: State, at: number, step: Step<State>): void {
    const node = state.nodes[at]!;
    const { view, copy, witnesses, answers, knowsSettled } = node;
    const isAwaited = !this.#isSettled(state, view) && has(this.#awaited(view), at);
    if (!has(this.#group(view), at) || !(copy.sync === Sync.out || (copy.sync === Sync.in && isAwaited))) return;
    const groups = this.#syncSourceGroups(state, node);
    if (groups.every((group) => this.#hasEnough(node, at, group))) {
      const next = this.#with(state, at, {
        ...noEvidence,
        copy: { ...copy, sync: isAwaited ? Sync.level : Sync.in },
        knowsSettled: false,
        isIntact: true,
      });
      return step(`${nameOf(at)} completes its resync`, next);
    }
    if (view > 0 && !knowsSettled && this.#isSettled(state, view)) {
      // The current group is now sufficient because it has reached `level`. That may not have been true when it
      // replied, so its replies are dropped.
      const dropped = this.#mistake === 'evidence from before a move is settled counts after that' ? {} : noEvidence;
      step(`${nameOf(at)} learns that the move is settled`, this.#with(state, at, { ...dropped, knowsSettled: true }));
    }
    // In the other groups, the sync sources already provide enough replies.
    const answering = unionOf(groups.filter((group) => this.#answersWanted(node, at, group) > blockingOf(group)));
    for (const other of membersOf(unionOf(groups) & ~witnesses & ~only(at))) {
      const peer = state.nodes[other]!;
      // A view is sent before all other messages of a session, so two nodes that communicate have the same view.
      if (
        peer.isDead ||
        peer.view > view ||
        (peer.view < view && this.#mistake !== 'a witness has not adopted the view')
      )
        continue;
      const met = this.#meet(state, at, other);
      const answer = { answers: met.nodes[at]!.answers | only(other) };
      if (has(answering & ~answers, other) && this.#mistake !== 'only witnesses answer') {
        step(`${nameOf(other)} answers ${nameOf(at)}`, this.#with(met, at, answer));
      }
      if (!this.#mayBeSyncSource(peer, other)) continue;
      const watermark = this.#mistake === 'a witness keeps its read watermark to itself' ? 0 : peer.copy.watermark;
      const evidence = {
        ...answer,
        copy: merged(copy, peer.copy.version, watermark),
        witnesses: met.nodes[at]!.witnesses | only(other),
      };
      step(`${nameOf(at)} syncs from ${nameOf(other)}`, this.#with(met, at, evidence));
    }
  }

  /**
   * A node that learns of a lost disk restarts its resync. A sync source also promises not to vote in the earlier group
   * any more, and that promise may have been lost with the disk.
   */
  #meet(state: State, asker: number, peer: number): State {
    const { knowsLoss } = state.nodes[asker]!;
    if (knowsLoss === state.nodes[peer]!.knowsLoss) return state;
    if (!knowsLoss && this.#mistake === 'a witness does not tell of lost disks') return state;
    const dropped = this.#mistake === 'evidence outlives the disk of its witness' ? {} : noEvidence;
    return this.#with(state, knowsLoss ? peer : asker, { ...dropped, knowsLoss: true });
  }

  #mayBeSyncSource({ view, copy, lock, isIntact }: Node, at: number): boolean {
    const hasLeft = !has(this.#group(view), at);
    if (hasLeft && this.#mistake === 'who has left is not asked') return false;
    if (lock !== null && this.#mistake !== 'a witness does not wait for what it voted on') return false;
    if (!hasLeft || this.#mistake === 'who has left must be in sync') return copy.sync !== Sync.out;
    return isIntact || this.#mistake === 'who has left is a witness though it has lost data';
  }

  /**
   * As in node/rejoin/sync-sources.ts: the groups before unsettled moves, plus the current group for a node that may have
   * lost a vote in it.
   */
  #syncSourceGroups({ abandoned }: State, { view, copy, hasLostData, knowsSettled }: Node): NodeSet[] {
    const present = this.#group(view);
    if (view === 0 || knowsSettled) return [present];
    const earlier = this.#groups.slice(abandoned === view - 1 ? view - 2 : view - 1, view);
    if (copy.sync !== Sync.out) return earlier;
    if (!hasLostData)
      return this.#mistake === 'a newcomer needs the present group too' ? [...earlier, present] : earlier;
    if (this.#mistake === 'after a loss the present group is enough') return [present];
    return this.#mistake === 'after a loss the earlier group is enough' ? earlier : [...earlier, present];
  }

  #hasEnough(node: Node, at: number, group: NodeSet): boolean {
    if (this.#mistake === 'one witness is enough') return node.witnesses !== 0;
    const countsItself = this.#countsItself(node);
    const heard = (nodes: NodeSet): number => sizeOf(group & (countsItself ? nodes | only(at) : nodes));
    return heard(node.witnesses) >= blockingOf(group) && heard(node.answers) >= this.#answersWanted(node, at, group);
  }

  #countsItself({ copy, isIntact }: Node): boolean {
    if (!isIntact) return this.#mistake === 'who has lost data counts itself';
    if (copy.sync !== Sync.out) return this.#mistake !== 'who stays does not count itself';
    return (
      this.#mistake !== 'who returns does not count itself' &&
      this.#mistake !== 'a newcomer needs the present group too'
    );
  }

  /**
   * A lost disk also loses the view. Half of an even-sized group may be equally out of date, and would readmit the node
   * to an obsolete group.
   */
  #answersWanted({ copy, hasLostData, isIntact }: Node, at: number, group: NodeSet): number {
    const waives = hasLostData
      ? 'after a loss half of a group need not answer'
      : 'half of a group need not answer a newcomer';
    return copy.sync !== Sync.out || this.#mistake === waives
      ? 0
      : Math.min(majorityOf(group), sizeOf(isIntact ? group : group & ~only(at)));
  }

  /** A transaction begins with its first OK vote, in the view of that voter. */
  #vote(state: State, at: number, which: number, step: Step<State>): void {
    const node = state.nodes[at]!;
    const plan = this.#plans[which]!;
    let transaction = state.transactions[which]!;
    if (transaction.phase === 'waiting') {
      const before = state.transactions[which - 1]?.phase;
      if (plan.isGet ? before !== 'committed' : before === 'waiting' && plan === this.#plans[which - 1]) return;
      transaction = {
        ...waiting,
        phase: 'voting',
        view: node.view,
        knowsLoss: state.hadMishap && this.#mishap === 'lost disk',
      };
    }
    const { phase, view, votes, knowsLoss } = transaction;
    if (phase !== 'voting' || !has(this.#group(view) & ~votes, at) || node.view < view) return;
    if (node.lock !== null || (plan.reads && node.copy.version > 0)) return;
    const word = plan.isGet ? 'an answer' : 'a vote';
    if (node.view > view && this.#mistake !== `${word} in a group that has changed`) return;
    if (node.copy.sync === Sync.out && this.#mistake !== `${word} while out of sync`) return;
    if (node.knowsLoss && !knowsLoss && !plan.isGet && this.#mistake !== 'no vote gate') return;
    const timestamp = Math.max(
      transaction.timestamp,
      plan.timestamp,
      node.copy.version + 1,
      plan.writes ? node.copy.watermark + 1 : 0,
    );
    step(`${nameOf(at)} says OK to T${which} of view ${view}`, {
      ...state,
      nodes: plan.isGet ? state.nodes : changed(state.nodes, at, { lock: which }),
      transactions: state.transactions.with(which, { ...transaction, votes: votes | only(at), timestamp }),
    });
  }

  #applyOutcome(state: State, at: number, step: Step<State>): void {
    const { view, copy, durable, lock } = state.nodes[at]!;
    if (lock === null || state.transactions[lock]!.phase === 'voting') return;
    const isIgnored = !has(this.#group(view), at) && this.#mistake === 'who has left applies no outcomes';
    const timestamp = isIgnored ? 0 : state.transactions[lock]!.timestamp;
    const { reads, writes } = this.#plans[lock]!;
    const applied = (to: Copy): Copy => merged(to, writes ? timestamp : 0, reads ? timestamp : 0);
    const next = this.#with(state, at, { lock: null, copy: applied(copy), durable: applied(durable) });
    step(`${nameOf(at)} receives the outcome of T${lock}`, next);
  }

  #checkpoint(state: State, at: number, step: Step<State>): void {
    const { copy, durable } = state.nodes[at]!;
    const written =
      this.#mistake === 'a checkpoint leaves out the read watermark' ? { ...copy, watermark: durable.watermark } : copy;
    if (codeOf(written) !== codeOf(durable))
      step(`${nameOf(at)} makes a checkpoint`, this.#with(state, at, { durable: written }));
  }

  #injectFault(state: State, at: number, step: Step<State>): void {
    const { view, copy, durable, lock } = state.nodes[at]!;
    const happens = (what: string, change: Partial<Node>): void =>
      step(`${nameOf(at)} ${what}`, this.#with(state, at, { ...noEvidence, ...change }));
    if (this.#mishap === 'death') happens('dies', { isDead: true });
    if (this.#mishap === 'lost disk')
      happens('loses its disk and its view', { ...emptyNode, hasLostData: true, isIntact: false, knowsLoss: true });
    if (this.#mishap === 'damage') {
      happens('finds damage', {
        copy: { ...copy, sync: Sync.out, version: 0 },
        hasLostData: this.#mistake !== 'damage is no loss',
        isIntact: false,
      });
    }
    if (this.#mishap === 'restart') {
      const mistake = has(this.#group(view), at) ? undefined : this.#mistake;
      const isForgotten = mistake === 'who has left forgets the view in a restart';
      const isUnlocked = mistake === 'a restart restores locks by the present group';
      happens('restarts', { copy: durable, lock: isUnlocked ? null : lock, view: isForgotten ? 0 : view });
    }
  }
}
