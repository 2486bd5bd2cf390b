/** Planted bugs in keeping history and in transferring it from sync sources. */
import type { PlantedBug } from '../bug.ts';

const answers = 'node/ranges/scan-answers.ts';
const history = 'node/store/history/history.ts';
const horizon = 'node/ranges/horizon.ts';
const past = 'node/store/history/mvcc.ts';
const takeover = 'node/ranges/history-transfer.ts';

export const keepingBugs: readonly PlantedBug[] = [
  {
    name: 'late-version-dropped',
    workload: 'watches',
    faults: ['cut-at-message', 'crash'],
    wrong: 'A version is not kept if its outcome arrives after repair has delivered a newer one.',
    patches: [{ module: past, in: 'committed', find: '$version < $newest', replace: 'false' }],
  },
  {
    name: 'healed-version-no-change',
    scenario: 'repairBeforeDecision',
    workload: 'watches',
    faults: ['cut-at-message', 'crash'],
    wrong: 'A replica records no change for a commit whose version it already received through repair.',
    patches: [
      {
        module: 'node/store/versions.ts',
        in: 'install',
        find: "$origin === 'copy'",
        where: ['const $isNewer = this.$take($partition, $key, $covered, $version, $value);'],
        replace: "$origin === 'copy' || !$isNewer",
      },
    ],
  },
  {
    name: 'cached-family-stays',
    workload: 'phantoms',
    faults: [],
    wrong: 'A family stays in the cache when one of its keys changes.',
    patches: [{ module: past, in: 'replacing', find: 'this.families.changed($key);', replace: '' }],
  },
  {
    name: 'history-goes-unnoticed',
    workload: 'watches',
    faults: [],
    wrong: 'Old versions are dropped for lack of space, but reads at their timestamps are still answered.',
    patches: [{ module: history, find: 'this.raiseFloor(this.$runs.shift().latest);', replace: 'this.$runs.shift();' }],
  },
  {
    name: 'window-cut-short',
    workload: 'watches',
    faults: [],
    wrong: 'Old versions are dropped before the history window has passed.',
    patches: [
      {
        module: horizon,
        find: 'Math.min(this.$begin, $held, this.$options.closedTimestamps.servableUpTo)',
        replace: 'Math.min(this.$options.clock.now - 4_000_000, $held)',
      },
    ],
  },
  {
    name: 'hold-ignored',
    workload: 'watches',
    faults: [],
    wrong: 'A snapshot that is in use expires with the history window.',
    patches: [{ module: horizon, find: '$outbox.send($node, [Tag.hold, $instant, $isBackup]);', replace: '' }],
  },
  {
    name: 'collected-within-window',
    workload: 'watches',
    faults: [],
    wrong: 'Tombstones are collected as soon as all replicas have them, which discards history.',
    patches: [
      {
        module: 'node/anti-entropy/tombstone-collection.ts',
        find: 'this.$options.isPastOver?.($at) === false',
        replace: 'false',
      },
    ],
  },
  {
    name: 'index-after-data',
    needsHealing: true,
    workload: 'watches',
    faults: ['crash-in-checkpoint'],
    wrong: 'Index rows are written after the data, so a crash in between hides keys from lists.',
    patches: [
      { module: past, find: 'this.index.write($keys)', replace: '[]' },
      {
        module: past,
        find: 'after: this.$after($progress)',
        replace:
          'after: (function* (a: Iterable<Step>, b: Iterable<Step>) { yield* a; yield* b; })(this.index.write(1), this.$after($progress))',
      },
    ],
  },
  {
    name: 'lists-out-of-sync',
    workload: 'watches',
    faults: ['lost-disk'],
    wrong: 'A replica that has lost its data answers range reads immediately.',
    patches: [{ module: answers, find: '!$syncState.isInSync($partition)', replace: 'false' }],
  },
  {
    name: 'past-trusted-after-loss',
    scenario: 'twoLostDisks',
    workload: 'watches',
    faults: ['lost-disk'],
    wrong: 'A replica that has lost its data skips the history transfer but still answers historical reads.',
    patches: [{ module: takeover, in: 'take', find: '!$past.isKept', replace: '$past.isKept' }],
  },
  {
    name: 'past-void-after-move',
    workload: 'watches',
    faults: ['membership'],
    wrong: 'The history of a new replica starts when it joins, so membership changes end snapshots and watches.',
    patches: [
      {
        module: takeover,
        find: '$history.raiseFloor(Math.min($floor, $newest), $partition)',
        replace: '$history.raiseFloor($newest, $partition)',
      },
    ],
  },
  {
    name: 'takeover-without-floor',
    workload: 'watches',
    faults: ['membership'],
    wrong: 'A new replica answers at timestamps that its sync sources no longer had history for.',
    patches: [{ module: takeover, find: '$history.raiseFloor(Math.min($floor, $newest), $partition);', replace: '' }],
  },
  {
    name: 'takeover-without-changes',
    workload: 'watches',
    faults: ['membership'],
    wrong: 'Transferred history is visible to lists but is not delivered to watches.',
    patches: [{ module: takeover, find: 'if ($version > $floor) $history.note($change);', replace: '' }],
  },
  {
    name: 'takeover-of-one-version',
    workload: 'watches',
    faults: ['membership'],
    wrong: 'A sync source sends only one earlier version of each key.',
    patches: [
      {
        module: takeover,
        find: '$history.entriesBetween($key, $floor, $below, $head)',
        replace: '[...$history.entriesBetween($key, $floor, $below, $head)].slice(0, 1)',
      },
    ],
  },
];
