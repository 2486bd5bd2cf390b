/**
 * What clients read, outside of transactions and in them.
 *
 * A read in a transaction is answered from this replica alone: the commit will tell if that was old. But where this node was away it mostly
 * would be, and transactions would run in vain. There a majority is asked first, until healing has been through: what it has
 * that is newer is taken
 * over, so the keys that are asked for most are healed first.
 */
import type { ErrorCode } from '../../../client/wire/errors.ts';
import { hasExpiry } from '../../../client/wire/values/expiry.ts';
import { limits } from '../../../client/wire/limits.ts';
import { addNames, namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag, type Get, type Read } from '../../../client/wire/messages/messages.ts';
import { levelOfLookups } from '../../../client/wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { objectionToEpoch } from '../../membership/client-view.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import type { Client as Session } from '../client.ts';
import type { BlockedView } from '../recovery/blocked.ts';
import { firstThatFit } from './answer-values.ts';
import { duesOf, type Expirer } from './expirer.ts';
import { damageOfOnlyNode } from './lone-damage.ts';
import type { ReadEntry, ReadFailure, Reads } from './quorum-reads.ts';
import type { Confirmer } from './read-rounds.ts';
import { byKey, waiting } from '../../store/reading/cold-reads.ts';

export interface ClientReadsOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'entry' | 'syncState' | 'versions' | 'cold' | 'head' | 'format'>;
  readonly reads: Pick<Reads, 'get' | 'getAlone' | 'pendingCount' | 'waitsForHolds'>;
  readonly blocked: Pick<BlockedView, 'inTheWayOf' | 'isHeld'>;
  readonly confirmations: Confirmer;
  readonly expiry?: Expirer;
  readonly nowMs: () => number;
  /** May other replicas have newer versions because this node was away? */
  readonly isBehind: (partition: number) => boolean;
  /** A majority was asked because of that, and had something newer, or not. */
  readonly askedMajority: (wasBehind: boolean) => void;
}

type Client = Pick<Session, 'send' | 'reads'>;

/** As clients are told. */
const failures = {
  timeout: ['deadline-exceeded', 'no majority of replicas answered in time'],
  wrongView: ['wrong-view', 'a replica has a newer view'],
  unavailable: ['unavailable', 'too few replicas are connected and in sync to form a majority: dtp status shows which'],
} as const satisfies Record<ReadFailure, readonly [ErrorCode, string]>;

export class ClientReads {
  readonly #options: ClientReadsOptions;

  constructor(options: ClientReadsOptions) {
    this.#options = options;
  }

  /** Linearizable. */
  onGet(client: Client, [, request, deadlineMs, epoch, keys]: Get): void {
    const { topology } = this.#options;
    if (this.#isFull) return client.send([Tag.failed, request, 'overloaded', 'too many reads are in progress on this node']);
    const objection = objectionToEpoch(topology, epoch);
    if (objection !== null) return client.send([Tag.failed, request, ...objection]);
    this.#get(client, request, keys, this.#deadlineAtMs(deadlineMs), true);
  }

  #get(client: Client, request: number, keys: readonly Key[], deadlineAtMs: number, deletesDue: boolean, isRepeated = false): void {
    const { reads, blocked } = this.#options;
    if (reads.waitsForHolds(keys, () => this.#get(client, request, keys, deadlineAtMs, deletesDue, isRepeated))) return;
    const own = reads.getAlone(keys);
    if (own !== null && !own.some(runsOut)) return client.send([Tag.values, request, firstThatFit(own)]);
    const isBlocked = blocked.inTheWayOf(keys) !== null;
    if (isBlocked) client.reads?.releaseCapacity(request);
    reads.get(
      keys,
      // The client must learn the cause before its own deadline. It then asks again.
      isBlocked && blocked.isHeld(keys) ? (this.#options.nowMs() + deadlineAtMs) / 2 : deadlineAtMs,
      (found) => {
        const entries = isRepeated ? this.#notOlderThanOwn(keys, found) : found;
        if (deletesDue && this.#deletesFirst(client, request, keys, entries, deadlineAtMs)) return;
        client.send([Tag.values, request, firstThatFit(entries)]);
      },
      (why) => {
        const [code, words] = failures[why];
        client.send([Tag.failed, request, code, (why === 'timeout' ? blocked.inTheWayOf(keys) : damageOfOnlyNode(this.#options)) ?? words]);
      },
    );
  }

  /** A read in a transaction is repeated here after an expiry. With a version that is replaced already, its commit would fail. */
  #notOlderThanOwn(keys: readonly Key[], found: readonly ReadEntry[]): ReadEntry[] {
    const { store } = this.#options;
    return found.map((entry, i) => {
      const own = store.cold.read(() => store.entry(keys[i] as Key), null);
      return own !== waiting && own !== undefined && own.version > entry.version ? own : entry;
    });
  }

  #deletesFirst(client: Client, request: number, keys: readonly Key[], entries: readonly ReadEntry[], deadlineAtMs: number): boolean {
    return entries.some(runsOut) && this.#options.expiry?.deletes(
      duesOf(keys, entries), deadlineAtMs, (deletesDue) => this.#get(client, request, keys, deadlineAtMs, deletesDue, true),
      (code, why) => client.send([Tag.failed, request, code, why]),
    ) === true;
  }

  /** The latest that this node knows. */
  onRead(client: Client, message: Read): void {
    const [, request, deadlineMs, epoch, keys] = message;
    const { topology, store, reads, isBehind } = this.#options;
    const isHere = objectionToEpoch(topology, epoch) === null && keys.every((key) => this.#hasArrived(topology.partitionOf(key)));
    // Clients of the first release look for keys on the ring, and others may have their view from a node that was new.
    if (!isHere) return this.onGet(client, [Tag.get, request, deadlineMs, epoch, keys]);
    if (this.#isFull || !keys.some((key) => isBehind(topology.partitionOf(key)))) return this.#answerLocally(client, message);
    if (store.cold.waitsForHeads(keys, () => this.onRead(client, message))) return;
    const before = keys.map((key) => store.head(key)?.version ?? 0);
    const caughtUp = (entries: readonly ReadEntry[]): void => {
      this.#options.askedMajority(entries.some(({ value, version }, i) => value !== null && version > (before[i] as Version)));
      this.#answerLocally(client, message);
    };
    reads.get(keys, this.#deadlineAtMs(deadlineMs), caughtUp, () => this.#answerLocally(client, message));
  }

  #hasArrived(partition: number): boolean {
    const { topology, store: { syncState } } = this.#options;
    return topology.isMine(partition) && (syncState.isInSync(partition) || !syncState.isArriving(partition));
  }

  #answerLocally(client: Client, message: Read): void {
    const [, request, deadlineMs, , keys] = message;
    const { topology, store } = this.#options;
    const values = store.cold.read(() => firstThatFit(entriesOf(keys, this.#options)), () => this.onRead(client, message), byKey);
    if (values === waiting) return;
    const isInSync = keys.map(topology.partitionOf).every((partition) => topology.isMine(partition) && store.syncState.isInSync(partition));
    if (isInSync && values.some((field) => typeof field !== 'number' && hasExpiry(field))) {
      const entries = keys.map((_, i) => ({ version: (values[2 * i] ?? 0) as Version, value: (values[2 * i + 1] ?? null) as Value }));
      if (this.#deletesFirst(client, request, keys, entries, this.#deadlineAtMs(deadlineMs))) return;
    }
    const isWhole = isInSync && keys.length > 0 && values.length === 2 * keys.length;
    if (isWhole && namesOf(message)['confirm'] === true && !this.#isFull && store.format.level >= levelOfLookups)
      return this.#confirm(client, message, values);
    client.send(isInSync ? [Tag.values, request, values] : [Tag.failed, request, 'unavailable', this.#outOfSyncInWords]);
  }

  /** Does what the commit of a read-only transaction would do next. If that fails, the client gets an ordinary answer, and commits. */
  #confirm(client: Client, message: Read, values: (Version | Value)[]): void {
    const [, request, deadlineMs, epoch, readKeys] = message;
    const { confirmations, reads, blocked } = this.#options;
    if (reads.waitsForHolds(readKeys, () => this.onRead(client, message))) return;
    const fallBack = (): void => this.onRead(client, [Tag.read, request, deadlineMs, epoch, readKeys]);
    if (blocked.inTheWayOf(readKeys) !== null) return fallBack();
    const readVersions = readKeys.map((_, i) => values[2 * i] as Version);
    const done = (stale: object | null): void =>
      (stale === null ? client.send(addNames([Tag.values, request, values], { isConfirmed: true })) : fallBack());
    confirmations.confirm({ readKeys, readVersions, ranges: [] }, this.#deadlineAtMs(deadlineMs / 4), done, fallBack);
  }

  get #isFull(): boolean {
    return this.#options.reads.pendingCount >= limits.coordinatorReadsMax;
  }

  #deadlineAtMs(deadlineMs: number): number {
    return this.#options.nowMs() + Math.min(deadlineMs, limits.deadlineMsMax);
  }

  get #outOfSyncInWords(): string {
    const { topology, store } = this.#options;
    return damageOfOnlyNode(this.#options) ?? `${topology.self} is out of sync for that key (${store.syncState.status?.why}) and does not serve it until it has resynced from the other replicas, which must be up: see dtp status`;
  }
}

const runsOut = ({ value }: ReadEntry): boolean => hasExpiry(value);

function* entriesOf(keys: readonly Key[], { store, topology }: Pick<ClientReadsOptions, 'store' | 'topology'>): Generator<ReadEntry> {
  for (const key of keys) {
    yield store.cold.orSkip(() => store.entry(key)) ?? { version: store.versions.absentAt(topology.partitionOf(key)), value: null };
  }
}
