/**
 * Mistakes to plant, because an explorer that has never found a bug proves nothing. Each is a plausible mistake that
 * needs no change to the sources: a different rule, a disk that reports a flush too early, state lost in memory or in a
 * restart, or an extra message.
 */
import { Tag } from '../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Decision } from '../../../client/wire/messages/transaction.ts';
import { Kind } from '../../../node/store/records.ts';
import { dtp as dtpRule } from '../../../node/commit/protocols/dtp.ts';
import {
  coordinatorAlone,
  highestAccepted,
  type Progress,
  type Step,
} from '../../../node/commit/protocols/protocol.ts';
import { batchMistakes } from './batch-mistakes.ts';
import { healingMistakes } from './healing-mistakes.ts';
import { holdMistakes } from './hold-mistakes.ts';
import { endorsementMistakes } from './endorsement-mistakes.ts';
import { listMistakes } from './list-mistakes.ts';
import type { Mistake } from './mistake.ts';
import { moveMistakes } from './move-mistakes.ts';
import { roundMistakes } from './round-mistakes.ts';

const voting = ({ proposed }: Progress): boolean => proposed === UNDECIDED;
const decide = (decision: Decision) => ({ kind: 'decide', decision }) as const;
const atOnce = (step: Step): Step => (step.kind === 'propose' ? decide(step.decision) : step);

export const mistakes = {
  'majority-is-fast': {
    protocol: 'dtp',
    says: 'commits fast with a majority',
    rule: (rule) => ({
      ...rule,
      next: (progress) => {
        const isMajority = voting(progress) && progress.groups.every(({ ok, majority }) => ok >= majority);
        return isMajority ? decide(progress.maxTimestamp) : rule.next(progress);
      },
    }),
  },
  'unequal-is-fast': {
    protocol: 'dtp',
    says: 'commits fast at the largest of different timestamps',
    rule: (rule) => ({ ...rule, next: (progress) => rule.next({ ...progress, sameTimestamp: true }) }),
  },
  'one-no-aborts': {
    protocol: 'dtp',
    says: 'aborts on a single NO vote',
    rule: (rule) => ({
      ...rule,
      next: (progress) => {
        const isRefused = voting(progress) && progress.groups.some(({ no }) => no > 0);
        return isRefused ? decide(ABORT) : rule.next(progress);
      },
    }),
  },
  'change-of-mind': {
    protocol: 'dtp',
    says: 'commits fast after proposing to abort',
    rule: (rule) => ({
      ...rule,
      next: (progress) => {
        const unanimous = progress.sameTimestamp && progress.groups.every(({ ok, size }) => ok === size);
        return unanimous ? decide(progress.maxTimestamp) : rule.next(progress);
      },
    }),
  },
  'recovery-aborts': {
    protocol: 'dtp',
    says: 'aborts on recovery although all replies are OK',
    rule: (rule) => ({
      ...rule,
      recover: (witnesses, groups) =>
        witnesses.some(({ accepted }) => accepted !== null) ? rule.recover(witnesses, groups) : ABORT,
    }),
  },
  'recovery-takes-least': {
    protocol: 'dtp',
    says: 'commits on recovery at the smallest timestamp',
    rule: (rule) => ({
      ...rule,
      recover: (witnesses, groups) => {
        const decision = rule.recover(witnesses, groups);
        const accepted = witnesses.some((witness) => witness.accepted !== null);
        if (accepted || decision === ABORT) return decision;
        return Math.min(...witnesses.flatMap(({ timestamp }) => (timestamp === 0 ? [] : [timestamp])));
      },
    }),
  },
  'recovery-ignores-accepted': {
    protocol: 'dtp',
    says: 'recovers from the votes alone, ignoring accepted proposals',
    rule: (rule) => ({
      ...rule,
      recover: (witnesses, groups) =>
        rule.recover(
          witnesses.map((witness) => ({ ...witness, accepted: null })),
          groups,
        ),
    }),
  },
  'home-is-all': {
    protocol: 'dtp',
    says: 'decides by the votes of the home group alone',
    rule: (rule) => ({ ...rule, next: (progress) => rule.next({ ...progress, groups: progress.groups.slice(0, 1) }) }),
  },
  'recovery-asks-home': {
    protocol: 'dtp',
    says: 'decides on recovery by the votes of the home group alone',
    rule: (rule) => ({ ...rule, recover: (witnesses, groups) => rule.recover(witnesses, groups.slice(0, 1)) }),
  },
  'recovery-asks-coordinator': {
    protocol: 'dtp',
    says: 'recovers from the replies of the coordinator and the home group alone',
    rule: (rule) => ({ ...rule, witnesses: coordinatorAlone }),
  },
  'recovery-waits': {
    protocol: 'dtp',
    says: 'waits on recovery for a node that never replies',
    rule: (rule) => ({ ...rule, witnesses: () => [{ members: ['nobody'], majority: 1 }] }),
  },
  'hasty-disk': {
    protocol: 'dtp',
    says: 'sends votes, promises and acceptances before they are on the disk',
    hasty: true,
  },
  'votes-forgotten': {
    protocol: 'dtp',
    says: 'forgets its votes and locks on restart',
    keeps: (record) => record[0] !== Kind.prepared,
  },
  'promises-forgotten': {
    protocol: 'dtp',
    says: 'forgets its promises on restart',
    keeps: (record) => record[0] !== Kind.promised,
  },
  'outcomes-forgotten': {
    protocol: 'dtp',
    says: 'forgets outcomes on restart',
    keeps: (record) => record[0] !== Kind.outcome,
  },
  'acceptances-forgotten': {
    protocol: 'dtp',
    says: 'forgets on restart what it accepted',
    keeps: (record) => record[0] !== Kind.accepted,
  },
  'marks-too-much': {
    protocol: 'dtp',
    says: 'lets an outcome be dropped before all replicas have it',
    utters: (message) => (message[0] === Tag.marks ? [Tag.marks, message[1], []] : message),
  },
  'log-is-skipped': {
    protocol: '2pc',
    says: "announces a commit that is not in the coordinator's log",
    rule: (rule) => ({ ...rule, next: (progress) => atOnce(rule.next(progress)) }),
  },
  'replicas-decide': {
    protocol: '2pc',
    says: 'decides on recovery by the votes of the replicas, without the coordinator',
    rule: (rule) => ({ ...rule, witnesses: dtpRule.witnesses, recover: dtpRule.recover }),
  },
  'vote-is-never-forced': {
    protocol: 'o2pc',
    says: "forces neither the coordinator's own vote nor its decision",
    rule: (rule) => ({ ...rule, next: (progress) => atOnce(rule.next(progress)) }),
  },
  'precommit-of-one': {
    protocol: '3pc',
    says: 'treats one pre-committed replica as enough',
    rule: (rule) => ({ ...rule, acceptors: coordinatorAlone }),
  },
  'precommit-wins': {
    protocol: '3pc',
    says: 'commits if any replica is pre-committed, even after an abort',
    rule: (rule) => ({
      ...rule,
      recover: (heard, groups) =>
        Math.max(
          ...heard.map(({ accepted }) => accepted?.decision ?? ABORT),
          highestAccepted(heard) ?? rule.recover(heard, groups),
        ),
    }),
  },
  ...endorsementMistakes,
  ...batchMistakes,
  ...roundMistakes,
  ...moveMistakes,
  ...healingMistakes,
  ...listMistakes,
  ...holdMistakes,
} as const satisfies Readonly<Record<string, Mistake>>;

export type MistakeName = keyof typeof mistakes;
