/** Workflows of five steps. Each function starts one run and waits for its result. */
import type pg from 'pg';
import { workflow, type Database, type WorkflowContext } from '../../client/index.ts';
import { postgres } from '../../client/participants/postgres.ts';
import type { Stage } from '../runner/stage.ts';
import type { Postgres } from './postgres.ts';

export type RunOnce = () => Promise<unknown>;

export const steps = ['a', 'b', 'c', 'd', 'e'];
const insert = 'insert into entries values ($1, $2)';

export function ourWorkflows(
  stage: Stage,
  db: Database,
  { pool }: Postgres,
): Record<'empty' | 'keys' | 'sql', RunOnce> {
  const billing = postgres(pool, { name: 'billing' });
  const serve = (name: string, step: (wf: WorkflowContext, name: string) => Promise<unknown>): RunOnce => {
    const definition = workflow(name, async (wf) => {
      for (const each of steps) await step(wf, each);
    });
    stage.own(db.runWorkflow(definition, { concurrency: 64 }));
    return async () => {
      const end = await db.workflowResult(definition, await db.transaction((tx) => tx.startWorkflow(definition, null)));
      if (end.status !== 'completed') throw new Error(end.error);
    };
  };
  return {
    empty: serve('empty', (wf, name) => wf.step(name, () => 1)),
    keys: serve('keys', (wf, name) => wf.transaction(name, (tx) => tx.set(['entries', wf.id, name], true))),
    sql: serve('sql', (wf, name) =>
      wf.transaction(name, async (tx) => void (await (await tx.join(billing)).query(insert, [wf.id, name]))),
    ),
  };
}

export async function dbosWorkflows(stage: Stage, { url, pool }: Postgres): Promise<Record<'empty' | 'sql', RunOnce>> {
  const { DBOS } = await import('@dbos-inc/dbos-sdk');
  const serve = (name: string, step: (name: string) => Promise<unknown>): RunOnce =>
    DBOS.registerWorkflow(
      async () => {
        for (const each of steps) await DBOS.runStep(() => step(each), { name: each });
      },
      { name },
    );
  const runs = {
    empty: serve('empty', () => Promise.resolve(1)),
    sql: serve('sql', (name) => insertOnce(pool, [DBOS.workflowID, name])),
  };
  await pool.query('create table completions (run text, step text, primary key (run, step))');
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: url,
    runAdminServer: false,
    enableOTLP: false,
    logLevel: 'error',
  });
  await DBOS.launch();
  stage.atEnd(() => DBOS.shutdown());
  return runs;
}

/**
 * DBOS's data sources are separate packages. Like them, this commits a completion row with the write, inside a step. It leaves out
 * their two reads, which favours DBOS.
 */
async function insertOnce(pool: pg.Pool, values: unknown[]): Promise<void> {
  const client = await pool.connect();
  try {
    await client.query('begin');
    await client.query(insert, values);
    await client.query('insert into completions values ($1, $2)', values);
    await client.query('commit');
  } finally {
    client.release();
  }
}
