/** The register in SQL. A get is a single statement, and an update needs no read before it. */
import assert from 'node:assert/strict';
import type pg from 'pg';
import { SqlRunner } from '../order-entry/sql.ts';
import { numberOf, rulesEach, text, type Register } from './load.ts';

export function sqlRegister(pool: pg.Pool): Register {
  const runner = new SqlRunner<{ total: number }>(pool, 'serializable');
  const alone = runner.on(pool);
  const update = (column: string, value: unknown, onRun: () => void): Promise<void> =>
    runner.transact('read write', onRun, async (sql) => {
      await sql(`update subscriber set updates=updates+1 where ${column}=$1`, value);
    });
  return {
    fill: (subscribers) =>
      pool.query(`
        create table subscriber as select id, '+47' || id as number, 0 updates, '${text}'::text body
          from generate_series(1,${subscribers}) id;
        create table rule as select id, n, body from subscriber, generate_series(1,${rulesEach}) n;
        alter table subscriber add primary key (id), add unique (number);
        alter table rule add primary key (id, n);
        analyze`),
    async get(id, onRun) {
      onRun();
      assert.equal((await alone('select * from subscriber where id=$1', id)).length, 1);
    },
    listRules: (id, onRun) =>
      runner.transact('read only', onRun, async (sql) => {
        await sql('select * from subscriber where id=$1', id);
        assert.equal((await sql('select * from rule where id=$1 order by n', id)).length, rulesEach);
      }),
    updateByNumber: (id, onRun) => update('number', numberOf(id), onRun),
    updateById: (id, onRun) => update('id', id, onRun),
    totalUpdates: async () => (await alone('select sum(updates)::float8 total from subscriber'))[0]!.total,
  };
}
