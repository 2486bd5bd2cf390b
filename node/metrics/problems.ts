/** The metrics of the survey, and the problems that this node can see. */
import { diagnose } from '../../client/diagnosis/diagnose.ts';
import { unevenShares } from '../../client/diagnosis/healing.ts';
import type { NodeReport } from '../../client/diagnosis/node-report.ts';
import type { ReplicaGroups } from '../../client/diagnosis/replicas.ts';
import type { Survey } from '../../client/wire/messages/survey.ts';
import { gauge, type Family } from './exposition.ts';

/** A node knows only its own status, so it misses the problems that lie in a difference between nodes. */
export function problemFamily(status: Record<string, unknown>, survey: Survey | null, groups: ReplicaGroups): Family {
  const self = { ...status, reachable: true } as NodeReport;
  const down = (self.peers ?? []).filter(({ up }) => !up).map(({ id }) => ({ id, url: '', reachable: false }));
  // Given the groups, `diagnose` would count the live peers as lost votes, because it has no status of them.
  const problems = [...diagnose({ nodes: [self, ...down], survey }), ...unevenShares(groups, [self])];
  const ids = new Set(problems.map(({ id }) => id));
  return gauge('dtp_problem', '1 for each problem of dtp status that this node sees.', [
    // Keeps the metric present, so that a healthy node can be told from one that reports no problems at all.
    [{ problem: 'none' }, Number(ids.size === 0)],
    ...[...ids].map((problem) => [{ problem }, 1] as const),
  ]);
}

export function surveyFamilies({ queues, sagas, workflows, participants, unsealedMs }: Survey): Family[] {
  const byName = <T extends { name: string | null }>(label: string, all: readonly T[], valueOf: (each: T) => number) =>
    all.map((each) => [{ [label]: each.name ?? '' }, valueOf(each)] as const);
  return [
    gauge(
      'dtp_queue_wait_seconds',
      'How long the oldest due message has waited for a worker.',
      byName('queue', queues, ({ waitMs }) => waitMs / 1_000),
    ),
    gauge(
      'dtp_queue_dead_letters',
      'Messages that get no further attempts.',
      byName('queue', queues, ({ deadLetters }) => deadLetters),
    ),
    gauge(
      'dtp_queue_stuck_messages',
      'Messages that no running worker accepts.',
      byName('queue', queues, ({ stuck }) => stuck),
    ),
    gauge(
      'dtp_workflow_wait_seconds',
      'How long the oldest due run has waited for a worker.',
      byName('workflow', workflows, ({ waitMs }) => waitMs / 1_000),
    ),
    gauge(
      'dtp_workflows_stuck',
      'Runs that cannot continue.',
      byName('workflow', workflows, ({ stuck }) => stuck),
    ),
    gauge(
      'dtp_saga_wait_seconds',
      'How long the oldest due step has waited for a worker.',
      byName('saga', sagas, ({ waitMs }) => waitMs / 1_000),
    ),
    gauge(
      'dtp_sagas_stuck',
      'Sagas that cannot continue.',
      byName('saga', sagas, ({ stuck }) => stuck),
    ),
    gauge(
      'dtp_branches_overdue',
      'Branches of tx.join that need recovery.',
      byName('participant', participants, ({ overdue }) => overdue),
    ),
    gauge(
      'dtp_branches_holding_keys',
      'Transactions whose keys wait for the decision of a participant.',
      byName('participant', participants, ({ holding }) => holding),
    ),
    gauge(
      'dtp_branches_damaged',
      'Branches of tx.join that ended against the decision.',
      byName('participant', participants, ({ damaged }) => damaged),
    ),
    gauge(
      'dtp_ledger_unsealed_seconds',
      'The age of the oldest change that is not sealed.',
      unsealedMs === null ? undefined : unsealedMs / 1_000,
    ),
  ];
}
