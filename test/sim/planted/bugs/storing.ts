/** Mistakes in the store: journal, overlay, checkpoints, digests. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const checkpoint = 'node/store/checkpoint/checkpoint.ts';
const versions = 'node/store/versions.ts';
const journal = 'node/store/journal/journal.ts';
const segments = 'node/store/journal/segments.ts';

export const storingBugs: readonly PlantedBug[] = [
  {
    name: 'trimmed-before-checkpoint',
    faults: needs.restarts,
    wrong: 'The journal is trimmed when a checkpoint begins, not when it is durable.',
    patches: [{
      module: checkpoint,
      find: '$journal.whenDurable($next)',
      where: ['const $first = $journal.segment;'],
      replace: '$journal.whenDurable(() => { $journal.trim($first); $next(); })',
    }],
  },
  {
    name: 'journal-begins-too-late',
    faults: needs.restarts,
    wrong: 'The first slice of a checkpoint already says that the journal counts only from the present segment on.',
    patches: [{
      module: checkpoint,
      find: 'let $slice = $emptySlice();',
      where: ['$slice.$puts.push($syncState.putAtCheckpointEnd(), $parts.journalFrom($first))'],
      replace: 'let $slice = $emptySlice(); $slice.$puts.push($parts.journalFrom($first));',
    }],
  },
  {
    name: 'carried-records-dropped',
    faults: needs.restarts,
    wrong: 'Records of undecided transactions are not journalled again before their segment goes.',
    patches: [{
      module: checkpoint,
      find: 'for (const $record of $owner.carry($first)) $journal.append($record);', replace: '$owner.carry($first);',
    }],
  },
  {
    name: 'overlay-dropped-early',
    faults: needs.contention,
    wrong: 'The overlay lets its versions go before the table has them.',
    patches: [{
      module: checkpoint,
      find: 'const $state = $owner.persist();',
      where: ['const $side = $parts.past.freeze($allocate, $sliceKeys);'],
      replace: '$parts.versions.overlay.drop(); const $state = $owner.persist();',
    }],
  },
  {
    name: 'head-cache-not-refreshed',
    faults: needs.contention,
    wrong: 'A checkpoint writes newer rows than those whose versions are remembered.',
    patches: [{ module: checkpoint, find: '$heads.update($key, $head);', replace: '' }],
  },
  {
    name: 'table-ahead-of-journal',
    scenario: 'overtakenJournals',
    workload: 'ring',
    faults: needs.restarts,
    needsHealing: true,
    wrong: 'A checkpoint doesn’t wait for the journal: the table may have versions whose outcome a crash takes back.',
    patches: [{ module: checkpoint, find: '$journal.whenDurable($next)', replace: '$next()' }],
  },
  {
    name: 'digest-without-tombstones',
    workload: 'tokens',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'Deleting a key doesn’t change the digest, so a replica that missed it never learns of it.',
    patches: [{
      module: versions,
      find: 'this.digests.changeKey($partition, $leaf, $itemA, $itemB, $wasA, $wasB);',
      where: ['value: $value'],
      replace: 'if ($value !== null) this.digests.changeKey($partition, $leaf, $itemA, $itemB, $wasA, $wasB);',
    }],
  },
  {
    name: 'outcome-replayed-without-writes',
    faults: needs.restarts,
    needsHealing: true,
    wrong: 'A restart applies the writes that stand in the outcome’s own record, and forgets those that were journalled with the vote.',
    patches: [{
      module: 'node/commit/replica/ledger.ts', in: 'replay',
      find: 'this.$apply($record);',
      where: ['if ($isLocked) this.$unlock($each, this.parse($each.body));'],
      replace: `if ($record[0] === Kind.outcome && $record[5] === null) {
      const plantedTxn = this.find({ node: $record[1], incarnation: $record[2], number: $record[3] });
      if (plantedTxn?.state === 'prepared' && plantedTxn.body !== null) {
        this.$unlock(plantedTxn, this.parse(plantedTxn.body));
        plantedTxn.body = null;
      }
    }
    this.$apply($record);`,
    }],
  },
  {
    name: 'torn-tail-believed',
    faults: needs.restarts,
    wrong: 'A block of the journal is believed without looking at its checksum.',
    patches: [{
      module: 'node/store/journal/block.ts',
      find: '$end > $file.length || $checksum($file, $offset, $payload) !== $written', replace: '$end > $file.length',
    }],
  },
  {
    name: 'exchange-overlooks-leaves',
    scenario: 'missedWrites',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'Anti-entropy compares all but the last child of each node of the tree.',
    patches: [{
      module: 'node/anti-entropy/exchange-walk.ts',
      find: '$child * shortBytes < $ours.length', replace: '($child + 1) * shortBytes < $ours.length',
    }],
  },
  {
    name: 'failed-flush-repeated',
    faults: needs.failingDisks,
    wrong: 'After a failed write of the journal only its flush is asked for again, and believed: what the disk had dropped is not there.',
    patches: [{
      module: journal,
      find: 'this.$environment.after($pauseMs, () => this.$attempt($payload))',
      where: ['$error === undefined ? this.$written($bytes) : $failed'],
      replace: 'this.$environment.after($pauseMs, () => this.$written($payload.length))',
    }],
  },
  {
    name: 'failed-file-written-on',
    faults: needs.failingDisks,
    wrong: 'After a failed write the journal goes on in the same file, behind the place where it failed.',
    patches: [
      { module: segments, in: 'write', find: 'if ($error === undefined) this.$offset = $end;', replace: 'this.$offset = $end;' },
      {
        module: segments, in: 'abandon',
        find: 'if (this.$current !== null) this.$leave(0);',
        where: [
          '$disk: Disk', 'segmentName(this.$sequence)', 'this.$current?.$log.close()', 'this.$offset + $size <= this.$current.$fileBytes',
        ],
        replace: `if (this.$current === null) return;
    const plantedBytes = this.$current.$fileBytes;
    this.$current.$log.close();
    this.$current = { $log: this.$disk.openLog(segmentName(this.$sequence), plantedBytes), $fileBytes: plantedBytes };`,
      },
    ],
  },
  {
    name: 'told-before-rewritten',
    faults: needs.failingDisks,
    wrong: 'Who waits for records whose write failed is told that they are durable before they are written again.',
    patches: [{
      module: journal,
      find: 'this.$segments.abandon();',
      where: [
        'const $batch = this.$waiting.at(-1) ?? this.$underWay;',
        'if ($batch !== null) $batch.$actions.push($action); else $otherwise',
      ],
      replace: 'this.$segments.abandon(); for (const plantedAction of this.$underWay!.$actions.splice(0)) plantedAction();',
    }],
  },
  {
    name: 'trimmed-after-failed-batch',
    faults: needs.failingDisks,
    wrong: 'A checkpoint goes on, and the journal is trimmed, although the table has refused a slice.',
    patches: [{
      module: 'node/store/checkpoint/table-writer.ts',
      find: 'if ($error !== undefined) return this.$failed($error);',
      where: ['$health: DiskHealth'],
      replace: "if ($error !== undefined) void this.$health.failed('table', $error);",
    }],
  },
  {
    name: 'unable-and-silent',
    faults: needs.failingDisks,
    needsHealing: true,
    wrong: 'A replica whose disk takes no writes turns outcomes away and does not say so: their coordinator waits for it for ever.',
    patches: [{
      module: 'node/commit/replica/participant.ts',
      find: 'return $from === $node ? this.$voteNo($from, $id, Vote.unable, 0) : undefined;', replace: 'return;',
    }],
  },
];
