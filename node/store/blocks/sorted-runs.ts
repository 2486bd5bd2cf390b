/** Sorts many strings in steps of bounded cost, so that the event loop is never held for long. */

/** Sorting so many takes about two milliseconds. */
const runLength = 4_096;
const overheadBytes = 32;

class Run {
  /** The smallest string that is left. */
  head: string | undefined;
  /** Its place in the tournament. */
  leaf = 0;
  readonly #pieces: Iterator<string[], unknown>;
  #texts: string[] = [];
  #at = 0;

  constructor(pieces: Iterator<string[], unknown>) {
    this.#pieces = pieces;
    this.advance();
  }

  advance(): void {
    while (this.#at === this.#texts.length) {
      const piece = this.#pieces.next();
      if (piece.done === true) return void (this.head = undefined);
      [this.#texts, this.#at] = [piece.value, 0];
    }
    this.head = this.#texts[this.#at++];
  }
}

export class SortedRuns {
  /** The approximate memory of all that was added. */
  bytes = 0;
  #unsorted: string[] = [];
  readonly #runs: Run[] = [];
  /** A binary tree with its root at 1 and the runs as leaves. Each node is the child with the smaller head. */
  #tournament: Run[] | null = null;

  add(text: string): void {
    this.bytes += overheadBytes + text.length;
    if (this.#unsorted.push(text) >= runLength) this.#endRun();
  }

  /** Adds strings that are in order. Their pieces are read one at a time. */
  addRun(pieces: Iterator<string[], unknown>): void {
    this.#runs.push(new Run(pieces));
    this.#tournament = null;
  }

  /** Removes the smallest strings and returns them in order: `count` of them, and fewer only at the end. */
  take(count: number): string[] {
    this.#endRun();
    const tree = (this.#tournament ??= tournamentOf(this.#runs));
    const taken: string[] = [];
    for (let run = tree[1]; run?.head !== undefined && taken.length < count; run = tree[1]) {
      taken.push(run.head);
      run.advance();
      for (let node = run.leaf >> 1; node > 0; node >>= 1) play(tree, node);
    }
    return taken;
  }

  #endRun(): void {
    if (this.#unsorted.length === 0) return;
    this.addRun([this.#unsorted.sort()].values());
    this.#unsorted = [];
  }
}

function tournamentOf(runs: readonly Run[]): Run[] {
  const tree = [...runs, ...runs];
  for (const [i, run] of runs.entries()) run.leaf = runs.length + i;
  for (let node = runs.length - 1; node > 0; node--) play(tree, node);
  return tree;
}

function play(tree: Run[], node: number): void {
  const left = tree[2 * node] as Run;
  const right = tree[2 * node + 1] as Run;
  tree[node] = left.head === undefined || (right.head !== undefined && right.head < left.head) ? right : left;
}
