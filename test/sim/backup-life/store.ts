/** A bucket in virtual time. A request may fail before or after it takes effect, and may outlive its sender. */
import { TargetFault } from '../../../client/backup/fault.ts';
import type { Bucket, Request } from '../../../client/backup/s3/bucket.ts';
import { sleep, type Timing } from '../../../client/backup/timing.ts';
import type { World } from '../../../node/testing/world/world.ts';
import { MemoryDisk } from '../memory-folder.ts';

/** Clocks can be set back from here without passing the beginning of versions. */
export const startMs = 10 * 86_400_000;
const epochMs = Date.UTC(2025, 0, 1);

export class SimStore {
  readonly disk = new MemoryDisk();
  /** Reads without delays or faults. */
  readonly series = this.disk.folder('shop');
  readonly requests: { machine: string; method: string }[] = [];
  /** The names of the machines that cannot reach it, or `all`. */
  readonly downFor = new Set<string>();
  failureChance = 0;
  readonly #modifiedMs = new Map<string, number>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  get nowMs(): number {
    return Math.floor(epochMs + startMs + this.#world.nowMs);
  }

  bucketFor(machine: string, timing: Timing): Bucket {
    const world = this.#world;
    const exchange = async <T>(method: string, { signal, fence }: Request, effect: () => T): Promise<T> => {
      for (let attempt = 0; attempt < 2; attempt++) {
        await fence?.();
        signal.throwIfAborted();
        this.requests.push({ machine, method });
        const isDown = this.downFor.has('all') || this.downFor.has(machine);
        const fails = isDown || world.random.chance(this.failureChance);
        const ms = world.random.pick([2, 5, 20]);
        let result: T;
        if (!isDown && (!fails || world.random.chance(0.5))) world.after(ms, () => (result = effect()));
        await sleep(timing, 2 * ms + (fails ? 200 : 0), signal);
        signal.throwIfAborted();
        if (!fails) return result;
      }
      throw new TargetFault('output', 'the store is down');
    };
    return {
      url: 's3://acme',
      nowMs: () => this.nowMs,
      list: (prefix, signal, options) => exchange('LIST', { signal }, () => this.#list(prefix, options?.isRecursive)),
      send: (method, key, request) => exchange(method, request, () => this.#apply(method, key, request)),
    } as Bucket;
  }

  #list(prefix: string, isRecursive = false) {
    const found = new Map<string, object>();
    for (const [key, { length: bytes }] of this.disk.files) {
      if (!key.startsWith(prefix)) continue;
      const name = isRecursive ? key.slice(prefix.length) : key.slice(prefix.length).replace(/\/.*/, '/');
      found.set(name, { name, bytes, modifiedMs: this.#modifiedMs.get(key) });
    }
    return [...found.keys()].sort().map((name) => found.get(name));
  }

  /** It ignores conditions and ranges, as some stores do. */
  #apply(method: string, key: string, { body }: Request) {
    const { files } = this.disk;
    if (method === 'DELETE') files.delete(key);
    if (method === 'PUT') {
      files.set(key, Buffer.from(body));
      this.#modifiedMs.set(key, this.nowMs);
    }
    return { status: method === 'GET' && !files.has(key) ? 404 : 200, body: files.get(key) ?? Buffer.alloc(0) };
  }
}
