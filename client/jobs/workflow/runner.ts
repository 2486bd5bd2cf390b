/** The worker of a workflow. A run's job ends only in a commit that finishes the run, suspends it, or enqueues its next job. */
import { refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { decodeValue } from '../../wire/values/values.ts';
import type { Handle } from '../../data/handle.ts';
import { clockOf } from '../queue/clock.ts';
import { errorText } from '../queue/error-text.ts';
import type { FailurePolicy } from '../queue/worker/failures.ts';
import type { Job, JobRun } from '../queue/worker/job.ts';
import { isA } from '../queue/worker/outage.ts';
import { registerUse } from '../queue/rows/settings.ts';
import { limitOf } from '../queue/queue.ts';
import type { Envelope } from '../queue/rows/rows.ts';
import {
  graceMsOf,
  retrySettingsOf,
  workOptionNames,
  type StopOptions,
  type WorkOptions,
} from '../queue/worker/work-options.ts';
import { QueueWorker } from '../queue/worker/worker.ts';
import type { Transaction } from '../../transaction-api.ts';
import { Activation, finish, isOutside, warn, type Closing, type Host } from './activation.ts';
import { accepts, begunBefore, leaseTagOf, mayHaveHiddenSteps, versionError, versionOfMessage } from './deployment.ts';
import { cancelChildren } from './ending.ts';
import { argumentOf, readInput } from './input.ts';
import { Log, mayPass, persist, Superseded } from './log.ts';
import { Replay } from './replay.ts';
import {
  followsUndoneRun,
  handedOver,
  identityOfRun,
  labelOf,
  RunRows,
  wakeUpPriority,
  type Message,
  type Run,
  type RunName,
} from './rows.ts';
import { Slot, Slots } from './slots.ts';
import { backoffMaxMsDefault, backoffOf, stepExists } from './steps.ts';
import { cancelledText, checkWorkflow, type Workflow } from './workflow.ts';

/** A parked run waits for a deployment, and should continue soon after it. */
const parkMsMin = 100;
const parkMsMax = 60_000;
const nameWarningsMax = 20;
const stuckAfterPostponements = 5;

export class WorkflowWorker extends QueueWorker<Message> {
  readonly #host: Host;

  constructor(db: Handle<Transaction>, definition: Workflow, options: WorkOptions = {}) {
    checkWorkflow(definition);
    refuseUnknown(options, workOptionNames, 'the options of runWorkflow');
    const { timeoutMs = 300_000, backoffMaxMs = backoffMaxMsDefault } = options;
    const settings = { ...retrySettingsOf({ ...options, backoffMaxMs }), timeoutMs: limitOf('timeoutMs', timeoutMs) };
    const ofSteps = { ...settings, isLimitChosen: options.maxAttempts !== undefined };
    const slots = new Slots(options.concurrency ?? 1);
    const host: Host = {
      definition,
      settings: ofSteps,
      slots,
      siblings: new Map(),
      warnings: new Set(),
      isStopping: false,
    };
    const queue = { feature: 'workflow', name: definition.name, validator: undefined } as const;
    super(
      db,
      queue,
      (job, run) => handle(host, job, run),
      { ...options, ...settings, timeoutMs: Infinity },
      policyOf(db, host),
      {
        ownerExists: stepExists,
        leaseTag: leaseTagOf(definition),
        accepts: (envelope, leases) => accepts(definition, envelope, leases, clockOf(routerOf(db)).nowMs),
      },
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
  const { db, router } = jobRun.consumer;
  const { id, purge: serial, cancel } = job.message;
  const rows = new RunRows(router, { workflow: host.definition.name, id });
  const slot = new Slot(host.slots, jobRun);
  jobRun.subject = id;
  jobRun.postponeOnError();
  await slot.take();
  try {
    if (serial !== undefined) await slot.lendDuring(purge(db, rows, job, serial));
    else if (cancel !== undefined) await slot.lendDuring(job.done((tx) => cancelChildren(tx, rows, cancel)));
    else await continueRun(host, rows, slot, job, jobRun);
  } finally {
    slot.end();
  }
}

async function continueRun(
  host: Host,
  rows: RunRows,
  slot: Slot,
  job: Job<Message>,
  jobRun: JobRun<Message>,
): Promise<void> {
  const { consumer, claim } = jobRun;
  const { definition } = host;
  const run = await persist(consumer, slot, rows.id, () => rows.read(consumer.db));
  if (run?.turn !== job.id) return;
  const log = new Log(consumer, rows, { run, definition, slot, begun: begunBefore(run, claim.envelope) });
  const closing =
    passOn(host, log, job.message) ??
    (await activate(host, log, jobRun).catch((error: unknown): Closing => {
      if (isA(error, Superseded)) return (tx, stored) => rows.woken(tx, stored);
      if (mayPass(error)) throw error;
      consumer.report(error, rows.id);
      return (tx, stored) => {
        const delayMs = backoffOf(consumer, host.settings, (stored.parked?.times ?? 0) + 1);
        const isNewlyCancelled = stored.cancel === 'requested' && log.run.cancel !== 'requested';
        return parked(tx, rows, stored, errorText(error), isNewlyCancelled ? 0 : Math.min(parkMsMax, delayMs));
      };
    }));
  const close = (): Promise<void> =>
    job.done(async (tx) => {
      const stored = await rows.read(tx);
      if (stored?.turn === job.id) rows.write(tx, stored, log.handOver(stored, await closing(tx, stored)));
    });
  await slot.lendDuring(run.parent === undefined ? close() : afterSiblings(host, run.parent, close));
}

/** Returns a newer run to the queue without a delay, in a message that older workers leave alone. */
function passOn({ definition }: Host, { run, rows, consumer }: Log, message: Message): Closing | undefined {
  const error = versionError(definition, run);
  if (error === undefined) return undefined;
  if (versionOfMessage(message) === undefined) return (tx, stored) => rows.woken(tx, stored);
  consumer.report(error, rows.id);
  return (tx, stored) => rows.woken(tx, { ...stored, parked: { error: error.message, times: 0 } });
}

/** Children that end together would all conflict on their parent's row. */
function afterSiblings({ siblings }: Host, parent: RunName, commit: () => Promise<void>): Promise<void> {
  const key = `${parent.workflow}\0${parent.id}`;
  const done = siblings.get(key)?.then(commit, commit) ?? commit();
  siblings.set(key, done);
  return done.finally(() => siblings.get(key) === done && siblings.delete(key));
}

async function activate(host: Host, log: Log, { claim, signal }: JobRun<Message>): Promise<Closing> {
  const { definition } = host;
  const { consumer, rows, run, slot } = log;
  const { db, keys } = consumer;
  const isUntouched = run.length === 0 && log.begun?.size === 0 && Object.keys(run.open).length === 0;
  host.registration ??= consumer.persist(() => db.transaction((tx) => registerUse(tx, keys, wakeUpPriority)));
  const [input, entries, idUsedBy = identityOfRun(run)] = await persist(consumer, slot, rows.id, () =>
    Promise.all([
      readInput(db, rows, run),
      rows.readLog(db, run),
      isUntouched && rows.hasChosenId(run) ? db.get<string | undefined>(rows.idUse) : undefined,
      host.registration,
    ]),
  );
  log.entries.push(...entries);
  for (const row of entries) log.begun?.delete(labelOf(row));
  // 0.4.0 does not record whether it has shown a step's id, and a worker that crashed could not.
  log.hasShownId = log.begun?.size !== 0 || (run.holder === undefined && !isUntouched);
  await log.awaitBranches(run);
  if (log.awaitsBranch) throw new Superseded();
  if (run.round > 0 && run.length === 0) await db.deleteAll(rows.key(run.serial, 'round', run.round - 1));
  if (isUntouched && run.cancel === 'requested' && run.round === 0) {
    const outcome = { kind: 'compensating', error: cancelledText } as const;
    // This only finds the names of the first steps. A run whose input is refused must still end.
    const replay = run.wasRestored && (await replayed(host, log, input).catch(() => undefined));
    return (tx, stored) =>
      log.isCurrent(stored)
        ? finish(tx, log, definition, log.resumed(tx, stored), outcome, replay)
        : rows.woken(tx, stored);
  }
  const replay = await replayed(host, log, input);
  log.begun ??= begunAfterCrash(replay, run, claim.envelope);
  // A generated id has no row for its use, but a repeated start generates it again.
  const isIdReused = idUsedBy !== identityOfRun(run) || (isUntouched && followsUndoneRun(run));
  if (isIdReused) await log.commit({ kind: 'reuse', name: '' }, () => ({ end: {} }));
  return new Activation(host, log, replay, claim.envelope.dueAt).run(signal);
}

async function replayed(host: Host, log: Log, input: Uint8Array | undefined): Promise<Replay> {
  const { consumer, rows, run, entries } = log;
  log.argument = argumentOf(host.definition, rows, run, input);
  if (log.argument.row === undefined) warn(host, consumer, unstorableInputText, 'DTP_INPUT_NOT_STORED');
  const replay = new Replay(rows, log.rules, {
    onError: (error) => consumer.report(error, rows.id),
    onRace(label) {
      // Names can be data, so the number of these warnings needs a limit.
      if (host.warnings.size < nameWarningsMax) warn(host, consumer, racingNameText(label), 'DTP_UNSTABLE_KEYS');
    },
  });
  await replay.start(host.definition, run, log.argument.value, entries);
  return replay;
}

/** Without a handover, each open step may have begun, unless the log shows that no worker would have begun it. */
function begunAfterCrash(replay: Replay, run: Run, envelope: Envelope): Set<string> {
  const steps = [...replay.pending.values()].filter((step) => {
    if (!isOutside(step) || step.cancelled === 'before') return false;
    return mayHaveHiddenSteps(envelope) || !(step.wasIdle === true || replay.isBehindBug(step, run.parked?.error));
  });
  return new Set(steps.map(({ label }) => label));
}

const unstorableInputText =
  'the output of its schema cannot be stored, so each replay computes it again, and may get another input. ' +
  'Let the schema return plain data, and convert that in the function.';

const racingNameText = (label: string): string =>
  `parallel branches use the same name for ${label}, so timing decides which gets which id and idempotency key. ` +
  'After a restore they can be swapped. Run the branches with wf.all, or give each step a unique name.';

function parked(tx: Transaction, rows: RunRows, run: Run, error: string, delayMs: number): Run {
  const dueAt = clockOf(rows.router).nowMs + Math.max(parkMsMin, delayMs);
  return rows.suspended(tx, { ...run, parked: { error, times: (run.parked?.times ?? 0) + 1 } }, [], { dueAt });
}

async function purge(db: Handle<Transaction>, rows: RunRows, job: Job, serial: string): Promise<void> {
  const current = await rows.read(db);
  // The job that started the run has been retried since, and has started it again.
  if (current?.serial === serial && current.endMs === undefined) return;
  await db.deleteAll(rows.key(serial));
  await job.done(async (tx) => {
    const run = await rows.read(tx);
    if (run?.serial !== serial || run.endMs === undefined) return;
    if (run.holder === undefined) rows.rememberId(tx, run);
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
    const crashes = kind === 'final';
    // The next worker gives up the step of a cancelled run. If that does not help, the run must wait like any other.
    const canEnd = run.cancel !== undefined && run.crashedAt !== run.length;
    const marked = crashes ? { ...run, crashedAt: run.length } : run;
    const next = parked(tx, rows, marked, error.message, crashes && !canEnd ? backoffMaxMs : 0);
    rows.write(tx, run, handedOver(next, begunBefore(run, envelope)));
    return 'drop';
  };
}
