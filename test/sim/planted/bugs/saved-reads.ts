/** Mistakes about the reads that transactions save, and about the report of their conflicts. */
import type { PlantedBug } from '../bug.ts';

export const savedReadBugs: readonly PlantedBug[] = [
  {
    name: 'risked-rows-unchecked',
    wrong: 'A row that the cache serves despite a risk is not validated.',
    patches: [
      {
        module: 'client/transaction/footprint.ts',
        in: 'order',
        find: "$entry.read === 'seen'",
        replace: "$entry.read === 'seen' && !($entry.isCached && this.#risk > 0)",
      },
    ],
  },
  {
    name: 'stale-shares-unbounded',
    wrong: 'The cache keeps an estimate for any number of spaces.',
    patches: [{ module: 'client/transaction/stale-shares.ts', find: '$shares.size < $max', replace: 'true' }],
  },
  {
    name: 'kept-reads-unchecked',
    wrong: 'A read that a rerun has kept is not validated.',
    patches: [
      {
        module: 'client/transaction/footprint.ts',
        in: 'order',
        find: "$entry.read === 'seen'",
        replace: "$entry.read === 'seen' && !(this.#listed.length > 0 && this.#carried?.rows.has($entry.key))",
      },
    ],
  },
  {
    name: 'kept-page-gets-new-timestamp',
    wrong: 'A kept page is validated from the time of the rerun.',
    patches: [
      {
        module: 'client/ranges/attempt-lists.ts',
        find: '$pager.firstAt ?? $version',
        replace: 'Math.max($pager.firstAt ?? $version, this.presumedVersion - instantAt(100) + instantAt(0))',
      },
    ],
  },
  {
    name: 'kept-page-behind-new-page',
    wrong: 'A list continues with kept pages after a new one.',
    patches: [
      {
        module: 'client/ranges/list-pages.ts',
        in: 'asking',
        find: 'if (!$isRepeated) $earlier = undefined;',
        replace: '',
      },
    ],
  },
  {
    name: 'expiring-page-kept',
    wrong: 'A rerun keeps a page whose rows may have expired.',
    patches: [
      { module: 'client/ranges/list-pages.ts', in: 'outside', find: '!$answered.some(mayExpire)', replace: 'true' },
    ],
  },
  {
    name: 'expiring-read-kept',
    wrong: 'A rerun keeps a read that may have expired.',
    patches: [
      { module: 'client/transaction/carried.ts', in: 'offeredBy', find: '!hasExpiry($value)', replace: 'true' },
    ],
  },
  {
    name: 'unread-value-kept',
    wrong: 'A rerun takes the placeholder of a value that was never read for the value.',
    patches: [
      { module: 'client/transaction/footprint.ts', in: 'carriedAfter', find: '$value !== unread', replace: 'true' },
    ],
  },
  {
    name: 'unsent-change-counts-as-unchanged',
    wrong: 'A changed read whose value cannot be sent is reported as unchanged.',
    patches: [
      {
        module: 'node/commit/coordinator/contention/rerun-values.ts',
        in: 'changedReads',
        find: '$fresh.length === 3 * $keys.length',
        replace: 'true',
      },
    ],
  },
  {
    name: 'foreign-keys-count-as-unchanged',
    wrong: 'A coordinator reports keys as unchanged of which it has no copy.',
    patches: [
      {
        module: 'node/commit/coordinator/contention/rerun-values.ts',
        in: 'changedReads',
        find: '!$partitions.every($isServed)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'foreign-ranges-count-as-unchanged',
    wrong: 'A coordinator reports a range as unchanged of which it has only a part.',
    patches: [
      {
        module: 'node/commit/coordinator/contention/rerun-values.ts',
        in: 'unchangedRanges',
        find: '$topology.own.length === $topology.view.partitions',
        replace: 'true',
      },
    ],
  },
  {
    name: 'changes-sent-unasked',
    wrong: 'A client that has not asked for it gets only the changed reads.',
    patches: [
      {
        module: 'node/commit/coordinator/commits.ts',
        find: '$wants ? changedReads($body, $options) : null',
        replace: 'changedReads($body, $options)',
      },
    ],
  },
  {
    name: 'reuse-after-any-loss',
    wrong: 'A rerun keeps reads and pages however often it has lost.',
    patches: [{ module: 'client/transaction/losses.ts', find: '$attempts <= reusingLossesMax', replace: 'true' }],
  },
  {
    name: 'presumption-unchecked',
    wrong: 'The absence of a row that is presumed new is not validated.',
    patches: [
      { module: 'client/transaction/footprint.ts', in: 'order', find: "$entry.read === 'presumed'", replace: 'false' },
    ],
  },
  {
    name: 'presumption-shown-to-rerun',
    wrong: 'A rerun reads a key as absent because the lost attempt presumed that.',
    patches: [
      {
        module: 'client/transaction/footprint.ts',
        in: 'carriedAfter',
        find: "$onlyChanged === true && $read === 'seen'",
        replace: "($onlyChanged === true && $read === 'seen') || $read === 'presumed'",
      },
    ],
  },
  {
    name: 'presumption-in-last-attempt',
    wrong: 'A wrong presumption uses up the last attempt.',
    patches: [{ module: 'client/layers/indexes/inserts.ts', find: '$attempt.attemptsLeft >= $min', replace: 'true' }],
  },
  {
    name: 'index-rows-unchecked',
    wrong: 'A row that came with its index entry is not validated.',
    patches: [
      {
        module: 'client/transaction/footprint.ts',
        in: 'order',
        find: "$entry.read === 'seen'",
        replace: "$entry.read === 'seen' && this.#indexRows?.has($entry.key) !== true",
      },
    ],
  },
  {
    name: 'index-rows-without-right',
    wrong: 'A node sends the rows of index entries to a user who may not read them.',
    patches: [
      {
        module: 'node/ranges/index-rows.ts',
        in: 'rowsBehind',
        find: '$client.mayRead?.($key) !== true',
        replace: 'false',
      },
    ],
  },
  {
    name: 'lookup-rows-without-right',
    wrong: 'A page outside a transaction has rows that its user may not read.',
    patches: [{ module: 'node/ranges/client-ranges.ts', find: '$client.mayRead?.($key) === true', replace: 'true' }],
  },
  {
    name: 'point-row-without-right',
    wrong: 'A unique entry brings a row that its user may not read.',
    patches: [{ module: 'node/ranges/unique-entry.ts', find: '$client.mayRead?.($key) !== true', replace: 'false' }],
  },
  {
    name: 'index-rows-of-system',
    wrong: 'A node follows an index entry to a system key.',
    patches: [
      { module: 'client/formats/index-entry.ts', find: 'isTupleKey($key)', replace: 'true' },
      { module: 'client/formats/index-entry.ts', in: 'rowKeyAt', find: 'mayPointTo($a, $b, $c, $d)', replace: 'true' },
    ],
  },
  {
    name: 'conflicts-without-right',
    wrong: 'The status names conflicting keys that its viewer may not read.',
    patches: [
      {
        module: 'node/commit/coordinator/contention/recent-conflicts.ts',
        in: 'report',
        find: '$counts.filter($mayRead)',
        replace: '$counts',
      },
    ],
  },
];
