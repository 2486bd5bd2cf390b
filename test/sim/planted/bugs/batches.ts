/** Mistakes about batches: in the names that their parts go by, and in what may follow one another within one. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const batches = 'node/commit/coordinator/batches.ts';
const commits = 'node/commit/coordinator/commits.ts';
const ledger = 'node/commit/replica/ledger.ts';
const record = 'node/commit/replica/record.ts';
const operations = 'node/commit/coordinator/server-side-operations.ts';
const participant = 'node/commit/replica/participant.ts';

export const batchBugs: readonly PlantedBug[] = [
  {
    name: 'part-recovered-alone',
    faults: needs.recovery,
    wrong: 'A replica that holds a batch tells who recovers a part of it that it has no vote, so the part may be aborted by its '
      + 'name although the batch commits.',
    patches: [
      {
        module: participant, in: 'onAccept',
        find: 'if (this.$answerBatched($from, $id)) return;',
        where: ['[Tag.accepted, $node, $incarnation, $number, $round, $proposer]', '$ledger: Ledger', '$outbox: Outbox'],
        replace: `const plantedBatch = this.$ledger.find($id);
    if (plantedBatch !== undefined && plantedBatch.id.number !== $number) {
      return void this.$outbox.send($from, [Tag.accepted, $node, $incarnation, $number, $round, $proposer]);
    }`,
      },
      {
        module: participant, in: 'onRecover',
        find: 'if (this.$answerBatched($from, $id)) return;',
        where: ['[Kind.promised, $node, $incarnation, $number, $round, $proposer]', '$ledger: Ledger', '$outbox: Outbox'],
        replace: `const plantedBatch = this.$ledger.find($id);
    if (plantedBatch !== undefined && plantedBatch.id.number !== $number) {
      const plantedVote = [Vote.none, 0, 0, 0, -1, '', UNDECIDED, null] as const;
      return void this.$outbox.send($from, [Tag.promise, $node, $incarnation, $number, $round, $proposer, ...plantedVote]);
    }`,
      },
    ],
  },
  {
    name: 'parts-not-found',
    faults: needs.recovery,
    wrong: 'A replica finds a batch under the number that it goes by alone, and knows nothing of the others.',
    patches: [{ module: ledger, find: 'if ($known === undefined) $life.records.set($number, $batch);', replace: '' }],
  },
  {
    name: 'votes-past-promised-part',
    faults: needs.recovery,
    wrong: 'A replica votes OK on a batch after it has promised a recoverer of one of its parts never to have a vote.',
    patches: [{
      module: participant, in: 'onPrepare',
      find: 'if (this.$ledger.find($part) !== undefined) return $refusal;', replace: '',
    }],
  },
  {
    name: 'part-not-retained',
    faults: needs.recovery,
    wrong: 'Of a batch only the outcome of the transaction that it goes by is retained, so a client that asks late for another one '
      + 'is told that it was aborted.',
    patches: [{
      module: ledger,
      find: 'if ($body.others.length > 0) this.$retained.addMembers($id, $body.others, $timestamp, $step, this.$nowMs());', replace: '',
    }],
  },
  {
    name: 'batch-forgets-its-parts',
    faults: needs.restarts,
    wrong: 'The outcome of a batch that is journalled again before its segment goes does not name the parts, so a restart brings '
      + 'it back without them.',
    patches: [{ module: record, find: '$others.length === 0 ? $outcome : $outcomeWithParts', replace: '$outcome' }],
  },
  {
    name: 'parts-gone-with-the-vote',
    faults: needs.restarts,
    wrong: 'A restart reads an outcome that names no parts, for the vote did, whose segment has gone, and does not look at the one '
      + 'that was journalled again instead of the vote.',
    patches: [{
      module: ledger,
      find: 'return this.$index($txn, $others);',
      where: ['invariant($txn.outcome === $decision, $fault, $id, $outcome, $decision)'],
      replace: 'return;',
    }],
  },
  {
    name: 'batch-by-its-first-number',
    faults: needs.recovery,
    wrong: 'A batch goes by the number of its first transaction, so a replica may forget it while another one of it is not '
      + 'finished, as if that had never begun.',
    patches: [
      {
        module: batches,
        find: '$parts.reduce(($highest, $part) => $part.number > $highest.number ? $part : $highest)', replace: '$parts[0]!',
      },
      { module: ledger, find: '$record.outcome === UNDECIDED ? $record.id.number : $number', replace: '$record.id.number' },
      { module: ledger, find: 'if ($record.id.number !== $number) continue;', replace: '' },
    ],
  },
  {
    name: 'follows-and-reads-nothing-alone',
    workload: 'counter',
    faults: needs.contention,
    wrong: 'What touches several groups follows others, too, and then travels alone: what it followed may come later, or never.',
    patches: [{
      module: batches,
      find: '$keys.length <= $keysMax && $topology.groupsOf($partitions).length === 1', replace: '$keys.length <= $keysMax',
    }],
  },
  {
    name: 'follows-what-it-has-not-read',
    workload: 'counter',
    faults: needs.contention,
    wrong: 'What has read by itself follows others as operations do, although it has not seen what they leave.',
    patches: [{ module: commits, find: 'mayFollow: $hasReadNothing && $isSmall', replace: 'mayFollow: $isSmall' }],
  },
  {
    name: 'follows-the-committed',
    workload: 'counter',
    faults: needs.contention,
    wrong: 'An operation that follows others in a batch is applied to the committed value, not to what they leave.',
    patches: [{ module: operations, find: '$batches.uncommittedValue($key, $protocol) ?? $committed', replace: '$committed' }],
  },
  {
    name: 'sets-share-a-version',
    faults: needs.contention,
    wrong: 'Sets of one key follow each other in an ordinary batch, so all their callers are told the version of the last one.',
    patches: [{ module: batches, find: '$open.needsOrder ||= $sharesKey;', replace: '' }],
  },
  {
    name: 'member-reported-at-the-decision',
    faults: needs.recovery,
    wrong: 'A replica that is asked for a member of an ordered batch reports the version of the first member.',
    patches: [{ module: record, find: '$isOrdered ? Math.max(0, $others.indexOf($number)) : 0', replace: '0' }],
  },
  {
    name: 'last-of-two-reads-counts',
    faults: needs.contention,
    wrong: 'Two that have read different versions of a key travel together, and only what the last one has read has to be current.',
    patches: [{ module: batches, find: '($open.$read.get($key) ?? $versions[$keys.indexOf($key)]) !== $versions[$i]', replace: 'false' }],
  },
];
