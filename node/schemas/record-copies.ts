/**
 * Reads the record of a space from the copies on a majority of any replica group, so that tenants do not depend on the group that
 * stores it. A record is enforced once a majority of every group has it, so the answer is at least as new as any that was enforced.
 */
import { spaceKeyPrefix, type SpaceId } from '../../client/formats/space-record.ts';
import { DtpError } from '../../client/wire/errors.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Value, Version } from '../../client/wire/messages/transaction.ts';
import type { ReadEntry } from '../commit/reads/quorum-reads.ts';
import { wait, type Task } from '../ledger/tasks.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Notices } from '../reserved/notices.ts';
import type { Store } from '../store/store.ts';

export interface RecordCopiesOptions {
  readonly topology: Topology;
  readonly outbox: Outbox;
  readonly notices: Pick<Notices, 'get' | 'learn'>;
  readonly store: Pick<Store, 'syncState'>;
  readonly after: (delayMs: number, action: () => void) => unknown;
}

interface Round {
  readonly id: SpaceId;
  readonly answered: Set<string>;
  readonly done: (newest: ReadEntry) => void;
}

/** After this long without a majority of one group, all nodes are asked. */
const hedgeMs = 20;
const waitMs = 1_000;

export class RecordCopies {
  readonly #options: RecordCopiesOptions;
  readonly #rounds = new Map<number, Round>();
  #lastRequest = 0;

  constructor(options: RecordCopiesOptions) {
    this.#options = options;
  }

  read(id: SpaceId, clientEpoch: number): Task<ReadEntry> {
    const { topology, outbox, after } = this.#options;
    const { epoch, self } = topology;
    // The groups of an older view may consist of nodes that get no records any more.
    if (epoch < clientEpoch) throw new DtpError('not-ready', 'this node has an older view than the client');
    return wait((done, failed) => {
      const request = ++this.#lastRequest;
      const ask = (nodes: readonly string[]): void =>
        nodes.forEach((node) => outbox.send(node, [Tag.spaceCopyWanted, request, epoch, id]));
      this.#rounds.set(request, { id, answered: new Set(), done });
      ask(topology.allGroups.find(({ members }) => members.includes(self))?.members ?? []);
      after(hedgeMs, () => {
        if (!this.#rounds.has(request)) return;
        ask(topology.active);
        const why = 'no replica group has a majority that responds: dtp status shows which nodes are down';
        after(waitMs, () => this.#rounds.delete(request) && failed(new DtpError('unavailable', why)));
      });
    });
  }

  onWanted(from: string, request: number, epoch: number, id: SpaceId): void {
    const { topology, store, outbox } = this.#options;
    // A node that has lost its disk gets the records when it connects to the nodes that it syncs from.
    if (epoch < topology.epoch || !topology.own.some((partition) => store.syncState.isInSync(partition))) return;
    const { version, value } = this.own(id);
    outbox.send(from, [Tag.spaceCopy, request, version, value]);
  }

  onCopy(from: string, request: number, version: Version, value: Value): void {
    const { topology, notices } = this.#options;
    const round = this.#rounds.get(request);
    if (round === undefined) return;
    notices.learn(spaceKeyPrefix + round.id, version, value);
    const answered = round.answered.add(from);
    if (
      !topology.allGroups.some(
        ({ members, majority }) => members.filter((each) => answered.has(each)).length >= majority,
      )
    )
      return;
    this.#rounds.delete(request);
    round.done(this.own(round.id));
  }

  own(id: SpaceId): ReadEntry {
    return this.#options.notices.get(spaceKeyPrefix + id) ?? { version: 0, value: null };
  }
}
