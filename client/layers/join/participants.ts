/** `db.participants`: what programs and operators do with branches outside a transaction. */
import { invalid, refuseOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { messageOf } from '../../wire/message-of.ts';
import type { Handle } from '../handle.ts';
import { parseBranchName } from './branch-name.ts';
import { checkParticipant, participantError, type Decision, type Participant } from './participant.ts';
import { decisionOf, holdsKeys, listRecords, Records, type BranchRecord } from './records.ts';
import type { FinishedBranch } from './recovery.ts';
import { register, Registration, registrationsOf } from './registry.ts';
import { openBranches, survey, type OpenBranch } from './survey.ts';

export interface BranchReport {
  /** The oldest first. */
  readonly open: OpenBranch[];
  /** Participants that could not be checked. Their entries in `open` may be incomplete. */
  readonly failures: { readonly participant: string; readonly error: unknown }[];
}

export interface RecoveryReport extends BranchReport {
  readonly finished: FinishedBranch[];
}

export class Participants {
  readonly #db: Handle;

  /** Made by `db.participants`. */
  constructor(db: Handle) {
    this.#db = db;
  }

  /** Starts background recovery for these participants, as their first `tx.join` would. Call it when the program starts. */
  add(...participants: Participant[]): void {
    for (const participant of participants) register(this.#db, participant);
  }

  /** The open branches of these participants. Without arguments: all that have a record, and those of the handle's participants. */
  async list(...participants: Participant[]): Promise<BranchReport> {
    const asked = new Map<string, Participant | null>(this.#chosen(participants).map((each) => [each.name, each]));
    for (const { branch } of participants.length === 0 ? await listRecords(this.#db) : []) {
      const name = parseBranchName(branch)?.participant;
      if (name !== undefined && !asked.has(name)) asked.set(name, null);
    }
    const report: BranchReport = { open: [], failures: [] };
    const deciders = new Map<unknown, string>();
    for (const [name, participant] of asked) {
      const { findings, failure } = await survey(routerOf(this.#db), name, new Records(this.#db, name), participant);
      for (const { branch, record } of findings)
        if (holdsKeys(record)) for (const follower of [record?.followers].flat()) deciders.set(follower, branch);
      // A MySQL server lists the branches of all its databases.
      const isListedElsewhere = (found: OpenBranch): boolean =>
        found.state === 'other-name' && (asked.has(found.participant) || report.open.some(isSame(found)));
      for (const found of openBranches(findings)) if (!isListedElsewhere(found)) report.open.push(found);
      if (failure !== undefined) report.failures.push({ participant: name, error: failure.error });
    }
    report.open.sort((a, b) => b.ageMs - a.ageMs);
    const open = report.open.map((found): OpenBranch => {
      const decider = ['running', 'abandoned'].includes(found.state) ? deciders.get(found.branch) : undefined;
      return decider === undefined
        ? found
        : { ...found, state: 'waiting', reason: `It follows branch ${decider}, which is undecided.` };
    });
    return { ...report, open };
  }

  /**
   * Finishes the branches of these participants now, or without arguments those of the handle's participants.
   * It does not wait for deadlines: a live transaction whose branch is prepared but undecided runs again.
   */
  async recover(...participants: Participant[]): Promise<RecoveryReport> {
    const chosen = this.#chosen(participants);
    // Branches that this client has just finished must not be reported as open.
    for (const { spares } of registrationsOf(this.#db)) spares.discard();
    await Promise.allSettled(registrationsOf(this.#db).map(({ cleanup }) => cleanup.flush()));
    const finished: FinishedBranch[] = [];
    const failures: BranchReport['failures'] = [];
    const errors = new Map<string, unknown>();
    // The other branches of a transaction cannot finish before the deciding one.
    for (const participant of chosen.toSorted((a, b) => Number(b.decides === true) - Number(a.decides === true))) {
      try {
        const pass = await new Registration(this.#db, participant).recovery.pass(true);
        for (const branch of pass.finished) finished.push(branch);
        for (const [branch, error] of pass.errors) errors.set(branch, error);
      } catch (error) {
        failures.push({ participant: participant.name, error });
      }
    }
    const left = await this.list(...chosen);
    const open = left.open.map((found) => {
      if (!errors.has(found.branch)) return found;
      return { ...found, reason: `${found.reason} Recovery failed: ${messageOf(errors.get(found.branch))}` };
    });
    const isNew = ({ participant }: { participant: string }): boolean =>
      failures.every((known) => known.participant !== participant);
    return { finished, open, failures: [...failures, ...left.failures.filter(isNew)] };
  }

  /**
   * Deletes the record of a branch that only an operator can settle: `damaged`, `other-timeline` or `other-database`.
   * Rejects with `change-refused` for any other branch, and for one that is still prepared.
   */
  async forget(participant: Participant, branch: string, ...extra: []): Promise<void> {
    refuseOptions(extra, 'db.participants.forget');
    checkParticipant(participant);
    const { name } = participant;
    if (parseBranchName(branch)?.participant !== name) throw invalid('branch', `a branch of "${name}"`, branch);
    const records = new Records(this.#db, name);
    const { findings, failure } = await survey(routerOf(this.#db), name, records, participant);
    if (failure !== undefined) throw failure.error;
    const found = findings.find((finding) => finding.branch === branch);
    const refuse = (problem: string, advice: string): never => {
      throw participantError('change-refused', name, `branch ${branch} ${problem}`, advice);
    };
    if (found === undefined) return refuse('is not open.', 'Copy its name from dtp participants.');
    if (!['damaged', 'other-timeline', 'other-database'].includes(found.state))
      return refuse(
        'still needs its record.',
        'Run dtp participants --recover, or --give-up if its participant is gone.',
      );
    if (found.prepared === true)
      return refuse('is still prepared.', 'Commit it or roll it back in the database first.');
    await records.releaseMessages(branch, found.record?.queues);
    await records.retire([], [branch]);
    await participant.forget?.([branch]);
  }

  /**
   * Stops waiting for a branch whose participant is gone, and releases the jobs that wait for it. Resolves to the decision, which the
   * operator must now carry out. If the participant ever lists the branch again, recovery still finishes it as decided.
   */
  async giveUp(branch: string, ...extra: []): Promise<FinishedBranch> {
    refuseOptions(extra, 'db.participants.giveUp');
    const name = parseBranchName(branch)?.participant;
    if (name === undefined) throw invalid('branch', 'a name that dtp participants lists', branch);
    const records = new Records(this.#db, name);
    const { findings, failure } = await survey(routerOf(this.#db), name, records, null);
    if (failure !== undefined) throw failure.error;
    const found = findings.find((finding) => finding.branch === branch);
    if (
      found === undefined ||
      !['abandoned', 'committing', 'aborting', 'damaged', 'other-timeline'].includes(found.state)
    ) {
      const problem = `branch ${branch} ${found === undefined ? 'has no record' : 'cannot be given up yet'}.`;
      throw participantError('change-refused', name, problem, found?.reason ?? 'Copy its name from dtp participants.');
    }
    const record = (await records.decide(branch)) ?? (await records.kept(branch));
    const decision = decisionOf(record);
    await records.releaseMessages(branch, record?.queues);
    await records.retire([], [branch], { branches: decision === 'commit' ? [branch] : [], forMs: Infinity });
    return { participant: name, branch, decision };
  }

  /**
   * Decides a `deciding` branch in place of its database, which frees its keys and other branches. It needs the admin right.
   * If the database turns out to have decided otherwise, recovery reports the branch as `damaged`.
   */
  async decide(branch: string, decision: Decision, ...extra: []): Promise<void> {
    refuseOptions(extra, 'db.participants.decide');
    const name = parseBranchName(branch)?.participant;
    if (name === undefined) throw invalid('branch', 'a name that dtp participants lists', branch);
    if (decision !== 'commit' && decision !== 'rollback') throw invalid('decision', '"commit" or "rollback"', decision);
    const records = new Records(this.#db, name);
    // A list, because a read would wait for the record of a branch that follows another.
    const listed = (await records.list()).find((record) => record.branch === branch);
    const record = holdsKeys(listed) ? await this.#db.get<BranchRecord | undefined>(records.keyOf(branch)) : listed;
    if (holdsKeys(record) && (await records.releaseByHand(branch, decision, record)) !== undefined) return;
    const isCleared =
      record === undefined &&
      decision === 'rollback' &&
      (await records.releaseByHand(branch, decision, undefined)) !== undefined;
    const problem = isCleared
      ? `branch ${branch} has no record. Any keys that a loss of data left held by it are free now.`
      : `branch ${branch} is not deciding.`;
    throw participantError('change-refused', name, problem, 'Run dtp participants to see its state.');
  }

  #chosen(participants: readonly Participant[]): readonly Participant[] {
    participants.forEach(checkParticipant);
    return participants.length > 0 ? participants : registrationsOf(this.#db).map(({ participant }) => participant);
  }
}

function isSame({ branch }: OpenBranch): (other: OpenBranch) => boolean {
  return (other) => other.branch === branch;
}
