/** Uses of the types that 0.3.0 added, in strict mode. types.test.ts compiles this file; it is never run. */
import { jetStream, open, queue, redisStream, saga, space } from 'dtp-cluster';
import type * as dtp from 'dtp-cluster';
import { clusterStore, http, tccService } from 'dtp-cluster/participants/http';
import { verifyProof } from 'dtp-cluster/proof';

export type {
  AddOptions,
  AuditEntriesOptions,
  AuditEntry,
  AuditGap,
  AuditLog,
  AuditOption,
  AuditOutcome,
  AuditProblem,
  AuditVerification,
  AuditVerifyOptions,
  AuditedNode,
  Branch,
  BranchContext,
  BranchReport,
  BranchState,
  CallEvent,
  CallWait,
  ChainHead,
  ChangeRequest,
  DeadLetter,
  Decision,
  EncryptionOptions,
  EncryptionStatus,
  Ending,
  EnqueueEvent,
  EnqueueOptions,
  Feature,
  FinishedBranch,
  FollowEvent,
  FollowOptions,
  Follower,
  FormerAuditLog,
  IndexBounds,
  IndexFunction,
  IndexLookup,
  IndexPart,
  IndexValue,
  Job,
  JobEvent,
  JoiningNode,
  KeyMaker,
  KeySource,
  KeyedSpace,
  Ledger,
  LedgerEntry,
  LedgerProblem,
  LedgerVerification,
  LedgerVerifyOptions,
  LogEvent,
  Lookup,
  OpenBranch,
  OpenOptions,
  OperationResult,
  PageOptions,
  Participant,
  Participants,
  PermanentError,
  Proof,
  ProveOptions,
  Publish,
  Queue,
  QueueStatus,
  Queues,
  ReadTimestamp,
  RecoveryReport,
  RedactOptions,
  Redaction,
  ReindexOptions,
  Reindexed,
  RelayOptions,
  RelayedMessage,
  RowPage,
  Saga,
  SagaOptions,
  SagaResult,
  SagaResultOptions,
  SagaStep,
  ScheduleOptions,
  SchemaSpaceOptions,
  Selecting,
  ShapeChangeRequest,
  SpaceOptions,
  StartSagaOptions,
  StepContext,
  StopOptions,
  Trace,
  TraceDecision,
  TraceEvent,
  TraceEventKind,
  TraceMessage,
  TraceVote,
  UnfinishedSaga,
  ValueExpiry,
  WorkOptions,
  Worker,
  featurePrefix,
  jetStream,
  open,
  parseProof,
  queue,
  redisStream,
  saga,
  verifyProof,
} from 'dtp-cluster';

declare const db: dtp.Database;
declare const signal: AbortSignal;
const call = { timeoutMs: 5, signal };

export const opening = (): Promise<dtp.Database> =>
  open('./data', {
    create: false,
    audit: { writes: ['a'] },
    encryption: { key: { file: 'key' } },
    onLog: (event) => void event,
  });

export async function indexes(): Promise<string | undefined> {
  const order = space<{ customer: string; placed: Date }>('order', {
    by: { placed: (o) => o.placed, customer: (o) => [o.customer, o.placed] },
    unique: ['placed'],
  });
  const start = new Date(0);
  const end = new Date();
  db.list(order.by.placed.range());
  db.list(order.by.placed.range({ start, end }));
  db.list(order.by.customer.range('bob', { start }), { reverse: true, limit: 10 });
  await db.deleteAll(order.by.customer.range({ startsWith: 'b' }));
  await db.reindex(order);
  const { rows } = await db.page(order.by.customer.equals('bob'), { limit: 20, cursor: null, at: 'now' });
  return rows[0]?.value.customer ?? (await db.first(order.by.customer.equals('bob')))?.value.customer;
}

export async function queues(send: (command: string[]) => Promise<unknown>): Promise<number | undefined> {
  const mails = queue<{ to: string }>('mails');
  const id: string = await db.transaction((tx) =>
    tx.enqueue(mails, { to: 'a' }, { delayMs: 1, priority: 1, orderBy: 7, id: 'x' }),
  );
  const worker: dtp.Worker = db.work(
    mails,
    (job) => job.done((tx) => tx.set(job.id, [job.message.to, job.attempt, job.enqueuedAt])),
    { concurrency: 2, maxAttempts: 3, onError: (error: unknown, jobId?: string) => void [error, jobId] },
  );
  await worker.stop({ graceMs: 0 });
  await db.schedule(mails, 'nightly', { cron: '@daily', timeZone: 'UTC', missed: 'all', message: { to: 'b' } });
  db.relay(mails, redisStream(send, 'mails', { deduplicateMs: 1 }), { batchSize: 10 });
  db.relay(
    mails,
    jetStream({ publish: () => Promise.resolve({ duplicate: false }) }, (each) => each.id),
  );
  db.relay(mails, async (messages, context) => void [messages[0]?.message.to, messages[0]?.id, context.signal]);
  await db.queues.retry(mails, id);
  return (await db.queues.status(mails)).depth;
}

export async function sagas(): Promise<string> {
  const checkout = saga<{ cents: number }>('checkout', [
    { name: 'charge', action: (step) => step.input.cents, compensate: (step) => step.id, compensateOnFailure: true },
  ]);
  await db.runSaga(checkout).stop();
  const result = await db.sagaResult(
    checkout,
    await db.transaction((tx) => tx.startSaga(checkout, { cents: 1 })),
    call,
  );
  return result.status === 'compensated' ? result.failedStep : result.status;
}

export async function joining(): Promise<number> {
  tccService(clusterStore(db, 'seats'), { try: (tx) => tx.add('held', 1), confirm: () => {}, cancel: () => {} });
  const seats = http<{ seat: string }, { price: number }>('http://127.0.0.1:1/', { name: 'seats' });
  db.participants.add(seats);
  return db.transaction(async (tx) => (await (await tx.join(seats)).try({ seat: '1' })).price);
}

export async function evidence(): Promise<boolean> {
  const root = await db.ledger.root(call);
  const proof: dtp.Proof<number> = await db.ledger.prove<number>('key', 1, { root });
  for await (const { user } of db.auditLog.entries({ since: new Date(), onGap() {} })) void user;
  return (
    verifyProof(proof, root) && (await db.ledger.verify({ since: root })).intact && (await db.auditLog.verify()).intact
  );
}
