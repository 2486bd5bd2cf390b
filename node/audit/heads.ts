/**
 * Sends this node's chain heads to the others, and records theirs.
 *
 * A head covers every entry before it, so whoever rewrites one node's log would also have to rewrite the others' records.
 * Only durable entries are announced: a crash must not make a node contradict its own head.
 */
import { fingerprintDigits, type ChainHead, type ChainName } from '../../client/formats/audit/format.ts';
import { levelOfAuditLog, type ChainHeads } from '../../client/wire/messages/audit-log-messages.ts';
import { each } from '../../client/wire/messages/flat.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Levels } from '../membership/levels.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Chain } from './chain.ts';
import { TokenBucket } from '../runtime/token-bucket.ts';

export interface HeadsOptions {
  readonly topology: Pick<Topology, 'self' | 'active'>;
  readonly levels: Pick<Levels, 'current'>;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly disk: string;
  readonly own: readonly Chain[];
  /** Where the others' heads are recorded. */
  readonly records: Chain;
}

interface Sender {
  /** Bounds how fast a node can displace its earlier heads. */
  readonly bucket: TokenBucket;
  /** The newest heads that are not recorded yet. */
  pending: ChainHeads | null;
  readonly recorded: Map<ChainName, ChainHead & { readonly file: number }>;
}

type HeadRow = [chain: ChainName, id: string, number: number, hash: string, before: string];

const burst = 60;
const recordIntervalMs = 60_000;
/** An idle node repeats its heads, because the others' records of them are rotated too. */
const repeatIntervalMs = 3_600_000;

export class Heads {
  readonly #options: HeadsOptions;
  /** For each connected node, the number of entries that it was told of. */
  readonly #announced = new Map<string, number>();
  readonly #senders = new Map<string, Sender>();
  #repeatAtMs = 0;

  constructor(options: HeadsOptions) {
    this.#options = options;
  }

  /** Whether any other node has sent its heads. */
  get hasSenders(): boolean {
    return this.#senders.size > 0;
  }

  tick(): void {
    this.announce();
    for (const [node, sender] of this.#senders) this.#record(node, sender, 1);
  }

  announce(): void {
    const { topology, levels, outbox, nowMs, disk, own } = this.#options;
    const entries = own.reduce((sum, { durable }) => sum + durable.number, 0);
    if (entries === 0 || levels.current < levelOfAuditLog) return;
    if (nowMs() >= this.#repeatAtMs) {
      this.#repeatAtMs = nowMs() + repeatIntervalMs;
      this.#announced.clear();
    }
    for (const node of topology.active) {
      if (node === topology.self || this.#announced.get(node) === entries || !outbox.isUp(node)) continue;
      const heads = own.flatMap(({ name, id, durable, fingerprints }): HeadRow | [] =>
        id === '' ? [] : [name, id, durable.number, durable.hash, fingerprints.slice(0, -fingerprintDigits)],
      );
      if (outbox.send(node, [Tag.chainHeads, disk, heads])) this.#announced.set(node, entries);
    }
  }

  onHeads(from: string, message: ChainHeads): void {
    const sender = this.#senders.get(from) ?? {
      bucket: new TokenBucket(burst, 1 / recordIntervalMs, this.#options.nowMs()),
      pending: null,
      recorded: new Map(),
    };
    this.#senders.set(from, sender);
    sender.pending = message;
    this.#record(from, sender, 1);
  }

  /** The node may come back with another log, so its last heads must not wait. */
  peerDown(node: string): void {
    this.#announced.delete(node);
    const sender = this.#senders.get(node);
    if (sender !== undefined) this.#record(node, sender, -2 * burst);
  }

  recordPending(): void {
    for (const [node, sender] of this.#senders) this.#record(node, sender, -burst);
  }

  #record(node: string, sender: Sender, tokensMin: number): void {
    const { records, nowMs } = this.#options;
    if (sender.pending === null || records.isBacklogged || sender.bucket.tokensAt(nowMs()) < tokensMin) return;
    const [, disk, rows] = sender.pending;
    sender.pending = null;
    sender.bucket.take(1);
    for (const [chain, id, number, hash, fingerprints] of each<HeadRow>(rows, 5)) {
      const known = sender.recorded.get(chain);
      if (known?.hash === hash && known.disk === disk && known.file === records.file) continue;
      const unseen = known?.id === id ? Math.max(0, number - 1 - known.number) : Infinity;
      const before = fingerprints.slice(Math.max(0, fingerprints.length - fingerprintDigits * unseen));
      const head = { node, chain, id, disk, number, hash, before };
      records.append({ action: 'record-head', outcome: 'done', details: head });
      sender.recorded.set(chain, { ...head, file: records.file });
    }
  }
}
