/** Uses of the types that 0.4.0 added. */
import * as dtp from 'dtp-cluster';

export type {
  BackupOptions,
  BackupScheduleOptions,
  BackupStoreOptions,
  Batch,
  BatchOptions,
  BranchOrigin,
  Compacted,
  CompactOptions,
  ConsistencyProof,
  ContinuousBackupOptions,
  HealingAction,
  HistoryOption,
  IndexLookup,
  JobInfo,
  JobsOptions,
  MaintenanceRequest,
  MaintenanceWindow,
  QueueLimit,
  ReadOptions,
  ReceiveOptions,
  ReencryptOptions,
  RestoreOptions,
  RunDetails,
  RunStep,
  RunSummary,
  SetManyOptions,
  SetManyRow,
  SignalOptions,
  StartWorkflowOptions,
  StepEvent,
  StepOptions,
  TableSpace,
  Workflow,
  WorkflowCheck,
  WorkflowOptions,
  Workflows,
} from 'dtp-cluster';

const checkout = dtp.workflow('checkout', async (wf: dtp.WorkflowContext<{ approval: boolean }>, cents: number) => {
  const receipt: string = await wf.step('charge', (step: dtp.WorkflowStep) => step.idempotencyKey, {
    undo: (_step, result: string | undefined) => void result,
    undoOnFailure: cents > 0,
  });
  const approval: boolean | undefined = await wf.receive('approval', { timeoutMs: 1 });
  return approval ? receipt : 'declined';
});

export async function workflows(db: dtp.Database): Promise<unknown> {
  const id: string = await db.transaction((tx) => tx.startWorkflow(checkout, 450));
  await db.transaction((tx) => tx.signal(checkout, id, 'approval', true));
  const outcome: dtp.WorkflowResult<string> = await db.workflowResult(checkout, id);
  return outcome.status === 'completed' ? outcome.result.length : outcome.error;
}

export async function jobs(db: dtp.Database): Promise<dtp.JobState | undefined> {
  const mails = dtp.queue<string>('mails');
  await db.workBatches(mails, (batch) => void batch.messages[0]?.length, { size: 10 }).idle();
  return (await db.queues.job(mails, 'id'))?.state;
}

export async function backups(
  db: dtp.Database,
  credentials: () => Promise<dtp.S3Credentials>,
): Promise<dtp.RestoreResult> {
  const s3: dtp.S3Options = { region: 'local', credentials };
  const taken: dtp.BackupInfo = await db.backup('s3://bucket/one', { s3 });
  const schedule: dtp.BackupSchedule = await db.backup('series', {
    continuous: true,
    onError: (error: Error) => void error,
  });
  await schedule.stop();
  return db.restore(taken.backup, { at: new Date(taken.time), access: true });
}
