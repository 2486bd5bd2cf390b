/** Mistakes in how a transaction is decided: by its coordinator, and by whoever recovers it. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const rule = 'node/commit/protocols/dtp.ts';
const coordinator = 'node/commit/coordinator/coordinator.ts';
const recovery = 'node/commit/recovery/recovery.ts';
const participant = 'node/commit/replica/participant.ts';
const commit = 'client/transaction/commit.ts';

export const decidingBugs: readonly PlantedBug[] = [
  {
    name: 'recovery-aborts',
    faults: needs.recovery,
    wrong: 'Recovery aborts although all answers are OK: the coordinator may have committed on these very votes.',
    patches: [{ module: rule, find: 'return $timestamp;', where: ['let $timestamp = 0;'], replace: 'return ABORT;' }],
  },
  {
    name: 'fast-commit-by-majority',
    faults: needs.contention,
    wrong: 'A majority of OK votes commits at once: another majority need not show them to a recoverer.',
    patches: [{
      module: rule,
      find: '$groups.every(({ size: $size, ok: $ok }) => $ok === $size)', replace: '$groups.every(({ majority, ok }) => ok >= majority)',
    }],
  },
  {
    name: 'fast-commit-at-different-timestamps',
    faults: needs.contention,
    wrong: 'All voted OK, but at different timestamps: a recoverer that hears some of them decides another one.',
    patches: [{ module: rule, find: '$sameTimestamp && $groups.every($allOk)', replace: '$groups.every($allOk)' }],
  },
  {
    name: 'fast-commit-after-proposing-abort',
    faults: needs.contention,
    wrong: 'The coordinator has proposed to abort; then the missing OK votes arrive, and it commits.',
    patches: [{
      module: rule,
      find: '$proposed !== UNDECIDED',
      where: ['const $unanimous = $sameTimestamp && $groups.every($allOk);'],
      replace: '$proposed !== UNDECIDED && !$unanimous',
    }],
  },
  {
    name: 'one-no-aborts',
    faults: needs.contention,
    wrong: 'A single NO is taken for that of a majority: the OK votes of the others can be recovered into a commit.',
    patches: [{ module: rule, find: '$no >= $majority', replace: '$no > 0' }],
  },
  {
    name: 'slow-commit-without-acceptors',
    scenario: 'rivalProposals',
    faults: needs.recovery,
    wrong: 'The client is told that the transaction is committed when that is proposed, not when the acceptors have it.',
    patches: [{
      module: coordinator,
      find: '$running.proposedAtMs = $now;',
      where: ['$running.proposed = $decision'],
      replace: '$running.proposedAtMs = $now; if ($decision !== ABORT) $running.request.onOutcome($decision, $running.refusal);',
    }],
  },
  {
    name: 'recovery-ignores-accepted',
    faults: needs.recovery,
    wrong: 'Recovery looks at the votes alone, not at what acceptors have accepted from the coordinator or another recoverer.',
    patches: [{ module: rule, find: 'if ($accepted !== null) return $accepted;', replace: '' }],
  },
  {
    name: 'recovery-takes-oldest-accepted',
    scenario: 'rivalProposals',
    faults: needs.recovery,
    wrong: 'Of several accepted values recovery takes that of the lowest ballot.',
    patches: [{
      module: 'node/commit/protocols/protocol.ts',
      find: 'compareBallots($accepted, $highest) > 0', replace: 'compareBallots($accepted, $highest) < 0',
    }],
  },
  {
    name: 'recovery-at-smallest-timestamp',
    faults: needs.recovery,
    wrong: 'Recovery commits at the smallest of the timestamps voted: below what some replica already holds or told the client.',
    patches: [{
      module: rule,
      find: '$timestamp = Math.max($timestamp, $witness.timestamp)',
      replace: '$timestamp = $timestamp === 0 ? $witness.timestamp : Math.min($timestamp, $witness.timestamp)',
    }],
  },
  {
    name: 'recovery-at-coordinators-timestamp',
    faults: needs.recovery,
    wrong: 'Replicas tell a recoverer the timestamp that the coordinator proposed, not the one that they voted: below what some '
      + 'replica already holds.',
    patches: [{
      module: participant,
      find: '[Kind.prepared, $node, $incarnation, $number, $epoch, $protocol, $timestamp, $body]',
      where: ['const $timestamp = this.$ledger.timestampFor($parsed, $proposed);'],
      replace: '[Kind.prepared, $node, $incarnation, $number, $epoch, $protocol, $proposed, $body]',
    }],
  },
  {
    name: 'no-not-remembered',
    faults: needs.recovery,
    wrong: 'A replica that has voted NO, or not at all, says OK when a recoverer asks.',
    patches: [{
      module: participant, in: 'onRecover',
      find: 'const { timestamp: $timestamp, epoch: $epoch, protocol: $protocol, accepted: $accepted, body: $body } = $record;',
      where: ['$clock: HybridClock'],
      replace: `const { epoch: $epoch, protocol: $protocol, accepted: $accepted, body: $body } = $record;
    const $timestamp = $record.timestamp === 0 ? this.$clock.last : $record.timestamp;`,
    }],
  },
  {
    name: 'recovery-asks-home-group-alone',
    faults: needs.recovery,
    wrong: 'Recovery commits on the votes of the home group: another group may have refused, and the coordinator have aborted.',
    patches: [
      {
        module: rule,
        find: 'witnesses: ($coordinator, $groups) => $groups', replace: 'witnesses: ($coordinator, $groups) => $groups.slice(0, 1)',
      },
      {
        module: rule,
        find: 'const $ok = okVotesIn($group, $heard);',
        where: ['for (const $group of $groups) $count'],
        replace: 'if ($group !== $groups[0]) break; const $ok = okVotesIn($group, $heard);',
      },
    ],
  },
  {
    name: 'recovery-without-majority',
    faults: needs.recovery,
    wrong: 'Recovery decides when one acceptor has accepted its proposal.',
    patches: [{
      module: recovery, in: 'onAccepted',
      find: 'isQuorum($attempt.accepting, $hasAccepted)', replace: '$attempt.acceptedBy.size >= 1',
    }],
  },
  {
    name: 'vote-after-promise',
    faults: needs.recovery,
    wrong: 'A replica votes OK after it has promised a recoverer to vote no more.',
    patches: [{ module: participant, find: '$known !== undefined && $known.promised.round > 0 || $isFenced', replace: '$isFenced' }],
  },
  {
    name: 'accepts-below-promise',
    faults: needs.recovery,
    wrong: 'A replica accepts a proposal although it has promised a higher ballot.',
    patches: [{ module: participant, in: 'onAccept', find: '$promised.round > 0', replace: '$promised.round < 0' }],
  },
  {
    name: 'promise-taken-back',
    faults: needs.recovery,
    wrong: 'A replica promises a ballot below one that it has promised, and goes by that from then on.',
    patches: [
      { module: participant, in: 'onRecover', find: 'compareBallots($promised, $ballot) >= 0', replace: '$promised.round < 0' },
      {
        module: 'node/commit/replica/record.ts',
        find: 'if (compareBallots($ballot, $txn.promised) > 0) $txn.promised = $ballot;', replace: '$txn.promised = $ballot;',
      },
    ],
  },
  {
    name: 'orphans-presumed-aborted',
    faults: needs.recovery,
    wrong: 'A replica whose locks are held for long aborts the transaction by itself instead of recovering it.',
    patches: [{
      module: 'node/commit/recovery/orphans.ts',
      find: '$recovery.start($transaction, $why);',
      where: ['for (const $record of $ledger.undecided) $look'],
      replace: '$ledger.enter([4, $record.id.node, $record.id.incarnation, $record.id.number, 0, null]);',
    }],
  },
  {
    name: 'client-repeats-unknown-commit',
    workload: 'counter',
    faults: needs.recovery,
    wrong: 'A client whose session broke under its commit sends it again, as if it had been aborted.',
    patches: [{
      module: commit, in: 'lost',
      find: 'if (this.inFlight) this.$resolve(); else this.$route(null);', replace: 'this.$route(null);',
    }],
  },
  {
    name: 'client-repeats-unknown-operations',
    workload: 'counter',
    faults: needs.recovery,
    wrong: 'The same, but only for server-side operations: an increment counts twice.',
    patches: [{
      module: commit, in: 'lost',
      find: 'this.inFlight', where: ['$order: Order'], replace: 'this.inFlight && this.$order.operations === null',
    }],
  },
];
