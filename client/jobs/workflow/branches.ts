/** The branches of a run: its function, and each function that it passes to `wf.all`, `wf.race` or `wf.cleanup`. */
import { invalid } from '../../options.ts';
import { NameScope, type StepNames } from './names.ts';
import { currentBranch, inBranch, type Branch } from './scope.ts';

export function newBranch(turn: number, fields?: Partial<Branch>): Branch {
  const parent = currentBranch();
  const depth = (parent?.depth ?? 0) + 1;
  return { parent, turn, depth, isCleanup: false, names: parent?.names, hasLost: false, hasEnded: false, ...fields };
}

export const isLoser = (branch: Branch | undefined): boolean =>
  branch !== undefined && !branch.isCleanup && (branch.hasLost || isLoser(branch.parent));

/** Where and when a request was made. */
interface Place {
  readonly branch?: Branch | undefined;
  readonly turn: number;
}

/** Whether the nearest branch that contains both has gone on to the request after it made the receive, or the branch that leads to it. */
export function follows(request: Place, receive: Place): boolean {
  let { branch: mine, turn: later } = request;
  let { branch: other, turn: earlier } = receive;
  while (mine !== other) {
    if (mine !== undefined && mine.depth >= (other?.depth ?? 0)) {
      if (mine.hasLost) return false;
      later = mine.turn;
      mine = mine.parent;
    } else if (other !== undefined) {
      if (other.hasLost) return false;
      earlier = other.turn;
      other = other.parent;
    }
  }
  return later > earlier;
}

/** Whether a branch has ended without waiting for what this one requests. */
export const isAbandoned = (branch: Branch | undefined): boolean =>
  branch !== undefined && (branch.hasEnded || (!branch.isCleanup && isAbandoned(branch.parent)));

/** The first branch that fails stops the others. In a race, so does the first that returns. */
export function fork(method: 'all' | 'race', functions: readonly (() => unknown)[], names: StepNames): Promise<never> {
  const given: unknown = functions;
  if (
    !Array.isArray(given) ||
    (given.length === 0 && method === 'race') ||
    given.some((fn) => typeof fn !== 'function')
  )
    throw invalid(`the argument of ${method}`, 'an array of functions, such as [() => wf.receive(channel)],', given);
  const outer = currentBranch()?.names;
  const call = outer?.call ?? { isPlain: false };
  const branches = functions.map(() =>
    newBranch(names.turn, method === 'all' ? { names: new NameScope(outer ?? names.root, names.turn, call) } : {}),
  );
  const results = branches.map(async (branch, i) => {
    let decides = true;
    try {
      const result = await inBranch(branch, functions[i] as () => unknown);
      decides = method === 'race';
      return result;
    } finally {
      branch.hasEnded = true;
      if (decides && !branch.hasLost) for (const each of branches) each.hasLost = each !== branch;
    }
  });
  const result = method === 'race' ? Promise.race(results) : Promise.all(results);
  // The function may await it later, or never.
  result.catch(() => {});
  return result as Promise<never>;
}
