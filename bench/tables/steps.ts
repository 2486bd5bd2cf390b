/** The work on a whole table, for dtp-cluster and in SQL. Each step resolves to a number, on which all sides must agree. */
import type pg from 'pg';
import type * as client from '../../client/index.ts';
import { upTo } from '../order-entry/inputs.ts';

/** The highest share of the processor time of 0.6.0 that each step may take. A load must only cost no more. */
export const goals = {
  load: 1.05,
  'load-indexed': 0.65,
  list: 0.85,
  count: 0.65,
  'list-by-index': 0.75,
  'count-by-index': 0.15,
  'add-index': 0.35,
  convert: 0.35,
  delete: 0.7,
  'delete-indexed': 0.7,
} as const;

export type StepName = keyof typeof goals;
export type Steps = Readonly<Record<StepName, () => Promise<number | undefined>>>;

export const stepNames = Object.keys(goals) as StepName[];
export const isRead = (name: StepName): boolean => /^(list|count)/.test(name);

/** The steps that must run before each. */
const needs: Partial<Record<StepName, readonly StepName[]>> = {
  list: ['load'],
  count: ['load'],
  'list-by-index': ['load-indexed'],
  'count-by-index': ['load-indexed'],
  'add-index': ['load-indexed'],
  convert: ['load-indexed', 'add-index'],
  delete: ['load'],
  'delete-indexed': ['load-indexed', 'add-index', 'convert'],
};

export const withNeeded = (chosen: readonly StepName[]): StepName[] =>
  stepNames.filter((name) => chosen.some((each) => each === name || needs[each]?.includes(name)));

type Item = Readonly<Record<'id' | 'created' | 'price', number> & Record<'email' | 'status' | 'city' | 'note', string>>;

const rowsPerInsert = 1_000;

function itemOf(id: number): Item {
  const mixed = Math.imul(id + 1, 2_654_435_761) >>> 0;
  return {
    id,
    email: `u${mixed.toString(36)}.${id}@example.com`,
    status: `s${id % 10}`,
    created: mixed,
    city: `c${mixed % 997}`,
    price: id % 5_000,
    note: 'n'.repeat(100),
  };
}

const declarations = { email: 'email', status: ['status', 'created'], city: 'city' } as const;
const functions = {
  email: (row: Item) => row.email,
  status: (row: Item) => [row.status, row.created] as const,
  city: (row: Item) => row.city,
};

/** `canDeclare` is false for 0.6.0, whose indexes are functions. */
export function clusterSteps({ space }: typeof client, db: client.Database, rows: number, canDeclare: boolean): Steps {
  const { email, status, city } = canDeclare ? declarations : functions;
  const unique = ['email'];
  const second = { 2: { keepsIndexes: ['email', 'status'] } };
  const convert = (row: Item): Item => ({ ...row, price: 100 * row.price });
  const third = { ...second, 3: { convert, keepsIndexes: ['email', 'status', 'city'] } };
  const plain = space<Item>('plain', { version: 1 });
  const v1 = space<Item>('item', { version: 1, by: { email, status }, unique });
  const v2 = space<Item>('item', { version: 2, migrations: second, by: { email, status, city }, unique });
  const v3 = space<Item>('item', { version: 3, migrations: third, by: { email, status, city }, unique });
  const sum = async (list: AsyncIterable<client.Row<Item, unknown>>): Promise<number> => {
    let total = 0;
    for await (const { value } of list) total += value.price;
    return total;
  };
  return {
    load: () => db.setMany(upTo(rows).map((id) => [plain(id), itemOf(id)] as const)),
    'load-indexed': () => db.setMany(upTo(rows).map((id) => [v1(id), itemOf(id)] as const)),
    list: () => sum(db.list(plain)),
    count: () => db.count(plain),
    'list-by-index': () => sum(db.list(v1.by.status!.range(), { pageSize: 1_000 })),
    'count-by-index': () => db.count(v1.by.status!.range()),
    'add-index': () => db.migrate(v2).then(() => db.count(v2.by.city!.equals('c5'))),
    convert: () => db.migrate(v3).then(async () => (await db.get(v3(7)))?.price),
    delete: () => db.deleteAll(plain),
    'delete-indexed': () => db.deleteAll(v3),
  };
}

export async function sqlSteps(pool: pg.Pool, rows: number): Promise<Steps> {
  const columns = '(id int primary key, email text, status text, created bigint, city text, price int, note text)';
  await pool.query(`
    create table plain ${columns};
    create table item ${columns};
    create unique index on item (email);
    create index on item (status, created)`);
  const one = async (text: string): Promise<number> => Number((await pool.query<{ n: string }>(text)).rows[0]?.n);
  const sum = async (text: string): Promise<number> =>
    (await pool.query<Item>(text)).rows.reduce((total, { price }) => total + price, 0);
  const changed = async (text: string): Promise<number> => (await pool.query(text)).rowCount ?? 0;
  const load = async (table: string): Promise<number> => {
    const ids = upTo(rows);
    let inserted = 0;
    for (let first = 0; first < rows; first += rowsPerInsert) {
      const items = JSON.stringify(ids.slice(first, first + rowsPerInsert).map(itemOf));
      const text = `insert into ${table} select * from json_populate_recordset(null::${table}, $1)`;
      inserted += (await pool.query(text, [items])).rowCount ?? 0;
    }
    return inserted;
  };
  return {
    load: () => load('plain'),
    'load-indexed': () => load('item'),
    list: () => sum('select * from plain order by id'),
    count: () => one('select count(*) n from plain'),
    'list-by-index': () => sum('select * from item order by status, created'),
    'count-by-index': () => one("select count(*) n from item where status >= ''"),
    'add-index': () =>
      changed('create index concurrently on item (city)').then(() =>
        one("select count(*) n from item where city = 'c5'"),
      ),
    convert: () =>
      changed('update item set price = price * 100').then(() => one('select price n from item where id = 7')),
    delete: () => changed('delete from plain'),
    'delete-indexed': () => changed('delete from item'),
  };
}
