/** A step's name can repeat, so `StepNames` numbers its uses. It notices if timing could reorder them. A `turn` counts one log row. */
import { hash } from 'node:crypto';
import { labelOf, type StepName } from './rows.ts';

/** By label, the turns of its requests. */
type Uses = Map<string, number[]>;

/** The run's function, or a branch of `wf.all`. Each numbers its own steps for their keys, so the timing of the others does not matter. */
export class NameScope {
  readonly outer: NameScope | undefined;
  readonly turn: number;
  /** Shared by an outermost `wf.all` and all within it. `isPlain`: the run began these steps without `wf.all`, and keeps their keys. */
  readonly call: { isPlain: boolean };
  readonly uses: Uses = new Map();
  /** Tells it from all other scopes. A position changes if a deployment adds a `wf.all`, so the name of its first request replaces that. */
  identity: string;
  hasRequested = false;
  /** How many scopes within it have begun with each label. Those that are numbered by position count under the empty one. */
  readonly #inner = new Map<string, number>();

  constructor(outer: NameScope | undefined, turn: number, call: NameScope['call']) {
    this.outer = outer;
    this.turn = turn;
    this.call = call;
    this.identity = outer?.nextIdentity('') ?? '';
  }

  nextIdentity(firstLabel: string): string {
    const count = (this.#inner.get(firstLabel) ?? 0) + 1;
    this.#inner.set(firstLabel, count);
    return `${this.identity}\0${firstLabel}\0${count}`;
  }
}

export class StepNames {
  readonly root = new NameScope(undefined, -1, { isPlain: true });
  readonly #onRace: (label: string) => void;
  /** For each turn, the turn in which its step was requested. */
  readonly #causes = [-1];
  /** The last turn that began with no other request open. All earlier turns precede it, whatever the timing. */
  #joinedAt = 0;

  constructor(onRace: (label: string) => void) {
    this.#onRace = onRace;
  }

  get turn(): number {
    return this.#causes.length - 1;
  }

  beginTurn(requestedIn: number, isOnlyBranch: boolean): void {
    this.#causes.push(requestedIn);
    if (isOnlyBranch) this.#joinedAt = this.turn;
  }

  next(step: StepName, scope = this.root): Pick<StepName, 'name' | 'keyName'> {
    const { isPlain } = scope.call;
    // The first requests of all branches are made in one turn, in a fixed order. The scope around them numbers those.
    let owner = isPlain ? this.root : scope;
    while (owner.turn === this.turn) owner = owner.outer as NameScope;
    const count = this.#count(this.root.uses, step, owner === this.root);
    // A name that ends like a counter always gets one, or it could equal the repetition of another name.
    const name = count > 1 || /#\d+$/.test(step.name) ? `${step.name}#${count}` : step.name;
    if (isPlain) return { name };
    const place = owner === this.root ? undefined : `${owner.identity}\0${this.#count(owner.uses, step, true)}`;
    // No counter is 0, so no other step has this name.
    const keyName = place === undefined ? name : `${step.name}@${hash('sha256', place).slice(0, 16)}#0`;
    if (scope !== owner && !scope.hasRequested) scope.identity = owner.nextIdentity(labelOf(step));
    scope.hasRequested = true;
    return { name, keyName };
  }

  #count(uses: Uses, step: StepName, decidesKey: boolean): number {
    const label = labelOf(step);
    const turns = uses.get(label) ?? [];
    const previous = turns.at(-1);
    if (turns.push(this.turn) === 1) uses.set(label, turns);
    const hasKey = decidesKey && (step.kind === 'step' || step.kind === 'call');
    if (hasKey && previous !== undefined && !this.#alwaysFollows(previous)) this.#onRace(label);
    return turns.length;
  }

  #alwaysFollows(earlier: number): boolean {
    return earlier <= this.#joinedAt || this.descends(this.turn, earlier);
  }

  /** Whether the turns are the same, or a chain of requests leads from the earlier to the later. */
  descends(later: number, earlier: number): boolean {
    let turn = later;
    while (turn > earlier) turn = this.#causes[turn] as number;
    return turn === earlier;
  }
}
