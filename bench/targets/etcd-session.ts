/**
 * An etcd client that minimizes etcd's work: calls go to the leader, and a failed transaction returns the current
 * values.
 */
import { GrpcConnection } from './grpc.ts';
import { bytesField, integerField, readFields } from './protobuf.ts';
import { entryBatches, inParallel, type Entries, type Ranges, type Session } from './session.ts';

/** etcd's default limit of operations per transaction. */
const operationsMax = 128;
const fillsAtOnce = 16;
const leaderCheckIntervalMs = 200;

/** Method paths and field numbers of the etcd v3 API. */
const range = { path: '/etcdserverpb.KV/Range', key: 1, end: 2, serializable: 7, entries: 2 } as const;
const put = { path: '/etcdserverpb.KV/Put', key: 1, value: 2 } as const;
const txn = { path: '/etcdserverpb.KV/Txn', compare: 1, success: 2, failure: 3, succeeded: 2, responses: 3 } as const;
const status = { path: '/etcdserverpb.Maintenance/Status', header: 1, member: 2, leader: 4 } as const;
const watch = { path: '/etcdserverpb.Watch/Watch', create: 1, created: 3, events: 11, entry: 2 } as const;
const operation = { range: 1, put: 2 } as const;
const entry = { revision: 3, value: 5 } as const;
const compare = { target: 2, key: 3, revision: 6 } as const;
const byRevision = integerField(compare.target, [2]);
const serializable = integerField(range.serializable, [1]);

const readField = (message: Buffer | undefined, field: number): Buffer | undefined => readFields(message, field)[0];
const putFields = (key: string, value: Buffer): Buffer[] => [
  bytesField(put.key, Buffer.from(key)),
  bytesField(put.value, value),
];
const bounds = (from: string, to: string): Buffer[] => [
  bytesField(range.key, Buffer.from(from)),
  bytesField(range.end, Buffer.from(to)),
];
const putOnSuccess = (key: string, value: Buffer): Buffer =>
  bytesField(txn.success, bytesField(operation.put, ...putFields(key, value)));

function unchanged(key: string, found: Buffer | undefined): Buffer {
  const revision = integerField(compare.revision, readField(found, entry.revision) ?? [0]);
  return bytesField(txn.compare, byRevision, bytesField(compare.key, Buffer.from(key)), revision);
}

export class EtcdSession implements Session {
  readonly counters = null;
  readonly ranges: Ranges = this;
  readonly #urls: readonly string[];
  readonly #timeoutMs: number | undefined;
  readonly #connections = new Map<string, GrpcConnection>();
  /** Calls go to the leader, because any other member would forward them to it. */
  #leader: string;
  #checkedAtMs = Number.NEGATIVE_INFINITY;

  constructor(urls: readonly string[], timeoutMs?: number) {
    this.#timeoutMs = timeoutMs;
    this.#urls = urls;
    this.#leader = urls[0] as string;
  }

  async get(key: string): Promise<Buffer | null> {
    const answer = await this.#call(range.path, [bytesField(range.key, Buffer.from(key))]);
    return readField(readField(answer, range.entries), entry.value) ?? null;
  }

  async put(key: string, value: Buffer): Promise<void> {
    await this.#call(put.path, putFields(key, value));
  }

  async update(
    keys: readonly string[],
    change: (values: readonly (Buffer | null)[]) => readonly Buffer[],
  ): Promise<number> {
    // These reads need no quorum, because the commit compares their revisions.
    const reads = keys.map((key) => bytesField(operation.range, bytesField(range.key, Buffer.from(key)), serializable));
    let answer = await this.#call(
      txn.path,
      reads.map((read) => bytesField(txn.success, read)),
    );
    for (let attempts = 1; ; attempts++) {
      const found = readFields(answer, txn.responses).map((response) =>
        readField(readField(response, operation.range), range.entries),
      );
      const changed = change(found.map((each) => readField(each, entry.value) ?? null));
      answer = await this.#call(txn.path, [
        ...keys.map((key, i) => unchanged(key, found[i])),
        ...keys.map((key, i) => putOnSuccess(key, changed[i] as Buffer)),
        ...reads.map((read) => bytesField(txn.failure, read)),
      ]);
      if (readField(answer, txn.succeeded) !== undefined) return attempts;
    }
  }

  /** Returns the values of a key range with a linearizable read. */
  async range(from: string, to: string): Promise<Buffer[]> {
    const answer = await this.#call(range.path, bounds(from, to));
    return readFields(answer, range.entries).map((found) => readField(found, entry.value) as Buffer);
  }

  /**
   * Resolves once the watch is established on the leader, which learns of commits first. The watch ends with the
   * session.
   */
  async watch(from: string, to: string, onValue: (value: Buffer) => void): Promise<void> {
    await Promise.all(this.#urls.map((url) => this.#checkLeader(url)));
    return new Promise((resolve, reject) => {
      this.#connection(this.#leader)
        .call(watch.path, [bytesField(watch.create, ...bounds(from, to))], (answer) => {
          const events = readFields(answer, watch.events);
          if (events.length === 0 && readField(answer, watch.created) !== undefined) resolve();
          for (const event of events) onValue(readField(readField(event, watch.entry), entry.value) as Buffer);
        })
        .catch(reject);
    });
  }

  fill(entries: Entries): Promise<void> {
    return inParallel(entryBatches(entries, operationsMax), fillsAtOnce, async (batch) => {
      await this.#call(
        txn.path,
        batch.map(([key, value]) => putOnSuccess(key, value)),
      );
    });
  }

  async close(): Promise<void> {
    for (const connection of this.#connections.values()) connection.close();
  }

  #call(path: string, fields: readonly Buffer[]): Promise<Buffer> {
    if (performance.now() - this.#checkedAtMs > leaderCheckIntervalMs) {
      this.#checkedAtMs = performance.now();
      for (const url of this.#urls) void this.#checkLeader(url);
    }
    if (this.#connections.get(this.#leader)?.isClosed === true) {
      this.#leader = this.#urls[(this.#urls.indexOf(this.#leader) + 1) % this.#urls.length] as string;
    }
    return this.#connection(this.#leader).call(path, fields);
  }

  async #checkLeader(url: string): Promise<void> {
    // An unreachable member is treated as not being the leader.
    const answer = await this.#connection(url)
      .call(status.path, [])
      .catch(() => undefined);
    const member = readField(readField(answer, status.header), status.member);
    if (member !== undefined && readField(answer, status.leader)?.equals(member) === true) this.#leader = url;
  }

  #connection(url: string): GrpcConnection {
    let connection = this.#connections.get(url);
    if (connection === undefined || connection.isClosed)
      this.#connections.set(url, (connection = new GrpcConnection(url, this.#timeoutMs)));
    return connection;
  }
}
