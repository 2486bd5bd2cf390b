/** The queues that are compared. Each flushes a job's completion before it counts, and every handler is empty. */
import path from 'node:path';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { PgBoss } from 'pg-boss';
import { open, queue, type Batch, type Database, type Job } from '../../client/index.ts';
import { freePorts } from '../free-ports.ts';
import type { Stage } from '../runner/stage.ts';
import { startRedis } from '../targets/redis-server.ts';
import { findProgram, runOnce, Servers, untilServes, versionOf } from '../targets/servers.ts';
import { inParallel } from '../targets/session.ts';

export interface Contender {
  readonly title: string;
  /** The processes that work for it, besides this one. */
  readonly pids: readonly number[];
  fill(count: number): Promise<void>;
  /** Ways to run this many workers, by name. Each starts them, and returns a function that stops them. */
  settings(workers: number): Record<string, (onDone: (jobs: number) => void) => () => Promise<void>>;
}

export const message = { to: 'alice@example.com', order: 17 };
export const jobs = queue<typeof message>('jobs');
export const returning = 'handler returns';
export const inBatches = 'two batches of 500, completed together';
const fillSize = 500;

function fillBy(count: number, add: (messages: (typeof message)[]) => Promise<unknown>): Promise<void> {
  const sizes = Array.from({ length: Math.ceil(count / fillSize) }, (_, i) => Math.min(fillSize, count - i * fillSize));
  return inParallel(sizes, 4, async (size) => void (await add(Array.from({ length: size }, () => message))));
}

function dtp(title: string, db: Database, pids: number[]): Contender & { db: Database } {
  return {
    title,
    db,
    pids,
    fill: (count) =>
      fillBy(count, (messages) =>
        db.transaction((tx) => messages.map((each) => tx.enqueue(jobs, each)), { timeoutMs: 60_000 }),
      ),
    settings: (concurrency) => {
      const start = (handler: (job: Job) => unknown) => {
        const worker = db.work(jobs, handler, { concurrency });
        return () => worker.stop();
      };
      return {
        // The worker treats this like an empty handler. The promise only counts the job once its completion is flushed.
        [returning]: (onDone) => start((job) => void job.done().then(() => onDone(1))),
        'handler awaits done': (onDone) => start((job) => job.done().then(() => onDone(1))),
        ...(concurrency >= 64 && {
          [inBatches]: (onDone) => {
            const handler = (batch: Batch) => batch.done().then(() => onDone(batch.jobs.length));
            const worker = db.workBatches(jobs, handler, { size: 500, concurrency: 2 });
            return () => worker.stop();
          },
        }),
      };
    },
  };
}

export async function threeNodes(stage: Stage): Promise<Contender & { db: Database }> {
  const { db, cluster } = await stage.site();
  return dtp('three nodes', db, cluster.pids);
}

export async function embedded(stage: Stage): Promise<Contender & { db: Database }> {
  const db = await open(stage.own(new Servers('embedded')).makeDirectory('data'));
  return dtp('embedded', stage.own(db), []);
}

function installed(program: string, debianPackage: string, elsewhere: string[] = []): string {
  const file = findProgram(program, elsewhere);
  if (file === null) throw new Error(`${program} is not installed; on Debian: apt-get install ${debianPackage}`);
  return file;
}

export async function bullmq(stage: Stage): Promise<Contender> {
  const program = installed('redis-server', 'redis-server');
  const { port, pids } = await startRedis(stage, program);
  const connection = new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null });
  const producer = new Queue('jobs', { connection });
  stage.atEnd(() => producer.close().then(() => connection.disconnect()));
  return {
    title: `BullMQ, Redis ${/v=(\S+)/.exec(versionOf(program))?.[1]}`,
    pids,
    fill: (count) =>
      fillBy(count, (messages) =>
        producer.addBulk(messages.map((data) => ({ name: 'job', data, opts: { removeOnComplete: true } }))),
      ),
    settings: (concurrency) => ({
      '': (onDone) => {
        const worker = new Worker('jobs', () => Promise.resolve(), { connection, concurrency });
        worker.on('completed', () => onDone(1));
        return () => worker.close();
      },
    }),
  };
}

export async function pgBoss(stage: Stage): Promise<Contender> {
  const folders = Array.from({ length: 10 }, (_, i) =>
    path.join(path.sep, 'usr', 'lib', 'postgresql', String(20 - i), 'bin'),
  );
  const initdb = installed('initdb', 'postgresql', folders);
  const program = installed('postgres', 'postgresql', folders);
  const servers = stage.own(new Servers('pg-boss'));
  const [port = 0] = await freePorts(1);
  const cwd = servers.makeDirectory('postgres', true);
  const data = ['-D', path.join(cwd, 'data')];
  runOnce(initdb, [...data, '-U', 'bench', '-A', 'trust', '--no-sync'], { cwd, unprivileged: true });
  const args = [
    ...data,
    '-p',
    String(port),
    '-k',
    cwd,
    '-c',
    'listen_addresses=127.0.0.1',
    '-c',
    'shared_buffers=256MB',
  ];
  await servers.start([{ id: 'postgres', port, program, args, unprivileged: true }]);
  const options = {
    connectionString: `postgres://bench@127.0.0.1:${port}/postgres`,
    max: 64,
    supervise: false,
    schedule: false,
  };
  let boss = new PgBoss(options);
  await untilServes(async () => void (await (boss = new PgBoss(options)).start()));
  stage.atEnd(() => boss.stop({ graceful: false }));
  await boss.createQueue('jobs');

  // `work` fetches at most twice a second. Loops that never pause are the fastest way to use it.
  const loops = (count: number, batchSize: number) => (onDone: (jobs: number) => void) => {
    let isStopped = false;
    const running = Array.from({ length: count }, async () => {
      while (!isStopped) {
        const batch = await boss.fetch('jobs', { batchSize });
        if (batch.length > 0)
          await boss.complete(
            'jobs',
            batch.map(({ id }) => id),
          );
        onDone(batch.length);
      }
    });
    return async () => {
      isStopped = true;
      await Promise.all(running);
    };
  };
  return {
    title: `pg-boss, PostgreSQL ${/\d+\.\d+/.exec(versionOf(program))?.[0]}`,
    pids: Object.values(servers.processes),
    async fill(count) {
      await fillBy(count, (messages) =>
        boss.insert(
          'jobs',
          messages.map((each) => ({ data: each })),
        ),
      );
      // Maintenance between turns, so that finished jobs and stale statistics do not slow it down.
      for (const sql of [`DELETE FROM pgboss.job WHERE state = 'completed'`, 'VACUUM ANALYZE pgboss.job'])
        await boss.getDb().executeSql(sql, []);
    },
    settings: (workers) => ({
      'one batch of all workers': loops(1, workers),
      ...(workers >= 8 && { 'four batches': loops(4, Math.floor(workers / 4)) }),
      ...(workers >= 64 && { [inBatches]: loops(2, 500) }),
    }),
  };
}
