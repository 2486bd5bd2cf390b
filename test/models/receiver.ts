/**
 * Model: a transaction on two groups, while a member of both is the new replica of the first and gives a partial vote.
 * The transaction may have read a version that the old group replaced. It must then abort, and never has two outcomes.
 */
import { groupsOf, has, isMajority, membersOf, nameOf, namesOf, quorumsOf, those, unionOf } from './node-sets.ts';
import type { NodeSet } from './node-sets.ts';
import { changed, type Model, type Step } from './search.ts';

export type ReceiverMistake =
  | 'a partial vote counts everywhere'
  | 'a coordinator counts a partial vote everywhere'
  | 'a recovery counts a partial vote everywhere'
  | 'a resync completes a partial vote';

type Decision = 'commit' | 'abort';

interface Replica {
  readonly vote: 'none' | 'ok' | 'partial' | 'refused';
  readonly hasPromised: boolean;
  /** Whether it accepted the coordinator's proposal. */
  readonly hasAccepted: boolean;
}

interface State {
  readonly replicas: readonly Replica[];
  /** The replicas that have a newer version than the transaction read; null until that is chosen. */
  readonly newer: NodeSet | null;
  readonly isInSync: boolean;
  readonly proposal: Decision | null;
  readonly isRecovered: boolean;
  readonly decided: Decision | 'twice' | null;
}

const decide = (state: State, decision: Decision): State => ({
  ...state,
  decided: (state.decided ?? decision) === decision ? decision : 'twice',
});

export class Receiver implements Model<State> {
  readonly first: State;
  readonly #old: NodeSet;
  readonly #moved: NodeSet;
  readonly #other: NodeSet;
  readonly #mistake: ReceiverMistake | undefined;

  /** `groups`: the home partition's old and new group, and the group of the other partition. */
  constructor(groups: string, mistake?: ReceiverMistake) {
    [this.#old, this.#moved, this.#other] = groupsOf(groups) as [NodeSet, NodeSet, NodeSet];
    this.#mistake = mistake;
    const fresh: Replica = { vote: 'none', hasPromised: false, hasAccepted: false };
    const replicas = membersOf(unionOf(groupsOf(groups))).map(() => fresh);
    this.first = { replicas, newer: null, isInSync: false, proposal: null, isRecovered: false, decided: null };
  }

  keyOf({ replicas, ...rest }: State): string {
    const texts = replicas.map(({ vote, hasPromised, hasAccepted }) => `${vote[0]}${+hasPromised}${+hasAccepted}`);
    return [...texts, ...Object.values(rest)].join();
  }

  faultOf({ decided, newer }: State): string | null {
    if (decided === 'twice') return 'it is decided twice';
    return decided === 'commit' && newer !== 0 ? 'it missed what the old group committed' : null;
  }

  /** A commit that needed the partial vote. */
  isGoal({ decided, replicas }: State): boolean {
    const whole = those(replicas, ({ vote }) => vote === 'ok');
    return decided === 'commit' && !isMajority(whole, this.#other);
  }

  steps(state: State, step: Step<State>): void {
    if (state.newer === null) {
      for (const voters of [0, ...quorumsOf([this.#old])])
        step(`a newer version is on '${namesOf(voters)}'`, { ...state, newer: voters & this.#moved });
      return;
    }
    if (!state.isInSync) step('the new replica resyncs', { ...state, isInSync: true });
    for (const at of membersOf(this.#moved | this.#other)) {
      if (state.replicas[at]!.vote !== 'none' || state.replicas[at]!.hasPromised) continue;
      for (const vote of [this.#bestVote(state, at), 'refused'] as const)
        step(`${nameOf(at)} votes: ${vote}`, { ...state, replicas: changed(state.replicas, at, { vote }) });
    }
    this.#coordinate(state, step);
    if (!state.isRecovered) this.#recover(state, step);
  }

  #bestVote({ newer, isInSync }: State, at: number): Replica['vote'] {
    if (!has(this.#moved & ~this.#old, at)) return has(newer!, at) ? 'refused' : 'ok';
    if (isInSync) return newer === 0 ? 'ok' : 'refused';
    return this.#mistake === 'a partial vote counts everywhere' ? 'ok' : 'partial';
  }

  /** Each group with the OK votes that count in it. */
  #tallies({ replicas }: State, countsEverywhere: boolean): { group: NodeSet; ok: NodeSet }[] {
    const whole = those(replicas, ({ vote }) => vote === 'ok');
    const all = whole | those(replicas, ({ vote }) => vote === 'partial');
    return [
      { group: this.#moved, ok: countsEverywhere ? all : whole },
      { group: this.#other, ok: all },
    ];
  }

  #coordinate(state: State, step: Step<State>): void {
    const { replicas, proposal } = state;
    if (proposal !== null) {
      const acceptors = those(replicas, ({ hasAccepted }) => hasAccepted);
      if (isMajority(acceptors, this.#moved)) step('ballot 0 decides', decide(state, proposal));
      for (const at of membersOf(this.#moved & those(replicas, ({ hasPromised }) => !hasPromised)))
        step(`${nameOf(at)} accepts`, { ...state, replicas: changed(replicas, at, { hasAccepted: true }) });
      return;
    }
    const tallies = this.#tallies(state, this.#mistake === 'a coordinator counts a partial vote everywhere');
    const voted = those(replicas, ({ vote }) => vote !== 'none');
    if (tallies.every(({ group, ok }) => (ok & group) === group)) step('fast commit', decide(state, 'commit'));
    if (tallies.some(({ group, ok }) => isMajority(voted & ~ok, group))) step('fast abort', decide(state, 'abort'));
    // A coordinator that has decided proposes nothing.
    if (state.decided !== null && !state.isRecovered) return;
    if (tallies.every(({ group, ok }) => isMajority(ok, group)))
      step('ballot 0 proposes to commit', { ...state, proposal: 'commit' });
    step('ballot 0 proposes to abort', { ...state, proposal: 'abort' });
  }

  /** One recovery, as a single step. decree.ts has the competing ballots. */
  #recover(state: State, step: Step<State>): void {
    const isCompleted = state.isInSync && this.#mistake === 'a resync completes a partial vote';
    const tallies = this.#tallies(
      state,
      isCompleted || this.#mistake === 'a recovery counts a partial vote everywhere',
    );
    const acceptors = those(state.replicas, ({ hasAccepted }) => hasAccepted);
    for (const quorum of quorumsOf([this.#moved, this.#other])) {
      const byVotes = tallies.every(({ group, ok }) => isMajority(ok & quorum, group)) ? 'commit' : 'abort';
      const decision = (acceptors & quorum) === 0 ? byVotes : state.proposal!;
      const replicas = state.replicas.map((replica, at) => ({ ...replica, hasPromised: has(quorum, at) }));
      step(
        `a recovery hears ${namesOf(quorum)}: ${decision}`,
        decide({ ...state, replicas, isRecovered: true }, decision),
      );
    }
  }
}
