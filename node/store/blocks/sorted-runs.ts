/** Sorts many strings in steps of bounded cost, so that the event loop is never held for long. */

/** Sorting so many takes about two milliseconds. */
const runLength = 4_096;
const overheadBytes = 32;

interface Run {
  texts: string[];
  at: number;
  /** The pieces that are not in memory yet. */
  readonly rest?: Iterator<string[], unknown>;
}

export class SortedRuns {
  /** The approximate memory of all that was added. */
  bytes = 0;
  #unsorted: string[] = [];
  #runs: Run[] = [];

  add(text: string): void {
    this.bytes += overheadBytes + text.length;
    if (this.#unsorted.push(text) >= runLength) this.#endRun();
  }

  /** Adds strings that are in order. Their pieces are read only as `take` needs them. */
  addRun(pieces: Iterator<string[], unknown>): void {
    this.#runs.push({ texts: [], at: 0, rest: pieces });
  }

  /** Removes the smallest strings and returns them in order: at most about `count`, and none only at the end. */
  take(count: number): string[] {
    this.#endRun();
    const share = Math.ceil(count / this.#runs.length);
    let bound: string | undefined;
    for (const run of this.#runs) {
      load(run, share);
      const last = run.texts[run.at + share - 1];
      if (last !== undefined && (bound === undefined || last < bound)) bound = last;
    }
    const taken: string[] = [];
    for (const run of this.#runs) {
      const { texts } = run;
      while (run.at < texts.length && (bound === undefined || (texts[run.at] as string) <= bound))
        taken.push(texts[run.at++] as string);
    }
    this.#runs = this.#runs.filter((run) => load(run, 1));
    return taken.sort();
  }

  #endRun(): void {
    if (this.#unsorted.length === 0) return;
    this.#runs.push({ texts: this.#unsorted.sort(), at: 0 });
    this.#unsorted = [];
  }
}

/** Reads until so many strings of the run are in memory. False if it has fewer. */
function load(run: Run, count: number): boolean {
  while (run.texts.length - run.at < count) {
    const piece = run.rest?.next();
    if (piece === undefined || piece.done === true) return false;
    [run.texts, run.at] = [run.texts.slice(run.at).concat(piece.value), 0];
  }
  return true;
}
