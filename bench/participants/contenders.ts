/** Ways to make two writes in two systems. Each caller has its own account, so that no lock is contended. */
import { randomUUID } from 'node:crypto';
import type { Database } from '../../client/index.ts';
import { postgres } from '../../client/participants/postgres.ts';
import type { Bank } from './bank.ts';

export interface Contender {
  readonly name: string;
  /** The contender that its rate is divided by. */
  readonly against?: string;
  run(account: number): Promise<unknown>;
}

const inPostgres = 'UPDATE accounts SET balance = balance + $1 WHERE id = $2';
const inMaria = 'UPDATE accounts SET balance = balance + ? WHERE id = ?';

export async function contendersOf(bank: Bank, embedded: Database): Promise<Contender[]> {
  const { db, pg } = bank;
  await pg.query('CREATE TABLE decisions (id text PRIMARY KEY)');
  const joinBoth = (coordinator: Database, account: number): Promise<unknown> =>
    coordinator.transaction((tx) =>
      Promise.all([
        tx.join(bank.billing).then((sql) => sql.query(inPostgres, [1, account])),
        tx.join(bank.stock).then((sql) => sql.query(inMaria, [-1, account])),
      ]),
    );
  const deciding = postgres(pg, { name: 'billing', prepare: false });
  const separately = 'cluster, then PostgreSQL, not atomic';
  const byHand = 'PostgreSQL and MariaDB, hand-written 2PC';
  return [
    {
      name: separately,
      async run(account) {
        await db.transaction((tx) => tx.add(['account', account], -1));
        await pg.query(inPostgres, [1, account]);
      },
    },
    {
      name: 'cluster and PostgreSQL, tx.join',
      against: separately,
      run: (account) =>
        db.transaction(async (tx) => {
          tx.add(['account', account], -1);
          await (await tx.join(bank.billing)).query(inPostgres, [1, account]);
        }),
    },
    {
      name: 'cluster and PostgreSQL, prepare: false',
      against: separately,
      run: (account) =>
        db.transaction(async (tx) => {
          tx.add(['account', account], -1);
          await (await tx.join(deciding)).query(inPostgres, [1, account]);
        }),
    },
    { name: byHand, run: (account) => twoPhaseCommit(bank, account) },
    { name: 'PostgreSQL and MariaDB, tx.join, cluster', against: byHand, run: (account) => joinBoth(db, account) },
    {
      name: 'PostgreSQL and MariaDB, tx.join, embedded',
      against: byHand,
      run: (account) => joinBoth(embedded, account),
    },
  ];
}

/** Presumed abort with one log row per commit. It has no recovery and never deletes its log, which favours it. */
async function twoPhaseCommit({ pg, maria }: Bank, account: number): Promise<void> {
  const id = randomUUID();
  const [one, other] = await Promise.all([pg.connect(), maria.getConnection()]);
  try {
    await Promise.all([
      one.query('BEGIN').then(() => one.query(inPostgres, [1, account])),
      other.query(`XA START '${id}'`).then(() => other.query(inMaria, [-1, account])),
    ]);
    await Promise.all([
      one.query(`PREPARE TRANSACTION '${id}'`),
      other.query(`XA END '${id}'`).then(() => other.query(`XA PREPARE '${id}'`)),
    ]);
    await one.query('INSERT INTO decisions VALUES ($1)', [id]);
    await Promise.all([one.query(`COMMIT PREPARED '${id}'`), other.query(`XA COMMIT '${id}'`)]);
  } finally {
    one.release();
    other.release();
  }
}
