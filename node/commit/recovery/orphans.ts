/**
 * Watches over locks whose transactions nobody seems to decide, and has them recovered.
 *
 * A live coordinator gets time; one that is gone (no session, or a newer incarnation of it was met) does not. The replicas of the
 * home group take turns by rank and chance, so that usually one of them recovers a transaction and the others just
 * hear the outcome.
 */
import type { Outbox } from '../../membership/outbox.ts';
import type { Group, Views } from '../../membership/topology.ts';
import type { Ledger } from '../replica/ledger.ts';
import type { Recovery } from './recovery.ts';
import type { Timeouts } from './timeouts.ts';
import type { TxnRecord } from '../replica/record.ts';

export interface OrphansOptions {
  readonly topology: Views;
  readonly ledger: Ledger;
  readonly outbox: Outbox;
  readonly recovery: Recovery;
  readonly incarnation: number;
  readonly nowMs: () => number;
  readonly randomUint32: () => number;
  /** Has the transactions of our own that are still in its hands. */
  readonly coordinator: { isRunning(number: number): boolean };
  readonly recoveryDelayMs: number;
  readonly orphanRecoveryDelayMs: number;
  readonly timeouts?: Timeouts;
}

export class Orphans {
  readonly #options: OrphansOptions;

  constructor(options: OrphansOptions) {
    this.#options = options;
  }

  tick(): void {
    if (this.#options.ledger.undecided.size === 0) return;
    const { topology, ledger, recovery, nowMs, randomUint32 } = this.#options;
    const isAlone = topology.present.view.members.length === 1;
    const now = nowMs();
    let room = recovery.roomBesideCoordinators;
    for (const record of ledger.undecided) {
      const ageMs = now - record.sinceMs;
      if (ageMs < this.#options.orphanRecoveryDelayMs || !this.#isDue(record, ageMs)) continue;
      // About one look in two, so that replicas of the same rank do not all start in the same instant. A sole node has no rival.
      if ((!isAlone && randomUint32() % 2 === 0) || recovery.isActive(record.id) || record.body === null) continue;
      if (this.#hasCoordinator(record) && room-- <= 0) continue;
      recovery.start(
        { id: record.id, epoch: record.epoch, protocolNumber: record.protocol, partitions: ledger.parse(record.body).partitions },
        `locks held for ${Math.round(ageMs)} ms`,
      );
    }
  }

  #hasCoordinator({ id }: TxnRecord): boolean {
    const { topology, ledger, outbox, incarnation } = this.#options;
    if (id.node === topology.self) return id.incarnation === incarnation;
    return outbox.isUp(id.node) && (ledger.histories.latestOf(id.node)?.incarnation ?? 0) <= id.incarnation;
  }

  #isDue(record: TxnRecord, ageMs: number): boolean {
    const { topology, ledger, outbox, coordinator, recoveryDelayMs, orphanRecoveryDelayMs, timeouts } = this.#options;
    const { id, epoch, body } = record;
    const alive = this.#hasCoordinator(record);
    if (alive && (ageMs < recoveryDelayMs || (id.node === topology.self && coordinator.isRunning(id.number)))) return false;
    const groups = topology.at(epoch).groupsOf(body === null ? [0] : ledger.parse(body).partitions);
    const home = groups[0] as Group;
    const live = home.members.filter((member) => outbox.isUp(member));
    const rank = live.indexOf(topology.self) < 0 ? live.length : live.indexOf(topology.self);
    if (!alive) return ageMs >= orphanRecoveryDelayMs * (1 + rank);
    return ageMs >= Math.max(recoveryDelayMs, timeouts?.forCoordinator(id.node, groups) ?? 0) * (1 + rank / 2);
  }
}
