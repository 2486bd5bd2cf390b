/** A worker for kills.long.test.ts. It prints a line for each attempt of a transaction step. */
import { postgresPool, type SqlPorts } from '../../../bench/participants/sql-servers.ts';
import { open, PermanentError, workflow, type Transaction } from '../../../client/index.ts';
import { postgres } from '../../../client/participants/postgres.ts';

const [nodes, ports, name] = process.argv.slice(2) as [string, string, string];
const db = await open(nodes, { timeoutMs: 3_000 });
const billing = postgres(postgresPool(JSON.parse(ports) as SqlPorts), { name, prepare: name === 'prepared' });
db.participants.add(billing);

const order = workflow(name, async (wf, fails: boolean) => {
  const book = (entry: string) => async (tx: Transaction) => {
    await (await tx.join(billing)).query('insert into entries (run, entry) values ($1, $2)', [wf.id, entry]);
    tx.add(['entries', wf.id], 1);
    console.log(entry);
  };
  for (const step of ['a', 'b', 'c']) await wf.transaction(step, book(step), { undo: book(`undo ${step}`) });
  if (fails) throw new PermanentError('declined');
});
db.runWorkflow(order, {
  concurrency: 6,
  leaseMs: 2_000,
  maxAttempts: Infinity,
  maxLostLeases: Infinity,
  backoffMaxMs: 500,
  onError() {},
});
