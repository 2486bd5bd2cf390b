/** `tx.join`: the branches of one attempt, which are prepared together before its commit. */
import type { Attempt } from '../../transaction/attempt.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import type { Handle } from '../handle.ts';
import { HeldMessages } from './held-messages.ts';
import { JoinedBranch } from './joined-branch.ts';
import { checkParticipant, participantError, type Participant } from './participant.ts';

const joined = new WeakMap<Attempt<Transaction>, Map<string, JoinedBranch>>();

export function join<H>(tx: Transaction, db: Handle, participant: Participant<H>): Promise<H> {
  try {
    checkParticipant(participant);
    return branchOf(tx.attempt(), db, participant).handle as Promise<H>;
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

function branchOf(attempt: Attempt<Transaction>, db: Handle, participant: Participant): JoinedBranch {
  const branches = joined.get(attempt) ?? beginJoint(attempt);
  const branch = branches.get(participant.name) ?? new JoinedBranch(db, attempt, participant, () => branches.size > 1);
  branches.set(participant.name, branch);
  if (branch.participant === participant) return branch;
  const problem = 'the transaction has already joined another participant of this name.';
  throw participantError('invalid-argument', participant.name, problem, 'Create each participant once and share it.');
}

function beginJoint(attempt: Attempt<Transaction>): Map<string, JoinedBranch> {
  const branches = new Map<string, JoinedBranch>();
  attempt.beforeCommit('prepare', async (tx) => {
    for (const branch of branches.values()) branch.endWork();
    const messages = new HeldMessages(tx);
    const prepared = await Promise.all([...branches.values()].map((branch) => branch.prepare(tx, messages.queues)));
    if (attempt.signal.aborted) return;
    await messages.holdFor(prepared.filter((name) => name !== undefined));
    for (const branch of branches.values()) branch.openSpare(tx);
  });
  joined.set(attempt, branches);
  joinedAttempts.add(attempt);
  return branches;
}
