/**
 * Sends all nodes this coordinator's marks, which say which transaction records they may drop, whenever the marks
 * change or a node may have missed them.
 */
import type { Contacts } from '../../membership/contacts.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Commits } from './commits.ts';
import type { Coordinator } from './coordinator.ts';

export interface WatermarksOptions {
  readonly topology: Topology;
  readonly coordinator: Pick<Coordinator, 'marks'>;
  readonly commits: Pick<Commits, 'lowestPending'>;
  readonly outbox: Pick<Outbox, 'send'>;
  readonly contacts: Pick<Contacts, 'isDistant'>;
  /** The exceptions alone could fill the link to a lagging replica. */
  readonly flow?: { isLagging(replica: string): boolean };
}

/** Distant nodes must get the marks eventually, because a recovery may have left a record on any node. */
const ticksPerFullBroadcast = 30;

export class Watermarks {
  readonly #options: WatermarksOptions;
  /** The marks last sent, and the nodes they were sent to. */
  #last: number | string = '';
  readonly #sentTo = new Set<string>();
  #ticks = 0;

  constructor(options: WatermarksOptions) {
    this.#options = options;
  }

  /** The peer may have missed the last marks. */
  peerUp(): void {
    this.#last = '';
  }

  tick(): void {
    const { topology, coordinator, commits, outbox, contacts, flow } = this.#options;
    const marks = coordinator.marks(commits.lowestPending);
    const summary = marks[2].length === 0 ? marks[1] : marks.join();
    if (summary !== this.#last) this.#sentTo.clear();
    this.#last = summary;
    const isForAll = ++this.#ticks % ticksPerFullBroadcast === 0;
    for (const id of topology.active) {
      if (this.#sentTo.has(id) || (!isForAll && (contacts.isDistant(id) || flow?.isLagging(id) === true))) continue;
      this.#sentTo.add(id);
      outbox.send(id, marks);
    }
  }
}
