/** Uses of the types that 0.5.0 added. */
import * as dtp from 'dtp-cluster';
import { simulate, type ResourceLimits } from 'dtp-cluster/testing';

export type { ChildOptions, DecideOptions, DiscardedWrite, SchemaWorkOptions, TerminateOptions } from 'dtp-cluster';
export type Limits = ResourceLimits;

const parcel = dtp.workflow('parcel', async (wf): Promise<number> => wf.now());
const order = dtp.workflow(
  'order',
  async (wf, id: string) => {
    try {
      return await wf.call('ship', parcel, undefined, { id, undo: (_step, sentAt: number) => void sentAt });
    } finally {
      await wf.cleanup(() => wf.step('release', () => undefined));
    }
  },
  { cancellation: 'lasting', isolateRejections: true },
);

export async function workflows(db: dtp.Database): Promise<readonly string[]> {
  const started: dtp.StartedWorkflow = await db.transaction((tx) => tx.tryStartWorkflow(order, 'a'));
  const outcome: 'started' | 'dropped' = started.outcome;
  await db.workflows.limit(order, { running: 2 });
  const ended: dtp.Termination = await db.workflows.terminate(order, started.id, { reason: outcome });
  return [...ended.owedUndos, ...ended.possibleUndos];
}

export async function reads(db: dtp.Database): Promise<number> {
  const total: number = await db.transaction((tx) => tx.count(['order']), { snapshot: true });
  const conflicts: dtp.Conflicts = db.stats.conflicts;
  return total + conflicts.reruns + (conflicts.keys[0]?.reruns ?? 0);
}

export function backups(target: URL): Promise<dtp.Database> {
  const backup: dtp.OpenBackupOptions = {
    target,
    waitMs: 1_000,
    drill: false,
    keepForMs: 86_400_000,
    intervalMs: 400,
    lagMsMax: 1_000,
    rejectOnClose: true,
  };
  return dtp.open('data', { backup });
}

export const healing = () => simulate({ nodes: 4, healing: { replaceAfterMs: 5_000 }, machines: {} }, () => 1);
