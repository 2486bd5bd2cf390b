/** Queues the keys whose pages other threads are to load. Readers take turns, so that a get does not wait for a list. */

export interface KeyLoader {
  readonly jobsMax: number;
  nowMs(): number;
  /** Looks the keys up in another thread, and reports about how many disk reads that took. */
  load(keys: readonly Buffer[], done: (diskReads: number) => void): void;
}

interface Request {
  readonly keys: readonly Buffer[];
  readonly done: (diskReads: number) => void;
  started: number;
  loaded: number;
  diskReads: number;
}

/** A new reader waits for one job. But each job also takes a turn of the event loop, which may be long. */
const keysPerJob = 16;

export class PageLoader {
  diskReads = 0;
  waitingCount = 0;
  readonly #source: KeyLoader;
  readonly #onLoaded: (keys: readonly Buffer[], diskReads: number) => void;
  #queue: Request[] = [];
  #jobs = 0;
  #busyMs = 0;
  #busySinceMs = 0;

  constructor(source: KeyLoader, onLoaded: (keys: readonly Buffer[], diskReads: number) => void) {
    this.#source = source;
    this.#onLoaded = onLoaded;
  }

  /** The total time for which at least one reader has waited. */
  get busyMs(): number {
    return this.#busyMs + (this.waitingCount > 0 ? this.#source.nowMs() - this.#busySinceMs : 0);
  }

  load(keys: readonly Buffer[], done: (diskReads: number) => void): void {
    if (this.waitingCount++ === 0) this.#busySinceMs = this.#source.nowMs();
    this.#queue.push({ keys, done, started: 0, loaded: 0, diskReads: 0 });
    this.#startJobs();
  }

  stop(): void {
    this.#queue = [];
  }

  #startJobs(): void {
    while (this.#jobs < this.#source.jobsMax && this.#queue.length > 0) {
      const [keys, requests]: [Buffer[], Request[]] = [[], []];
      while (keys.length < keysPerJob && this.#queue.length > 0) {
        const request = this.#queue.shift() as Request;
        keys.push(request.keys[request.started++] as Buffer);
        requests.push(request);
        if (request.started < request.keys.length) this.#queue.push(request);
      }
      this.#jobs++;
      this.#source.load(keys, (diskReads) => this.#ended(keys, requests, diskReads));
    }
  }

  #ended(keys: readonly Buffer[], requests: readonly Request[], diskReads: number): void {
    this.#jobs--;
    this.diskReads += diskReads;
    this.#onLoaded(keys, diskReads);
    this.#startJobs();
    for (const request of requests) {
      request.diskReads += diskReads / keys.length;
      if (++request.loaded < request.keys.length) continue;
      if (--this.waitingCount === 0) this.#busyMs += this.#source.nowMs() - this.#busySinceMs;
      request.done(request.diskReads);
    }
  }
}
