/**
 * Bounds the items that running requests can hold in memory. A small request can ask for a hundred items of 400 KB, and their sizes
 * are unknown until they arrive. Most are small, so a request waits for its turn instead of being refused.
 *
 * A request that waits for a key keeps its places. So no item, table or group may take all of them. A group is the requests with the
 * same login, operation and tables.
 */
import assert from 'node:assert';
import type { Clock } from '../../wire/environment.ts';
import { throttled } from '../errors.ts';
import type { Demand } from './demand.ts';

/** Beyond `shared`, only a group that has fewer than `ofGroup` gets places. Beyond `ofTable`, large requests must be newcomers. */
const places = { shared: 256, ofGroup: 32, ofSmall: 4, ofTable: 512, total: 768 };
/** These leave a part of the server's limits to other tables. */
const ofTable = { requests: 768, bodyBytes: 32 * 1_024 * 1_024 };
const smallBodyBytes = 16 * 1_024;
const waitMsMax = { forPlaces: 5_000, forTurn: 20_000 };

/** Of a login, a group, a table, or requests that take turns. */
interface Usage {
  readonly name: string;
  /** Of running requests. */
  places: number;
  /** These two include waiting requests. */
  requests: number;
  bodyBytes: number;
}

interface Ticket {
  readonly demand: Demand;
  readonly turns: readonly { readonly usage: Usage; readonly atOnce: number }[];
  readonly login: Usage;
  readonly group: Usage;
  readonly tables: readonly Usage[];
  readonly usages: readonly Usage[];
}

interface Waiting {
  readonly ticket: Ticket;
  readonly untilMs: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class Admission {
  readonly #clock: Clock;
  readonly #usages = new Map<string, Usage>();
  /** None of them fits, so a new request that fits takes nobody's turn. */
  readonly #waiting = new Set<Waiting>();
  #places = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async run<R>(login: string, demand: Demand, work: () => Promise<R>): Promise<R> {
    const ticket = this.#register(login, demand);
    try {
      await this.#enter(ticket);
      try {
        return await work();
      } finally {
        this.#occupy(ticket, -demand.items);
        this.#admitWaiting();
      }
    } finally {
      this.#unregister(ticket);
    }
  }

  #register(login: string, demand: Demand): Ticket {
    const usages: Usage[] = [];
    const use = (name: string): Usage => {
      const usage = this.#usages.get(name) ?? { name, places: 0, requests: 0, bodyBytes: 0 };
      usage.requests++;
      usage.bodyBytes += demand.bodyBytes;
      this.#usages.set(name, usage);
      usages.push(usage);
      return usage;
    };
    const scope = `${login}\n${demand.tables.join()}\n`;
    const group = use(scope + demand.operation);
    const turns = demand.turns.map(({ subject, atOnce }) => ({ usage: use(scope + subject), atOnce }));
    return { demand, turns, login: use(`${login}\n`), group, tables: demand.tables.map(use), usages };
  }

  #unregister({ demand, usages }: Ticket): void {
    for (const usage of usages) {
      usage.bodyBytes -= demand.bodyBytes;
      if (--usage.requests > 0) continue;
      assert(usage.places === 0 && usage.bodyBytes === 0, 'a request returns all that it took');
      this.#usages.delete(usage.name);
    }
  }

  #enter(ticket: Ticket): Promise<void> | void {
    const { demand, tables } = ticket;
    const fits = this.#fits(ticket);
    const full = tables.find(
      ({ requests, bodyBytes }) =>
        (!fits && requests > ofTable.requests) || (demand.bodyBytes > smallBodyBytes && bodyBytes > ofTable.bodyBytes),
    );
    if (full !== undefined) throw throttled(`Too many requests for the table ${full.name} are in progress. Try again.`);
    if (fits) return this.#occupy(ticket, demand.items);
    const untilMs = this.#clock.monotonicMs() + (awaitsTurn(ticket) ? waitMsMax.forTurn : waitMsMax.forPlaces);
    return new Promise((resolve, reject) => this.#waiting.add({ ticket, untilMs, resolve, reject }));
  }

  #fits(ticket: Ticket): boolean {
    if (awaitsTurn(ticket)) return false;
    const { items } = ticket.demand;
    if (this.#places + items <= places.shared) return true;
    if (ticket.group.places >= places.ofGroup || this.#places + items > places.total) return false;
    if (ticket.login.places + 2 * items > places.total) return false;
    const isNewcomer =
      ticket.login.places < places.ofGroup || ticket.tables.every((table) => table.places < places.ofGroup);
    if (items > places.ofSmall && this.#places + items > places.ofTable && !isNewcomer) return false;
    // A request leaves as much of its table's room as it takes, so that large ones cannot keep small ones out.
    return ticket.tables.every((table) => table.places + 2 * items <= places.ofTable);
  }

  #occupy({ usages }: Ticket, items: number): void {
    this.#places += items;
    for (const usage of usages) usage.places += items;
    assert(this.#places >= 0 && this.#places <= places.total, 'running requests stay within the places');
  }

  #admitWaiting(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const next of this.#waiting) {
      if (nowMs > next.untilMs) next.reject(throttled('The request has waited too long for earlier ones. Try again.'));
      else if (this.#fits(next.ticket)) {
        this.#occupy(next.ticket, next.ticket.demand.items);
        next.resolve();
      } else continue;
      this.#waiting.delete(next);
    }
    assert(this.#waiting.size === 0 || this.#places > 0, 'a request waits only while another runs');
  }
}

function awaitsTurn({ turns, demand }: Ticket): boolean {
  return turns.some(({ usage, atOnce }) => usage.places >= atOnce * demand.items);
}
