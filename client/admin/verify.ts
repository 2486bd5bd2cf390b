/**
 * Verification: all replicas of all partitions, compared by what is in them.
 *
 * Every node reads all of its rows and tells digests of what is there, by ranges of hashes. Where replicas of a partition differ, the keys
 * of those ranges are compared, one by one. Under load they differ all the time, by what is being written; so they are looked
 * at twice, and a replica diverges in a key only if it is behind, or other, in the same way a moment later.
 *
 * A large partition is compared page by page instead, on all replicas at once (verify-pages.ts). So no request takes long, and only the
 * keys of small ranges are listed.
 *
 * While members change, it compares the replicas that there were when it began, for as long as they stay.
 */
import { decodeKey, type Key } from '../keys/keys.ts';
import { NodeCall } from './node-call.ts';
import { neededMembers } from './status.ts';
import { checkOptions, invalid, timeoutMsOf, type OperationOptions } from '../options.ts';
import { pause } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import { DtpError } from '../wire/errors.ts';
import { compareReplicas, type Fault, type Holding } from './verify-keys.ts';
import { comparePages, type Part } from './verify-pages.ts';
import type { LeafRange } from '../formats/blocks/leaf-ranges.ts';
import { digestAt } from '../formats/blocks/leaves.ts';
import { addNames, fieldsOf } from '../wire/messages/fields.ts';
import { nameIn } from '../wire/messages/repair/large-leaves.ts';
import { each } from '../wire/messages/flat.ts';
import { AuditFact, Tag, type Audited, type AuditedKeys, type Message, type StatusIs } from '../wire/messages/messages.ts';
import { isReserved } from '../wire/placement/reserved-keys.ts';
import { isTupleKey } from '../wire/placement/tuple-keys.ts';
import type { Key as EncodedKey } from '../wire/messages/transaction.ts';

/** What one replica lacks, and what it would take to mend it. */
export interface ReplicaFaults {
  /** Keys that others have and this one hasn't. */
  readonly missing: number;
  /** Keys of which others have a newer version, or know that they were deleted. */
  readonly older: number;
  /** Keys of which it has another value than others, of the same version. That must never happen, and no healing mends it. */
  readonly different: number;
  /** Of keys and values that it has to get from the others. */
  readonly bytes: number;
}

export interface NodeVerification extends ReplicaFaults {
  readonly id: string;
  readonly url: string;
  /** If not, `reason` says why, and its replicas were not compared, or not all of them. */
  readonly reachable: boolean;
  readonly reason?: string;
  /** Its partitions, and the keys in them; deleted ones that are remembered count. */
  readonly partitions: number;
  readonly keys: number;
  /** Rows that were not as they had been written, taken out when they were met; their keys are among the missing. */
  readonly damaged: number;
  /** Partitions for which it doesn't speak until it is healed. */
  readonly doubtful: number;
  /** Partitions whose digests were not those of their rows, so that healing would have passed them by. */
  readonly misdigested: number;
}

export interface PartitionDivergence {
  readonly partition: number;
  readonly replicas: Readonly<Record<string, ReplicaFaults>>;
  /** Nodes that don't speak for it until they are healed, and nodes whose digests of it were not those of their rows. */
  readonly doubtful: readonly string[];
  readonly misdigested: readonly string[];
  /** Some of the keys, with the version that each replica has; 0 for none. */
  readonly examples: readonly { readonly key: Key; readonly versions: Readonly<Record<string, number>> }[];
}

export interface Verification {
  /** All replicas of all partitions were compared, and each is as it should be. */
  readonly identical: boolean;
  readonly nodes: readonly NodeVerification[];
  /** Partitions in which replicas have diverged or are not fit to serve, in order. */
  readonly divergent: readonly PartitionDivergence[];
}

export interface VerifyOptions {
  /** Only these partitions; by default all. */
  readonly partitions?: readonly number[] | undefined;
  /** Is told how many replicas of partitions have been read so far, and of how many. */
  readonly onProgress?: ((read: number, of: number) => void) | undefined;
  /** A node that takes longer for one request counts as unreachable. Default: 60,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

const optionNames: Record<keyof VerifyOptions, true> = { partitions: true, onProgress: true, timeoutMs: true, signal: true };

/** Between the two looks: a write that is committed at one replica has come to all that are up long before. */
const secondLookMs = 1_000;
/** Below feature level 6, a node reads a whole partition for one request. */
const questionTimeoutMs = 60_000;
/** What is asked for in one question; a node answers with what it has done within a second. */
const auditedAtOnce = 64;
const examplesMax = 5;
const overloadPauseMs = 250;
/** A node and this client may hear of a view so far apart; and a new replica is out of sync for about so long. */
const viewLagMs = 2_000;
/** The second look is taken once so many faults wait for it, which bounds the memory. */
const unconfirmedFaultsMax = 50_000;
const largePartitionsAtOnce = 3;
const allRanges = new Uint8Array(32).fill(0xff);

interface Replica {
  readonly ranges: Uint8Array;
  readonly keys: number;
  readonly facts: number;
  readonly collected: number;
}

/** Keys in which the replicas may differ: those in these hash ranges, within the bounds. */
interface Suspect {
  readonly partition: number;
  readonly ranges: Uint8Array;
  readonly bounds: LeafRange;
}

/** The lasting faults of a partition. */
interface Findings {
  readonly replicas: Record<string, { missing: number; older: number; different: number; bytes: number }>;
  readonly examples: Map<EncodedKey, PartitionDivergence['examples'][number]>;
}

type AuditRow = [partition: number, keys: number, damaged: number, facts: number, collected: number, ranges: Uint8Array];
type KeyRow = [key: EncodedKey, version: number, checksum: number, tombstone: number, bytes: number];
type Holdings = Map<EncodedKey, Map<string, Holding>>;

type Tally = { -readonly [K in keyof Omit<NodeVerification, 'id' | 'url' | 'reason'>]: NodeVerification[K] } & { reason?: string };

export class Verifier {
  readonly #router: Router;
  readonly #options: VerifyOptions;
  readonly #partitions: readonly number[];
  readonly #replicas = new Map<number, Map<string, Replica>>();
  readonly #tallies = new Map<string, Tally>();
  readonly #findings = new Map<number, Findings>();
  /** Suspects with the faults of their first look. */
  #unconfirmed: { readonly suspect: Suspect; readonly faults: ReadonlySet<string> }[] = [];
  #unconfirmedFaults = 0;
  #read = 0;
  #toRead = 0;

  constructor(router: Router, options: VerifyOptions) {
    this.#router = router;
    checkOptions(options, optionNames, 'the options of verify');
    const { partitions: wanted = [], onProgress } = options;
    if (typeof wanted?.[Symbol.iterator] !== 'function' || ![...wanted].every(Number.isInteger))
      throw invalid('partitions', 'an array of partition numbers', wanted);
    if (onProgress !== undefined && typeof onProgress !== 'function') throw invalid('onProgress', 'a function', onProgress);
    this.#options = { ...options, timeoutMs: timeoutMsOf(options.timeoutMs, questionTimeoutMs) };
    const { partitions } = router.view;
    this.#partitions = [...new Set(options.partitions ?? Array.from({ length: partitions }, (_, partition) => partition))].filter(
      (partition) => partition >= 0 && partition < partitions,
    );
    for (const { id } of neededMembers(router))
      this.#tallies.set(id, {
        reachable: true, partitions: 0, keys: 0, damaged: 0, doubtful: 0, misdigested: 0, missing: 0, older: 0, different: 0, bytes: 0,
      });
  }

  async run(): Promise<Verification> {
    await Promise.all([...this.#tallies.keys()].map((id) => this.#audit(id)));
    const large = this.#partitions.filter((partition) => this.#having(partition, AuditFact.large).length > 0);
    for (const partition of this.#partitions) {
      const ranges = large.includes(partition) ? null : suspectRanges(this.#replicasOf(partition));
      if (ranges !== null) await this.#look({ partition, ranges, bounds: [null, null] });
    }
    const queue = large.values();
    await Promise.all(Array.from({ length: largePartitionsAtOnce }, async () => {
      for (const partition of queue) await this.#compareInPages(partition);
    }));
    await this.#lookAgain();
    const divergent = this.#partitions.flatMap((partition) => this.#divergenceOf(partition) ?? []);
    const nodes = this.#router.members.filter(({ id }) => this.#tallies.has(id))
      .map(({ id, url }): NodeVerification => ({ id, url, ...(this.#tallies.get(id) as Tally) }));
    const identical = divergent.length === 0 && nodes.every(({ reachable }) => reachable);
    return { identical, nodes, divergent };
  }

  /** Has one node read all of its partitions. */
  async #audit(id: string): Promise<void> {
    const todo = this.#partitions.filter((partition) => this.#router.groupOf(partition).includes(id));
    this.#toRead += todo.length;
    const putOff = await this.#auditEach(id, todo, true);
    if (putOff.length === 0) return;
    await pause(this.#router.environment, viewLagMs);
    await this.#auditEach(id, putOff, false);
  }

  /** Resolves to those that may just be moving to the node, if they can be put off. */
  async #auditEach(id: string, todo: number[], mayPutOff: boolean): Promise<number[]> {
    const tally = this.#tallies.get(id) as Tally;
    const putOff: number[] = [];
    const mayMove = (): boolean => mayPutOff && this.#router.epoch > 1;
    while (todo.length > 0 && tally.reachable) {
      const question = (request: number): Message => addNames([Tag.audit, request, todo.slice(0, auditedAtOnce)], { canPage: true });
      const answer = await this.#ask<Audited>(id, question, Tag.audited);
      if (answer === null) return [];
      const { audited } = fieldsOf(answer);
      if (audited.length === 0) {
        const partition = todo.shift() as number;
        if (!this.#router.groupOf(partition).includes(id)) this.#toRead--;
        else if (mayMove()) putOff.push(partition);
        else this.#giveUp(id, 'its view assigns it different partitions');
      }
      for (const [partition, keys, damaged, facts, collected, ranges] of each<AuditRow>(audited, 6)) {
        todo.shift();
        tally.damaged += damaged;
        if ((facts & ~AuditFact.large) === AuditFact.doubtful && mayMove()) {
          putOff.push(partition);
          continue;
        }
        tally.partitions++;
        tally.keys += keys;
        this.#note(id, partition, { ranges, keys, facts, collected });
        if ((facts & AuditFact.large) === 0) this.#options.onProgress?.(++this.#read, this.#toRead);
      }
    }
    return putOff;
  }

  /** Facts from earlier pages of the partition still count. */
  #note(id: string, partition: number, replica: Replica): void {
    const tally = this.#tallies.get(id) as Tally;
    const known = this.#replicasOf(partition).get(id)?.facts ?? 0;
    if ((replica.facts & ~known & AuditFact.doubtful) !== 0) tally.doubtful++;
    if ((replica.facts & ~known & AuditFact.misdigested) !== 0) tally.misdigested++;
    this.#replicasOf(partition).set(id, { ...replica, facts: replica.facts | known });
  }

  async #compareInPages(partition: number): Promise<void> {
    const unread = this.#having(partition, AuditFact.large).length;
    const count = (id: string, keys: number): void => void ((this.#tallies.get(id) as Tally).keys += keys);
    // A replica for which the partition is small has counted its keys already.
    for (const [id, { keys }] of this.#replicasOf(partition)) count(id, -keys);
    let after: EncodedKey | null = null;
    do {
      const start: EncodedKey | null = after;
      const pages = await Promise.all([...this.#replicasOf(partition).keys()].map((id) => this.#page(id, partition, start)));
      const { equalKeys, differing, next } = comparePages(start, pages.filter((parts) => parts !== null));
      for (const id of this.#replicasOf(partition).keys()) count(id, equalKeys);
      for (const bounds of differing) {
        for (const [key, holders] of await this.#look({ partition, ranges: allRanges, bounds }))
          if (!isReserved(key)) for (const id of holders.keys()) count(id, 1);
      }
      after = next;
    } while (after !== null);
    for (let i = 0; i < unread; i++) this.#options.onProgress?.(++this.#read, this.#toRead);
  }

  /** Null if the node does not answer, or is no replica any more. */
  async #page(id: string, partition: number, pageAfter: EncodedKey | null): Promise<Part[] | null> {
    const answer = await this.#ask<Audited>(id, (request) => addNames([Tag.audit, request, [partition]], { pageAfter }), Tag.audited);
    if (answer === null) return null;
    const [[row], parts] = [each<AuditRow>(fieldsOf(answer).audited, 6), nameIn(answer, 'parts')];
    if (row === undefined || parts === undefined) {
      await pause(this.#router.environment, viewLagMs);
      if (this.#replicasOf(partition).has(id)) this.#giveUp(id, 'its view assigns it different partitions');
      return null;
    }
    const [, keys, damaged, facts, collected, ranges] = row;
    (this.#tallies.get(id) as Tally).damaged += damaged;
    this.#note(id, partition, { ranges, keys, facts, collected });
    return Array.from(each<[EncodedKey | null, number]>(parts, 2), ([end, count], i) => (
      { end, keys: count, digest: digestAt(ranges, i).toString('latin1') }
    ));
  }

  /** How each replica holds each key of the suspect. */
  async #holdings({ partition, ranges, bounds: [start, until] }: Suspect): Promise<Holdings> {
    const held: Holdings = new Map();
    await Promise.all([...this.#replicasOf(partition).keys()].map(async (id) => {
      let after = start;
      for (let more = true; more; ) {
        const behind: EncodedKey | null = after;
        const question = (request: number): Message => addNames([Tag.auditKeys, request, partition, ranges, behind], { until });
        const answer = await this.#ask<AuditedKeys>(id, question, Tag.auditedKeys);
        if (answer === null) return;
        const { rows, more: isMore } = fieldsOf(answer);
        for (const [key, version, checksum, tombstone, bytes] of each<KeyRow>(rows, 5)) {
          let holders = held.get(key);
          if (holders === undefined) held.set(key, (holders = new Map()));
          holders.set(id, { version, checksum, isTombstone: tombstone === 1, bytes: key.length + bytes });
          after = key;
        }
        more = isMore && rows.length > 0;
      }
    }));
    return held;
  }

  /** The first look. */
  async #look(suspect: Suspect): Promise<Holdings> {
    const held = await this.#holdings(suspect);
    const faults = new Set(compareReplicas(held, this.#collectedOf(suspect.partition)).map((fault) => nameOf(fault, held)));
    if (faults.size > 0) this.#unconfirmed.push({ suspect, faults });
    if ((this.#unconfirmedFaults += faults.size) >= unconfirmedFaultsMax) await this.#lookAgain();
    return held;
  }

  /** Counts the faults of both looks, where the replica has the same version of the key in both. */
  async #lookAgain(): Promise<void> {
    const unconfirmed = this.#unconfirmed;
    [this.#unconfirmed, this.#unconfirmedFaults] = [[], 0];
    if (unconfirmed.length > 0) await pause(this.#router.environment, secondLookMs);
    for (const { suspect, faults } of unconfirmed) {
      const held = await this.#holdings(suspect);
      for (const fault of compareReplicas(held, this.#collectedOf(suspect.partition)))
        if (faults.has(nameOf(fault, held))) this.#count(suspect.partition, fault, held);
    }
  }

  #count(partition: number, { key, node, what, bytes }: Fault, held: Holdings): void {
    const findings: Findings = this.#findings.get(partition) ?? { replicas: {}, examples: new Map() };
    const { replicas, examples } = findings;
    this.#findings.set(partition, findings);
    for (const counts of [(replicas[node] ??= { missing: 0, older: 0, different: 0, bytes: 0 }), this.#tallies.get(node) as Tally]) {
      counts[what]++;
      counts.bytes += bytes;
    }
    if (examples.size >= examplesMax || examples.has(key)) return;
    const versions = Object.fromEntries([...this.#replicasOf(partition).keys()].map((id) => [id, held.get(key)?.get(id)?.version ?? 0]));
    examples.set(key, { key: readable(key), versions });
  }

  #divergenceOf(partition: number): PartitionDivergence | null {
    const findings = this.#findings.get(partition);
    const [doubtful, misdigested] = [this.#having(partition, AuditFact.doubtful), this.#having(partition, AuditFact.misdigested)];
    if (findings === undefined && doubtful.length + misdigested.length === 0) return null;
    return { partition, replicas: findings?.replicas ?? {}, doubtful, misdigested, examples: [...findings?.examples.values() ?? []] };
  }

  #having(partition: number, fact: number): string[] {
    return [...this.#replicasOf(partition)].filter(([, { facts }]) => (facts & fact) !== 0).map(([id]) => id);
  }

  #replicasOf(partition: number): Map<string, Replica> {
    let replicas = this.#replicas.get(partition);
    if (replicas === undefined) this.#replicas.set(partition, (replicas = new Map()));
    for (const id of replicas.keys()) if (!this.#router.groupOf(partition).includes(id)) replicas.delete(id);
    return replicas;
  }

  #collectedOf(partition: number): Map<string, number> {
    return new Map([...this.#replicasOf(partition)].map(([id, { collected }]) => [id, collected]));
  }

  /** Null if the node doesn't answer: it counts as unreachable from then on. */
  async #ask<A extends Audited | AuditedKeys>(id: string, message: (request: number) => Message, tag: A[0]): Promise<A | null> {
    const options: OperationOptions = { timeoutMs: this.#options.timeoutMs, signal: this.#options.signal };
    for (;;) {
      try {
        return await new NodeCall<A>(this.#router, options, id, message, tag, null).begin();
      } catch (error) {
        if (!(error instanceof DtpError) || ['cancelled', 'closed', 'not-allowed', 'login-failed'].includes(error.code)) throw error;
        if (error.code !== 'overloaded') {
          this.#giveUp(id, error.message);
          return null;
        }
        await pause(this.#router.environment, overloadPauseMs);
      }
    }
  }

  #giveUp(id: string, reason: string): void {
    Object.assign(this.#tallies.get(id) as Tally, { reachable: false, reason });
    for (const replicas of this.#replicas.values()) replicas.delete(id);
  }
}

function nameOf({ key, node, what }: Fault, held: Holdings): string {
  return `${node} ${what} ${held.get(key)?.get(node)?.version ?? 0} ${key}`;
}

/** A bit for each range in which not all replicas are equal; null if there is none. */
function suspectRanges(replicas: ReadonlyMap<string, Replica>): Uint8Array | null {
  const [first, ...others] = [...replicas.values()].map(({ ranges }) => ranges);
  if (first === undefined) return null;
  const count = first.length / 16;
  const bits = new Uint8Array(Math.ceil(count / 8));
  for (let range = 0; range < count; range++) {
    const isEqual = others.every((other) => other.length === first.length && equal(first, other, range * 16));
    if (!isEqual) bits[range >> 3] = (bits[range >> 3] as number) | (1 << (range & 7));
  }
  return bits.some((byte) => byte !== 0) ? bits : null;
}

function equal(a: Uint8Array, b: Uint8Array, from: number): boolean {
  for (let i = from; i < from + 16; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Has all nodes that answer compare themselves with each other now. */
export async function heal(router: Router, options: OperationOptions | undefined): Promise<void> {
  const answers = await Promise.allSettled(
    router.members.map(({ id }) =>
      new NodeCall<StatusIs>(router, options, id, (request) => [Tag.heal, request], Tag.statusIs, null).begin(),
    ),
  );
  const silent = answers.filter((answer) => answer.status === 'rejected');
  if (silent.length === answers.length) throw silent[0]?.reason;
}

function readable(key: EncodedKey): Key {
  if (isReserved(key)) return `the cluster’s own ${key.slice(1)}`;
  return isTupleKey(key) ? decodeKey(key) : `the malformed key ${Buffer.from(key, 'latin1').toString('hex')} (hex)`;
}
