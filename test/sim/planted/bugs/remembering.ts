/** Mistakes in what must outlive a crash, and in what may be forgotten when. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const ledger = 'node/commit/replica/ledger.ts';
const participant = 'node/commit/replica/participant.ts';

export const rememberingBugs: readonly PlantedBug[] = [
  {
    name: 'vote-before-flush',
    faults: needs.restarts,
    wrong: 'An OK vote leaves before its record is on the disk.',
    patches: [{
      module: participant, in: 'onPrepare',
      find: 'this.$afterwards($from, this.$accept($message, $vote), $isForeground)', where: ['$outbox: Outbox'],
      replace: 'this.$outbox.send($from, this.$accept($message, $vote))',
    }],
  },
  {
    name: 'promise-before-flush',
    faults: needs.restarts,
    wrong: 'A promise to a recoverer leaves before its record is on the disk.',
    patches: [{
      module: participant, in: 'onRecover',
      find: 'this.$afterwards($from, $promise);', where: ['$outbox: Outbox'], replace: 'void this.$outbox.send($from, $promise);',
    }],
  },
  {
    name: 'acceptance-before-flush',
    faults: needs.restarts,
    wrong: 'An acceptance leaves before its record is on the disk.',
    patches: [{
      module: participant, in: 'onAccept',
      find: 'this.$afterwards($from, $accepted, $isForeground);', where: ['$outbox: Outbox'],
      replace: 'void this.$outbox.send($from, $accepted);',
    }],
  },
  {
    name: 'locks-forgotten-on-restart',
    faults: needs.restarts,
    wrong: 'A restart brings votes back, but not the locks that go with them.',
    patches: [{
      module: ledger, in: 'replay',
      find: 'this.$apply($record);',
      replace: `this.$apply($record);
    if ($record[0] === Kind.prepared) {
      const plantedTxn = this.find({ node: $record[1], incarnation: $record[2], number: $record[3] });
      const plantedBody = this.parse($record[7]);
      for (const plantedKey of [...plantedBody.readKeys, ...plantedBody.writeKeys]) {
        if (plantedTxn !== undefined) this.locks.release(plantedKey, plantedTxn, []);
      }
    }`,
    }],
  },
  {
    name: 'promises-forgotten-on-restart',
    faults: needs.restarts,
    wrong: 'A restart brings promises not back.',
    patches: [{
      module: ledger, in: 'replay',
      find: 'this.$apply($record);', replace: 'if ($record[0] === Kind.promised) return; this.$apply($record);',
    }],
  },
  {
    name: 'acceptances-forgotten-on-restart',
    scenario: 'restartedAcceptor',
    faults: needs.restarts,
    wrong: 'A restart brings acceptances not back.',
    patches: [{
      module: ledger, in: 'replay',
      find: 'this.$apply($record);', replace: 'if ($record[0] === Kind.accepted) return; this.$apply($record);',
    }],
  },
  {
    name: 'incarnation-not-counted',
    faults: needs.restarts,
    wrong: 'A node that restarts takes the same incarnation again, so its transactions get names that were used before.',
    patches: [{
      module: 'node/store/identity/next-identity.ts',
      find: 'incarnation: $facts.incarnation + 1', replace: 'incarnation: $facts.incarnation',
    }],
  },
  {
    name: 'finished-without-lagging-replica',
    faults: needs.recovery,
    wrong: 'A coordinator finishes a transaction without a replica that was sent its prepare but has not voted yet.',
    patches: [{
      module: 'node/commit/coordinator/coordinator.ts', find: '$running.isAnswerDue = true;',
      replace: '$running.isAnswerDue = true; $running.members.forEach((id, i) => $running.votes[i] || $running.unacknowledged.delete(id));',
    }],
  },
  {
    name: 'late-prepare-after-data-loss',
    faults: needs.lostDisks,
    wrong: 'A spared replica is sent a prepare after the news of a data loss, so the vote gate lets it pass.',
    patches: [{ module: 'node/commit/coordinator/coordinator.ts', find: '$losses === ($known?.dataLossCount ?? 0)', replace: '$losses >= 0' }],
  },
  {
    name: 'watermark-passes-undecided',
    faults: needs.recovery,
    wrong: 'A coordinator’s watermark says that all below is decided, and some of it is not.',
    patches: [
      {
        module: 'node/commit/coordinator/coordinator.ts', in: 'marks',
        find: "for (const $running of this.$all.values()) if ($running.phase !== 'decided') $watermark = $lower;", replace: '',
      },
      {
        module: 'node/commit/coordinator/commits.ts', in: 'lowestPending',
        find: "$state === 'waiting' || $state === 'running'", replace: "$state === 'waiting'",
      },
    ],
  },
  {
    name: 'exceptions-ignored',
    faults: needs.recovery,
    wrong: 'Replicas forget a decided transaction although some replica has not acknowledged its outcome.',
    patches: [{
      module: 'node/commit/replica/coordinator-histories.ts',
      find: '$number < this.watermark && !this.exceptions.has($number)', replace: '$number < this.watermark',
    }],
  },
  {
    name: 'closed-too-early',
    faults: needs.recovery,
    wrong: 'A dead coordinator’s life is closed when those have spoken that have nothing undecided of it; the others aren’t awaited.',
    patches: [{
      module: 'node/rejoin/closed-incarnations.ts',
      find: '$topology.active.filter($isAwaited).map(($id) => $claimants.get($id) ?? 0)', replace: '[...$claimants.values()]',
    }],
  },
  {
    name: 'outcomes-not-retained',
    faults: needs.recovery,
    wrong: 'A finished transaction’s outcome is forgotten at once, so a client that asks late is told that it was aborted.',
    patches: [{ module: ledger, find: 'this.$retained.add($id, $timestamp, this.$nowMs());', where: ['$id: TxnId'], replace: '' }],
  },
  {
    name: 'outcomes-lost-on-restart',
    faults: needs.restarts,
    wrong: 'Retained outcomes that were checkpointed are not read back.',
    patches: [{
      module: 'node/commit/replica/retention.ts', in: 'restore',
      find: 'this.$lifeOf($name).$chunks.set($index, $chunk);', replace: '',
    }],
  },
  {
    name: 'one-replica-says-aborted',
    faults: needs.recovery,
    wrong: 'One replica of the home group that has no commit of that name is enough for an abort: it may never have heard of it.',
    patches: [{
      module: 'node/commit/recovery/recovery.ts',
      find: '$isFinished && $isKnown ? $groups.slice(0, 1) : $witnessing',
      replace: '$isFinished ? $groups.slice(0, 1).map((group) => ({ ...group, majority: 1 })) : $witnessing',
    }],
  },
];
