/** Planted bugs in range reads at a timestamp, in transactions that list, in watches and in expiry. */
import type { PlantedBug } from '../bug.ts';

const answers = 'node/ranges/scan-answers.ts';
const bars = 'node/ranges/closed-timestamps.ts';
const ledger = 'node/commit/replica/ledger.ts';
const merge = 'node/ranges/merge.ts';
const rangeLocks = 'node/commit/replica/range-locks.ts';
const spans = 'node/store/history/deleted-spans.ts';
const scans = 'node/ranges/scans.ts';

export const listingBugs: readonly PlantedBug[] = [
  {
    name: 'answers-without-bar',
    workload: 'watches',
    faults: [],
    wrong: 'A replica answers at a read timestamp and then still votes for writes below it.',
    patches: [{ module: bars, find: '$ledger.readWatermarks.raiseBetween($first, $end, $at);', replace: '' }],
  },
  {
    name: 'bar-leaves-clock',
    workload: 'watches',
    faults: [],
    wrong: 'Closing a timestamp does not advance the clock, so a replica that resyncs from this one may vote below it.',
    patches: [{ module: bars, in: 'raise', find: '$clock.observe($at);', replace: '' }],
  },
  {
    name: 'bars-forgotten-on-restart',
    workload: 'watches',
    faults: ['crash-at-scan', 'crash-all'],
    wrong: 'No clock ceiling is written, so a restart loses the closed timestamps.',
    patches: [{ module: bars, find: '$ledger.enter([Kind.ceiling, $ceiling]);', replace: '' }],
  },
  {
    name: 'answers-past-undecided',
    workload: 'watches',
    faults: [],
    wrong: 'A replica does not wait for the writes that it voted for at or below the read timestamp.',
    patches: [{ module: answers, find: '$question.limit === 0 ? [] : writersIn($ledger, $range, $at)', replace: '[]' }],
  },
  {
    name: 'list-from-one-replica',
    workload: 'watches',
    faults: [],
    wrong: 'One replica of each group counts as a majority.',
    patches: [
      { module: scans, find: '$members.reduce($count, 0) >= $majority', replace: '$members.reduce($count, 0) >= 1' },
    ],
  },
  {
    name: 'answer-of-former-life',
    workload: 'watches',
    faults: ['crash-at-scan'],
    wrong: 'A reply counts although its session ended before the other replies arrived.',
    patches: [
      {
        module: scans,
        find: '$round.answers.delete($peer)',
        replace: "typeof $round.answers.get($peer) !== 'object' && $round.answers.delete($peer)",
      },
    ],
  },
  {
    name: 'no-gate-for-readers',
    workload: 'watches',
    faults: ['lost-at-scan'],
    wrong: 'A replica answers a node that does not yet know of a data loss.',
    patches: [{ module: answers, find: '$gate.isOpenTo($told)', replace: 'true' }],
  },
  {
    name: 'newest-passes-locks',
    workload: 'watches',
    faults: [],
    wrong:
      'The current read timestamp is chosen without waiting for write locks, whose holders may already be ' +
      'acknowledged.',
    patches: [{ module: answers, find: 'writersIn($ledger, $range, Number.POSITIVE_INFINITY)', replace: '[]' }],
  },
  {
    name: 'newest-by-askers-clock',
    scenario: 'laggingReplica',
    workload: 'watches',
    faults: [],
    wrong: 'The timestamp that the requester proposes is used as the current one.',
    patches: [{ module: answers, find: 'newestIn($store, $range, $least)', replace: '$least' }],
  },
  {
    name: 'instants-taken-for-one',
    workload: 'watches',
    faults: [],
    wrong: 'Replies for different read timestamps are merged.',
    patches: [{ module: scans, find: '$answer.at !== $at', replace: 'false' }],
  },
  {
    name: 'instant-of-client-believed',
    workload: 'watches',
    faults: [],
    wrong: 'Any timestamp that a client names is closed, even the maximum one.',
    patches: [
      {
        module: scans,
        find: 'if ($clock.isPlausible($instant)) return $then();',
        replace: 'if ($instant >= -1) return $then();',
      },
    ],
  },
  {
    name: 'page-beyond-first-end',
    workload: 'watches',
    faults: [],
    wrong: 'A merged page continues past the end of the shortest reply.',
    patches: [
      { module: merge, find: '$ends.sort().at($isReverse ? -1 : 0)', replace: '$ends.sort().at($isReverse ? 0 : -1)' },
    ],
  },
  {
    name: 'span-outlives-write',
    workload: 'watches',
    faults: [],
    wrong: 'A key that is written again stays in its span of deleted keys.',
    patches: [{ module: spans, find: '$isKept($span) && $isKept($frozen)', replace: 'true' }],
  },
  {
    name: 'span-skipped-in-the-past',
    scenario: 'shortSpans',
    workload: 'watches',
    faults: [],
    wrong: 'A read skips keys that were deleted after its timestamp.',
    patches: [{ module: spans, find: '$span.newest <= $at', replace: '$at >= 0' }],
  },
  {
    name: 'stored-spans-not-updated',
    workload: 'watches',
    faults: ['crash-in-checkpoint'],
    wrong: 'A crash during a checkpoint leaves stored spans that cover new rows.',
    patches: [{ module: 'node/store/history/mvcc.ts', find: 'this.deleted.putsBefore()', replace: '[]' }],
  },
  {
    name: 'omitted-tombstones-not-requested',
    workload: 'watches',
    faults: ['crash'],
    wrong: 'A value is listed although another replica may have omitted its tombstone.',
    patches: [{ module: scans, find: '$doubtful.length > 0', replace: 'false' }],
  },
  {
    name: 'skipped-versions-not-reported',
    workload: 'watches',
    faults: [],
    wrong: 'A replica does not report the versions of the tombstones that it skipped.',
    patches: [
      {
        module: 'node/store/history/pages.ts',
        find: 'const $upTo = Math.max($omitted, $skipped);',
        replace: 'const $upTo = $omitted;',
      },
    ],
  },
  {
    name: 'confirm-without-bar',
    workload: 'skew',
    faults: [],
    wrong: 'A read-only transaction closes no timestamp, so a snapshot may contradict it.',
    patches: [
      {
        module: 'node/commit/reads/quorum-reads.ts',
        find: '$bars?.raise($partition, $partition + 1, $at);',
        replace: '',
      },
    ],
  },
  {
    name: 'read-leaves-no-watermark',
    workload: 'skew',
    faults: [],
    wrong: 'A write may get a timestamp below that of a transaction which has read its key before.',
    patches: [{ module: ledger, find: 'this.raiseReadWatermark($partition, $timestamp);', replace: '' }],
  },
  {
    name: 'range-not-locked',
    workload: 'phantoms',
    faults: [],
    wrong: 'A listed range is validated but not locked.',
    patches: [{ module: ledger, find: 'this.rangeLocks.lock($txn, $body.ranges);', replace: '' }],
  },
  {
    name: 'range-passes-write-locks',
    workload: 'phantoms',
    faults: [],
    wrong: 'Range validation ignores write locks in the range.',
    patches: [
      {
        module: rangeLocks,
        in: 'objection',
        find: 'writersIn($votes, $range, Number.POSITIVE_INFINITY)',
        replace: 'writersIn($votes, $range, 0)',
      },
    ],
  },
  {
    name: 'range-never-stale',
    workload: 'phantoms',
    faults: [],
    wrong: 'Range validation ignores commits made since the list.',
    patches: [{ module: rangeLocks, find: 'hasChanged($store, $range, $range.at, $allowance)', replace: 'false' }],
  },
  {
    name: 'range-leaves-no-watermark',
    workload: 'phantoms',
    faults: [],
    wrong: 'A write may get a timestamp below that of a transaction which has listed its range before.',
    patches: [{ module: ledger, find: 'this.readWatermarks.raiseBetween($first, $end, $timestamp);', replace: '' }],
  },
  {
    name: 'watch-from-last-change',
    workload: 'watches',
    faults: [],
    wrong: 'A watch resumes from its last change, so an idle watch falls out of the history window.',
    patches: [
      {
        module: 'client/ranges/watch.ts',
        find: 'Math.max($since, $page.at)',
        replace: '$page.count === 0 ? $since : Math.max($since, $page.at)',
      },
    ],
  },
  {
    name: 'watch-skips-rest-of-version',
    scenario: 'shortPages',
    workload: 'watches',
    faults: [],
    wrong: 'A page that ends inside a version is treated as containing the whole version.',
    patches: [{ module: merge, find: 'upTo: $version - 1', replace: 'upTo: $version' }],
  },
  {
    name: 'one-clock-expires',
    workload: 'expiry',
    faults: ['clock-jump'],
    wrong: 'Replicas delete expired keys by the clock of the requesting node.',
    patches: [
      { module: 'node/commit/replica/participant.ts', find: 'this.$clock.ownWallMs < $parsed.dueMs', replace: 'false' },
    ],
  },
  {
    name: 'due-value-served',
    workload: 'expiry',
    faults: [],
    wrong: 'An expired value stays readable until the sweeper deletes it.',
    patches: [{ module: 'node/expiry/expiry.ts', in: 'deletes', find: '$dueMs <= $clock.wallMs', replace: 'false' }],
  },
  {
    name: 'operation-renews-expiry',
    workload: 'expiry',
    faults: [],
    wrong: 'Each atomic operation restarts the time to live of a value.',
    patches: [
      {
        module: 'node/commit/coordinator/operations.ts',
        find: '$dueMs === null ? $asItWas : withExpiry($result, ExpiryKind.at, $dueMs)',
        replace: '$asItWas',
      },
    ],
  },
];
