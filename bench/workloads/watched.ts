/** Puts that count as finished only when the writer's own watch has delivered them. */
import { rangesOf, type Session } from '../targets/session.ts';
import { MixWorkload } from './mix.ts';
import { stampOf } from './values.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

const kind = 'watched';
const deliveryTimeoutMs = 30_000;

export class WatchedWorkload implements Workload {
  readonly #puts: MixWorkload;
  readonly #writer: number;
  /** By the sequence number of the put. */
  readonly #undelivered = new Map<number, () => void>();
  #watching: Promise<Pick<Session, 'put' | 'get'>> | null = null;

  constructor(options: WorkloadOptions) {
    this.#puts = new MixWorkload({ readShare: 0, kind }, options);
    this.#writer = options.writer + 1;
  }

  prepare(session: Session): Promise<number> {
    return this.#puts.prepare(session);
  }

  async call(session: Session): Promise<number> {
    return this.#puts.call(await (this.#watching ??= this.#watch(session)));
  }

  evidence(): unknown {
    return this.#puts.evidence();
  }

  verify(session: Session, evidence: readonly unknown[]): Promise<string[]> {
    return this.#puts.verify(session, evidence);
  }

  async #watch(session: Session): Promise<Pick<Session, 'put' | 'get'>> {
    await rangesOf(session).watch(`${kind}:`, `${kind};`, (value) => {
      const { writer, sequence } = stampOf(value);
      if (writer === this.#writer) this.#undelivered.get(sequence)?.();
    });
    return { get: (key) => session.get(key), put: (key, value) => this.#put(session, key, value) };
  }

  async #put(session: Session, key: string, value: Buffer): Promise<void> {
    const { sequence } = stampOf(value);
    let timer: NodeJS.Timeout | undefined;
    const delivered = new Promise<void>((resolve, reject) => {
      this.#undelivered.set(sequence, resolve);
      timer = setTimeout(() => reject(new Error(`the watch did not deliver a put of ${key}`)), deliveryTimeoutMs);
    });
    try {
      await Promise.all([session.put(key, value), delivered]);
    } finally {
      clearTimeout(timer);
      this.#undelivered.delete(sequence);
    }
  }
}
