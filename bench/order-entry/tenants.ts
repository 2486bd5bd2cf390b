/** The tuned order entry with each warehouse as a tenant. The catalogue belongs to none, so each process follows it in memory. */
import { space, tenant, type Database, type SpaceOptions, type TenantSpace } from '../../client/index.ts';
import { OrderEntry } from './application.ts';
import type { Inputs } from './inputs.ts';
import { customerIndexes, type Customer, type Item, type Library } from './rows.ts';

const site = tenant<[w: number]>('site');

/** The application names the warehouse as the first part of each key. */
function spaceInSites<Value>(name: string, options?: SpaceOptions<Value>): unknown {
  if (name === 'item') return space(name);
  const rows = site.space(name, { version: 1, ...options });
  const key = (w: number, ...parts: number[]): unknown => rows.in(w)(...parts);
  return Object.assign(key, rows, {
    family:
      (w: number, d: number) =>
      (...parts: number[]) =>
        key(w, d, ...parts),
  });
}

export class TenantOrderEntry extends OrderEntry {
  readonly #db: Database;
  readonly #items: Map<unknown, Item | undefined>;

  constructor(db: Database, inputs: Inputs) {
    const items = new Map<unknown, Item | undefined>();
    const library: Library = {
      space: spaceInSites as typeof space,
      tenants: {
        of: site,
        item: (i) => items.get(i),
        lookupsOf: (rows, w) => (rows as unknown as TenantSpace<unknown>).in(w).by,
      },
    };
    super(library, db, 'tuned', inputs);
    this.#db = db;
    this.#items = items;
  }

  /** Later calls use version 2 of the customers, which has another index. */
  deployNextVersion(): void {
    const by = { ...customerIndexes, first: ({ first }: Customer): string => first };
    const options = { version: 2, migrations: { 2: { keepsIndexes: ['name'] } }, by };
    Object.assign(this.rows, { customer: spaceInSites('customer', options) });
  }

  /** Resolves when the catalogue is in memory. Its changes are followed until the handle is closed. */
  async start(): Promise<void> {
    // The load writes nothing to these spaces, so the first payment would have to record their versions.
    await Promise.all([this.#db.migrate(this.rows.history), this.#db.migrate(this.rows.paid)]);
    const follow = async (loaded: () => void): Promise<void> => {
      for await (const event of this.#db.follow(this.rows.item)) {
        if (event.type === 'rows') this.#items.clear();
        for (const { key, value } of event.type === 'rows' ? event.rows : event.changes) this.#items.set(key[1], value);
        loaded();
      }
    };
    return new Promise((resolve, reject) => void follow(resolve).catch(reject));
  }
}
