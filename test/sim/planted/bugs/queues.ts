/** Mistakes in queues, sagas and the outbox. */
import type { PlantedBug } from '../bug.ts';

const folder = 'client/layers/queue';
const runner = 'client/layers/saga/runner.ts';
const workerFaults = ['pause-client', 'clog'];

export const queueBugs: readonly PlantedBug[] = [
  {
    name: 'done-without-claim',
    workload: 'queues',
    faults: workerFaults,
    needsHealing: true,
    wrong: 'job.done checks that the message exists, but not that the claim is still this worker’s.',
    patches: [
      {
        module: `${folder}/worker/completion.ts`,
        in: 'withEffects',
        find: '$version !== $claim.version',
        replace: '$version === undefined',
      },
    ],
  },
  {
    name: 'done-repeated-blindly',
    workload: 'queues',
    faults: workerFaults,
    needsHealing: true,
    wrong: 'job.done commits although the message is gone, so a repetition after an unknown outcome counts twice.',
    patches: [
      {
        module: `${folder}/worker/completion.ts`,
        in: 'withEffects',
        find: '$gone.length === $claims.length && $mayBeCommitted',
        replace: '$gone.length === -1',
      },
      {
        module: `${folder}/worker/completion.ts`,
        in: 'withEffects',
        find: '$version !== $claim.version',
        replace: '$version !== undefined && $version !== $claim.version',
      },
    ],
  },
  {
    name: 'claim-without-head',
    scenario: 'backlog',
    workload: 'queues',
    faults: [],
    wrong: 'A claim reads the lane’s head outside its transaction, so two workers can claim one message.',
    patches: [
      {
        module: `${folder}/worker/claims.ts`,
        in: 'claim',
        find: '$tx.get<LaneHead | undefined>($key)',
        replace: 'db.get<LaneHead | undefined>($key)',
      },
    ],
  },
  {
    name: 'recovery-without-fencing',
    scenario: 'backlog',
    workload: 'queues',
    faults: workerFaults,
    needsHealing: true,
    wrong: 'Recovery frees a dead worker’s messages without rewriting them, so two workers hold the same claim.',
    patches: [{ module: `${folder}/worker/failures.ts`, find: '$tx.set($key, $failure.envelope);', replace: '' }],
  },
  {
    name: 'ordering-key-ignored',
    scenario: 'backlog',
    workload: 'queues',
    faults: [],
    needsHealing: true,
    wrong: 'A message enters a lane although an earlier one of its ordering key is unfinished.',
    patches: [
      { module: `${folder}/rows/place.ts`, in: 'reserve', find: 'orderBy !== undefined', replace: "orderBy === ''" },
    ],
  },
  {
    name: 'cancel-only-signals',
    scenario: 'backlog',
    workload: 'job-edits',
    faults: [],
    needsHealing: true,
    wrong: 'Cancelling a running job tells its worker, but leaves the message, so its done can commit.',
    patches: [
      {
        module: `${folder}/producer/cancel.ts`,
        find: '$tx.delete($keys.at($address, $id));',
        replace: 'if (holder === undefined) $tx.delete($keys.at($address, $id));',
      },
    ],
  },
  {
    name: 'moved-job-untracked',
    scenario: 'backlog',
    workload: 'job-edits',
    faults: [],
    needsHealing: true,
    wrong: 'A job with a generated id leaves its home without a row for the id, so it cannot be cancelled.',
    patches: [
      {
        module: `${folder}/rows/place.ts`,
        find: 'isGeneratedId($serial) || isOldSerial($serial)',
        replace: 'isOldSerial($serial)',
      },
    ],
  },
  {
    name: 'successor-deleted',
    workload: 'job-edits',
    faults: [],
    needsHealing: true,
    wrong: 'A job that completes deletes its row, although that holds its successor.',
    patches: [
      {
        module: `${folder}/worker/completion.ts`,
        find: '$row !== undefined && isSuccessor($row, $claim)',
        replace: '$row !== undefined && $claim.version < 0',
      },
    ],
  },
  {
    name: 'starts-forgotten',
    scenario: 'backlog',
    workload: 'job-limits',
    faults: [],
    needsHealing: true,
    wrong: 'A worker that records its starts drops the earlier records.',
    patches: [{ module: `${folder}/worker/limits.ts`, find: '[...$usage.starts, $record]', replace: '[$record]' }],
  },
  {
    name: 'running-per-worker',
    workload: 'job-limits',
    faults: [],
    needsHealing: true,
    wrong: 'The limit on running jobs counts only those of the worker that claims.',
    patches: [
      {
        module: `${folder}/worker/limits.ts`,
        find: '$holder === $lease ? [] : $places',
        replace: "$holder !== '' ? [] : $places",
      },
    ],
  },
  {
    name: 'abort-overwritten',
    workload: 'sagas',
    faults: [],
    needsHealing: true,
    wrong: 'An action that completes overwrites an abort that came while it ran.',
    patches: [{ module: runner, find: '$tx.deleteVersion($key, $version);', replace: '' }],
  },
  {
    name: 'compensation-dropped',
    scenario: 'backlog',
    workload: 'sagas',
    faults: [],
    needsHealing: true,
    wrong: 'A compensation that fails permanently is skipped like a failed action.',
    patches: [
      {
        module: runner,
        find: '$state.cause === undefined && $step !== undefined && $mustCompensate',
        replace: '$step !== undefined && ($mustCompensate || $state.cause !== undefined)',
      },
    ],
  },
  {
    name: 'failed-step-compensated',
    scenario: 'backlog',
    workload: 'sagas',
    faults: [],
    needsHealing: true,
    wrong: 'A saga compensates the step that failed, although that step has no effect.',
    patches: [
      { module: runner, find: '$step.compensateOnFailure === true', replace: '$step.compensateOnFailure !== false' },
    ],
  },
  {
    name: 'relay-in-key-order',
    workload: 'outbox',
    faults: [],
    needsHealing: true,
    wrong: 'The relay forwards its backlog in the order of the keys instead of the commits.',
    patches: [{ module: `${folder}/relay/relay.ts`, in: 'add', find: '$entries.sort($order)', replace: '$entries' }],
  },
];
