/**
 * Has transactions that contend meet at one coordinator (client/wire/placement/key-affinity.ts tells how).
 *
 * A transaction of ours that finds a key in the hands of another coordinator's has met it. When that has happened a few times
 * within a moment, a partition is found that leads all the contended keys of our transaction; the other coordinator is told,
 * so that both know the same, and each tells those clients that come to it although they had better go elsewhere.
 */
import { knobs } from '../../../client/wire/knobs.ts';
import { KeyAffinity } from '../../../client/wire/placement/key-affinity.ts';
import { Tag, type Lead, type Message } from '../../../client/wire/messages/messages.ts';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Topology } from '../../membership/topology.ts';

export interface AffinityOptions {
  readonly topology: Topology;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
}

/** Keys in one message. */
const keysMax = 64;

export class CoordinatorAffinity {
  readonly #options: AffinityOptions;
  readonly #leads = new KeyAffinity();
  /** How often each key was the place of a meeting since `#sinceMs`. */
  readonly #meetings = new Map<Key, number>();
  #sinceMs = 0;
  /**
   * `met`: transactions of other coordinators that ours found in their way; `led`: commits whose clients were told of another
   * node that they should go to.
   */
  readonly counters = { met: 0, led: 0 };

  constructor(options: AffinityOptions) {
    this.#options = options;
  }

  /** The holder, by its name, of a key that one of our own transactions needs; `keys`: all that ours touches. */
  met(key: Key, keys: readonly Key[], holder: string): void {
    const { topology, outbox, nowMs } = this.#options;
    const other = holder.split(':').slice(0, -2).join(':');
    if (other === topology.self) return;
    this.counters.met++;
    if (!this.#isUsual(key)) return;
    const now = nowMs();
    const bundle = [...new Set([key, ...keys])]
      .filter((each) => each === key || this.#leads.of(each, now) !== undefined)
      .slice(0, keysMax);
    const partition = Math.min(topology.partitionOf(key), this.#leads.least(bundle, now) ?? Number.POSITIVE_INFINITY);
    this.#leads.learn(bundle, partition, now);
    outbox.send(other, [Tag.lead, bundle, partition]);
  }

  /** This node coordinates for all from now on. */
  reset(): void {
    this.#leads.reset(this.#options.nowMs());
  }

  /** Another coordinator has met ours. */
  onLead([, keys, partition]: Lead): void {
    const { topology, nowMs } = this.#options;
    if (partition < topology.view.partitions) this.#leads.learn(keys, partition, nowMs());
  }

  /**
   * Returns the node that a client's commit should have gone to, having told the client; null if that is this one. The key
   * `contended` gets a leader first.
   */
  arrived(client: { send(message: Message): void }, keys: readonly Key[], contended?: Key): string | null {
    const { topology, outbox, nowMs } = this.#options;
    const now = nowMs();
    if (contended !== undefined) this.#leads.learn([contended], topology.partitionOf(contended), now);
    const partition = this.#leads.least(keys, now);
    if (partition === null) return null;
    const coordinators = topology.coordinatorsOf(partition);
    const leader = (outbox.distances?.leadersOf(coordinators) ?? coordinators).find((node) => outbox.isUp(node));
    if (leader === undefined || leader === topology.self) return null;
    this.counters.led++;
    client.send([Tag.lead, keys.filter((key) => this.#leads.of(key, now) !== undefined).slice(0, keysMax), partition]);
    return leader;
  }

  #isUsual(key: Key): boolean {
    const now = this.#options.nowMs();
    if (now - this.#sinceMs >= knobs.sharing.meetingsWindowMs) {
      this.#meetings.clear();
      this.#sinceMs = now;
    }
    const meetings = (this.#meetings.get(key) ?? 0) + 1;
    this.#meetings.set(key, meetings);
    return meetings >= knobs.sharing.meetingsMin || this.#leads.of(key, now) !== undefined;
  }
}
