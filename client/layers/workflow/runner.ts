/** The worker of a workflow. A run's job ends only in a commit that finishes the run, suspends it, or enqueues its next job. */
import { refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import type { Handle } from '../handle.ts';
import { clockOf } from '../queue/clock.ts';
import { isTransient } from '../queue/consumer.ts';
import { errorText } from '../queue/error-text.ts';
import type { FailurePolicy } from '../queue/failures.ts';
import type { Job, JobRun } from '../queue/job.ts';
import { limitOf } from '../queue/queue.ts';
import { graceMsOf, workOptionNames, type StopOptions, type WorkOptions } from '../queue/work-options.ts';
import { QueueWorker } from '../queue/worker.ts';
import type { Transaction } from '../transaction.ts';
import { Activation, finish, type Closing, type Host } from './activation.ts';
import { Log, Superseded } from './log.ts';
import { checkVersion, Replay } from './replay.ts';
import { RunRows, type Message, type Run, type RunName } from './rows.ts';
import { backoffOf } from './steps.ts';
import { cancelledText, checkWorkflow, type Workflow } from './workflow.ts';

/** A parked run waits for a deployment, and should continue soon after it. */
const [parkMsMin, parkMsMax] = [100, 60_000];
const stuckAfterPostponements = 5;

export class WorkflowWorker extends QueueWorker<Message> {
  readonly #host: Host;

  constructor(db: Handle<Transaction>, definition: Workflow, options: WorkOptions = {}) {
    checkWorkflow(definition);
    refuseUnknown(options, workOptionNames, 'the options of runWorkflow');
    const { maxAttempts = 10, timeoutMs = 300_000, backoffMs = 1_000, backoffMaxMs = 300_000 } = options;
    const settings = { maxAttempts, timeoutMs: limitOf('timeoutMs', timeoutMs), backoffMs, backoffMaxMs };
    const host = { definition, settings, siblings: new Map<string, Promise<void>>(), isStopping: false };
    const queue = { feature: 'workflow', name: definition.name, validator: undefined } as const;
    super(
      db,
      queue,
      (job, run) => handle(host, job, run),
      { ...options, ...settings, timeoutMs: Infinity },
      policyOf(db, host),
    );
    this.#host = host;
  }

  /** Each run returns to the queue when its running steps have ended. */
  override async stop(options: StopOptions = {}): Promise<void> {
    graceMsOf(options);
    this.#host.isStopping = true;
    return super.stop(options);
  }
}

/** If it throws, the queue postpones the job. */
async function handle(host: Host, job: Job<Message>, jobRun: JobRun<Message>): Promise<void> {
  const { consumer } = jobRun;
  const rows = new RunRows(consumer.router, { workflow: host.definition.name, id: job.message.id });
  jobRun.subject = rows.id;
  jobRun.isAtFault = false;
  if (job.message.purge !== undefined) return purge(consumer.db, rows, job, job.message.purge);
  const run = await rows.read(consumer.db);
  if (run?.turn !== job.id) return;
  checkVersion(host.definition, run);
  const closing = await activate(host, rows, run, jobRun).catch((error: unknown): Closing => {
    if (error instanceof Superseded) return (tx, stored) => rows.woken(tx, stored);
    if (isTransient(error) || (error instanceof DtpError && error.code === 'history-gone')) throw error;
    consumer.report(error, rows.id);
    return (tx, stored) => {
      const delayMs = backoffOf(consumer, host.settings, (stored.parked?.times ?? 0) + 1);
      return parked(tx, rows, stored, errorText(error), Math.min(parkMsMax, delayMs));
    };
  });
  const close = (): Promise<void> =>
    job.done(async (tx) => {
      const stored = await rows.read(tx);
      if (stored?.turn === job.id) rows.write(tx, stored, await closing(tx, stored));
    });
  await (run.parent === undefined ? close() : afterSiblings(host, run.parent, close));
}

/** Children that end together would all conflict on their parent's row. */
function afterSiblings({ siblings }: Host, parent: RunName, commit: () => Promise<void>): Promise<void> {
  const key = `${parent.workflow}\0${parent.id}`;
  const done = siblings.get(key)?.then(commit, commit) ?? commit();
  siblings.set(key, done);
  return done.finally(() => siblings.get(key) === done && siblings.delete(key));
}

async function activate(
  host: Host,
  rows: RunRows,
  run: Run,
  { consumer, claim, signal }: JobRun<Message>,
): Promise<Closing> {
  const { definition } = host;
  const { db } = consumer;
  const [input, entries] = await Promise.all([db.entry<Uint8Array>(rows.input(run)), rows.readLog(db, run)]);
  const log = new Log(consumer, rows, { run, entries, version: run.version ?? definition.version });
  await log.awaitBranches(run);
  if (run.round > 0 && run.length === 0) await db.deleteAll(rows.key(run.serial, 'round', run.round - 1));
  // The end of a claim rewrites the message. If that is as old as the input, no other worker can have begun the first step.
  if (run.cancel === 'requested' && run.round === 0 && claim.version === input?.version)
    return (tx, stored) => finish(tx, log, definition, stored, { kind: 'compensating', error: cancelledText });
  const replay = new Replay(rows);
  await replay.start(definition, run, input?.value, entries);
  return new Activation(host, log, replay, claim.envelope.dueAt).run(signal);
}

function parked(tx: Transaction, rows: RunRows, run: Run, error: string, delayMs: number): Run {
  const dueAt = clockOf(rows.router).nowMs + Math.max(parkMsMin, delayMs);
  return rows.suspended(tx, { ...run, parked: { error, times: (run.parked?.times ?? 0) + 1 } }, [], { dueAt });
}

async function purge(db: Handle<Transaction>, rows: RunRows, job: Job, serial: string): Promise<void> {
  await db.deleteAll(rows.key(serial));
  await job.done(async (tx) => {
    if ((await rows.read(tx))?.serial !== serial) return;
    tx.delete(rows.run);
    tx.delete(rows.listed('result'));
  });
}

/** There are no dead letters. A run that crashes its workers, or that none of them can take, is parked. */
function policyOf(db: Handle<Transaction>, { definition }: Host): FailurePolicy {
  return async (tx, { envelope, error, kind }, { backoffMaxMs }) => {
    if (kind !== 'final' && (envelope.postponements ?? 0) < stuckAfterPostponements) return 'retry';
    const rows = new RunRows(routerOf(db), {
      workflow: definition.name,
      id: (decodeValue(envelope.body) as Message).id,
    });
    const run = await rows.read(tx);
    if (run?.turn !== envelope.serial) return 'retry';
    rows.write(tx, run, parked(tx, rows, run, error.message, kind === 'final' ? backoffMaxMs : 0));
    return 'drop';
  };
}
