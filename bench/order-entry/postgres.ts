/** The order-entry application in SQL, with prepared statements and no stored procedures. */
import type pg from 'pg';
import { upTo, type Application, type Audit, type InputOf, type Inputs, type Someone } from './inputs.ts';
import { SqlRunner, type Isolation, type Query } from './sql.ts';

const primaryKeys = {
  item: 'i',
  warehouse: 'w',
  stock: 'w,i',
  district: 'w,d',
  customer: 'w,d,c',
  orders: 'w,d,o',
  waiting: 'w,d,o',
  line: 'w,d,o,n',
};

type Row = Record<'o' | 'c' | 'price' | 'cents' | 'next', number>;
type Sql = Query<Row>;

async function find(sql: Sql, { w, d, c, last }: Someone): Promise<number> {
  const rows = c
    ? await sql('select * from customer where w=$1 and d=$2 and c=$3', w, d, c)
    : await sql('select * from customer where w=$1 and d=$2 and last=$3 order by first', w, d, last);
  return rows[rows.length >> 1]!.c;
}

export class SqlOrderEntry implements Application {
  readonly #pool: pg.Pool;
  readonly #runner: SqlRunner<Row>;
  readonly #inputs: Inputs;

  constructor(pool: pg.Pool, isolation: Isolation, inputs: Inputs) {
    this.#pool = pool;
    this.#runner = new SqlRunner(pool, isolation);
    this.#inputs = inputs;
  }

  load(): Promise<unknown> {
    const { warehouses, items, districts, customers, names, orders } = this.#inputs.sizes;
    const text = (length: number): string => `'${this.#inputs.text(length)}'::text`;
    const series = (name: string, count: number): string => `generate_series(1,${count}) ${name}`;
    const sites = series('w', warehouses);
    const places = `${sites}, ${series('d', districts)}`;
    const keys = Object.entries(primaryKeys).map(([table, key]) => `alter table ${table} add primary key (${key});`);
    return this.#pool.query(`
      create table item as select i, (100 + random() * 9900)::int price, ${text(60)} data from ${series('i', items)};
      create table warehouse as select w, 0.1 tax, 0::bigint paid, ${text(80)} data from ${sites};
      create table stock as select w, i, (10 + random() * 90)::int quantity, 0 sold, ${text(280)} data
        from ${sites}, ${series('i', items)};
      create table district as select w, d, 0.1 tax, 0::bigint paid, ${orders + 1} as next, ${text(80)} data from ${places};
      create table customer as select w, d, c, 'name' || c % ${names} as last, md5(random()::text) as first,
        0::bigint balance, ${text(500)} data from ${places}, ${series('c', customers)};
      create table orders as select w, d, o, o c, 10 lines, now() entered, null::int carrier
        from ${places}, ${series('o', orders)};
      create table waiting as select w, d, o from orders;
      create table line as select w, d, o, n, (1 + random() * ${items - 1})::int i, 5 quantity, 500 cents,
        null::timestamptz delivered, ${text(24)} info from orders, ${series('n', 10)};
      create table history (w int, d int, c int, cents int);
      ${keys.join('')}
      create index on customer (w, d, last, first);
      create index on orders (w, d, c, o);
      analyze`);
  }

  newOrder({ w, d, c, lines }: InputOf['newOrder'], onRun: () => void): Promise<void> {
    const takeStock = `update stock s set quantity=s.quantity-l.q+case when s.quantity-l.q<10 then 91 else 0 end, sold=sold+l.q
      from unnest($1::int[],$2::int[],$3::int[]) l(w,i,q) where s.w=l.w and s.i=l.i returning s.*`;
    const addLines = `insert into line select $1,$2,$3,n,i,q,q*p,null,$7
      from unnest($4::int[],$5::int[],$6::int[]) with ordinality l(i,q,p,n)`;
    return this.#runner.transact('read write', onRun, async (sql) => {
      const [home] = await sql('update district set next=next+1 where w=$1 and d=$2 returning next-1 as o, tax', w, d);
      const { o } = home!;
      await sql('select * from warehouse join customer using (w) where w=$1 and d=$2 and c=$3', w, d, c);
      const [items, from, quantities] = (['i', 'from', 'quantity'] as const).map((field) =>
        lines.map((one) => one[field]),
      );
      const prices = (await sql('select * from item where i=any($1) order by i', items)).map(({ price }) => price);
      await sql(takeStock, from, items, quantities);
      await sql('insert into orders values ($1,$2,$3,$4,$5,now(),null)', w, d, o, c, lines.length);
      await sql('insert into waiting values ($1,$2,$3)', w, d, o);
      await sql(addLines, w, d, o, items, quantities, prices, this.#inputs.text(24));
    });
  }

  payment(input: InputOf['payment'], onRun: () => void): Promise<void> {
    const { w, d, cents } = input;
    return this.#runner.transact('read write', onRun, async (sql) => {
      await sql('update warehouse set paid=paid+$2 where w=$1 returning *', w, cents);
      await sql('update district set paid=paid+$3 where w=$1 and d=$2 returning *', w, d, cents);
      const c = await find(sql, input);
      await sql('update customer set balance=balance-$4 where w=$1 and d=$2 and c=$3', w, d, c, cents);
      await sql('insert into history values ($1,$2,$3,$4)', w, d, c, cents);
    });
  }

  orderStatus(input: InputOf['orderStatus'], onRun: () => void): Promise<void> {
    const { w, d } = input;
    return this.#runner.transact('read only', onRun, async (sql) => {
      const c = await find(sql, input);
      const [newest] = await sql('select * from orders where w=$1 and d=$2 and c=$3 order by o desc limit 1', w, d, c);
      if (newest) await sql('select * from line where w=$1 and d=$2 and o=$3', w, d, newest.o);
    });
  }

  delivery({ w, carrier }: InputOf['delivery'], onRun: () => void): Promise<void> {
    const takeOldest = `delete from waiting where w=$1 and d=$2
      and o=(select o from waiting where w=$1 and d=$2 order by o limit 1 for update) returning o`;
    const setCarrier = 'update orders set carrier=$4 where w=$1 and d=$2 and o=$3 returning c';
    return this.#runner.transact('read write', onRun, async (sql) => {
      for (const d of upTo(this.#inputs.sizes.districts)) {
        const [oldest] = await sql(takeOldest, w, d);
        if (!oldest) continue;
        const { o } = oldest;
        const [head] = await sql(setCarrier, w, d, o, carrier);
        const lines = await sql(
          'update line set delivered=now() where w=$1 and d=$2 and o=$3 returning cents',
          w,
          d,
          o,
        );
        const total = lines.reduce((sum, { cents }) => sum + cents, 0);
        await sql('update customer set balance=balance+$4 where w=$1 and d=$2 and c=$3', w, d, head!.c, total);
      }
    });
  }

  stockLevel({ w, d, below }: InputOf['stockLevel'], onRun: () => void): Promise<void> {
    const countLow = `select count(*) from stock where w=$1 and quantity<$4
      and i=any(array(select i from line where w=$1 and d=$2 and o>=$3::int-20 and o<$3))`;
    return this.#runner.transact('read only', onRun, async (sql) => {
      const [home] = await sql('select next from district where w=$1 and d=$2', w, d);
      await sql(countLow, w, d, home!.next, below);
    });
  }

  async audit(): Promise<Audit> {
    const { rows } = await this.#pool.query<Audit>(`
      select sum(next-1-${this.#inputs.sizes.orders})::float8 orders, sum(paid)::float8 cents, array(
        select 'payments of ' || w from warehouse h where paid <> (select sum(paid) from district where w=h.w)
        union all select 'order numbers of ' || w || '/' || d from district h
          where next-1 <> (select count(*) from orders where w=h.w and d=h.d)
        union all select 'open orders of ' || w || '/' || d from district h
          where next <> (select min(o) + count(*) from waiting where w=h.w and d=h.d)
        union all select 'lines of ' || w || '/' || d from district h
          where (select sum(lines) from orders where w=h.w and d=h.d) <> (select count(*) from line where w=h.w and d=h.d)
      ) broken from district`);
    return rows[0]!;
  }
}
