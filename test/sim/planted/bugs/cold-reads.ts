/** Mistakes in reading a table that is not in memory. */
import type { PlantedBug } from '../bug.ts';

const gate = 'node/commit/replica/cold-gate.ts';
const pool = 'node/runtime/lmdb/page-source.ts';

const bug = (name: string, wrong: string, module: string, find: string, replace: string): PlantedBug => ({
  name,
  wrong,
  patches: [{ module, find, replace }],
});

export const coldReadBugs: readonly PlantedBug[] = [
  bug(
    'cold-outcome-overtakes',
    'An outcome overtakes its prepare, which waits for the table.',
    gate,
    'return [formatTxnId($id)];',
    'return [];',
  ),
  bug(
    'cold-key-overtaken',
    'A transaction overtakes a waiting one on the same key.',
    gate,
    '$ids.concat($body.readKeys, $body.writeKeys)',
    '$ids',
  ),
  bug(
    'cold-marks-overtake',
    'Marks overtake the outcomes that they cover.',
    gate,
    'if ($message[0] === Tag.marks) return $ahead;',
    '',
  ),
  bug(
    'cold-message-outlives-session',
    'A held message is handled after its session has ended.',
    gate,
    'this.$links.get($link.from) !== $link',
    'false',
  ),
  bug(
    'cold-prepare-with-later-losses',
    'A held prepare is judged by data losses that were reported after it.',
    gate,
    'this.$options.pass($from, $message, $incarnation, $told)',
    'this.$options.pass($from, $message, $incarnation, this.$options.gate.toldBy($from))',
  ),
  bug('cold-messages-unbounded', 'Held messages may fill the memory.', gate, '$link.bytes > heldBytesMax', 'false'),
  bug('prefetch-takes-all-threads', 'Prefetches leave no thread for the journal.', pool, '$running < $jobsMax', 'true'),
  bug(
    'closed-during-prefetch',
    'A table is closed while a thread reads it.',
    pool,
    '$exclusive.push(action)',
    'action()',
  ),
  bug(
    'skipped-rows-count-as-deleted',
    'Rows that were not in memory become a span of deleted keys.',
    'node/store/history/deleted-spans.ts',
    '$isUseless || this.$options.versions.cold.pages.hasSkipped',
    '$isUseless',
  ),
  bug(
    'skipped-version-not-kept',
    'A checkpoint leaves a replaced version out of the history if it was not in memory.',
    'node/store/history/history.ts',
    'if ($cold.pages.hasSkipped) return;',
    '',
  ),
  bug(
    'interrupted-scrub-counts-twice',
    'An interrupted scrub keeps the sum of the rows that it will read again.',
    'node/store/versions.ts',
    'this.$reading.copy()',
    'this.$reading',
  ),
  bug(
    'holds-absent-without-neighbours',
    'A damaged index row hides the holds of a partition.',
    'node/store/history/mvcc.ts',
    'this.index.provesAbsent($family)',
    'true',
  ),
  bug(
    'cold-peek-not-checked-again',
    'A replica answers after waiting for its table, although the key has moved meanwhile.',
    'node/commit/reads/quorum-reads.ts',
    'this.onPeek($from, $question, $answerTo)',
    'this.onPeek($from, $question.with(2, topology.epoch) as Peek, $answerTo)',
  ),
  bug(
    'cold-peek-outlives-session',
    'A replica answers a waiting read in a later session.',
    'node/commit/reads/quorum-reads.ts',
    'this.onPeek($from, $question, $answerTo)',
    'this.onPeek($from, $question)',
  ),
];
