/** Sorts many strings in steps of bounded cost, so that the event loop is never held for long. */

/** Sorting so many takes about two milliseconds. */
const runLength = 4_096;
const overheadBytes = 32;

export class SortedRuns {
  /** The approximate memory of all that was added. */
  bytes = 0;
  #unsorted: string[] = [];
  #runs: { readonly texts: string[]; at: number }[] = [];

  add(text: string): void {
    this.bytes += overheadBytes + text.length;
    if (this.#unsorted.push(text) >= runLength) this.#endRun();
  }

  /** Removes the smallest strings and returns them in order: at most about `count`, and none only at the end. */
  take(count: number): string[] {
    this.#endRun();
    const share = Math.ceil(count / this.#runs.length);
    let bound: string | undefined;
    for (const { texts, at } of this.#runs) {
      const last = texts[at + share - 1];
      if (last !== undefined && (bound === undefined || last < bound)) bound = last;
    }
    const taken: string[] = [];
    for (const run of this.#runs) {
      const { texts } = run;
      while (run.at < texts.length && (bound === undefined || (texts[run.at] as string) <= bound))
        taken.push(texts[run.at++] as string);
    }
    this.#runs = this.#runs.filter(({ texts, at }) => at < texts.length);
    return taken.sort();
  }

  #endRun(): void {
    if (this.#unsorted.length === 0) return;
    this.#runs.push({ texts: this.#unsorted.sort(), at: 0 });
    this.#unsorted = [];
  }
}
