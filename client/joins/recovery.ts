/**
 * Finishes the branches of one participant that their transactions left behind. Any number of clients may do that at once.
 * Clocks decide only when recovery starts: if it is too early, a live transaction loses one attempt.
 */
import type { Router } from '../connection/routing.ts';
import { doubledMs } from '../wire/backoff.ts';
import type { Timer } from '../wire/environment.ts';
import { messageOf } from '../wire/message-of.ts';
import { parseBranchName } from './branch-name.ts';
import type { Cleanup } from './cleanup.ts';
import { keepDecisionsMsDefault, outcomeOf, participantError, type Decision, type Participant } from './participant.ts';
import { decisionOf, holdsKeys, type Records, type StoredRecord } from './records.ts';
import { survey, type Finding } from './survey.ts';
import { within } from './within.ts';

/** Above the default idle timeout of a pg pool, whose connections would otherwise keep a finished program alive. */
const intervalMs = 11_000;
const jitterMs = 3_000;
/** A live client finishes its decided branches well within this time. */
const finishingMs = 2_000;
/** Asking a deciding database does not abort a commit that is under way, and others wait for the keys. */
const decidingMs = 500;
const retryMsMin = 250;
const retryMsMax = 4_000;
/** Another cluster that shares the database finishes its own branches within this time. */
const foreignMs = 90_000;
/** About ten minutes of retries. */
const failuresPerWarning = 150;
const concurrency = 16;
/** A pool can be pointed at another server at any time, so rollbacks are compared again. */
const compareEveryMs = 600_000;
const comparisonsPerPass = 100;
const tooOld = 'it is older than keepDecisionsMs and its database remembers no commit';

export interface FinishedBranch {
  /** The participant's name. */
  readonly participant: string;
  /** The branch's ID. */
  readonly branch: string;
  /** The outcome of its transaction. */
  readonly decision: Decision;
}

export interface Pass {
  readonly finished: FinishedBranch[];
  readonly damaged: string[];
  /** The error of each branch that could not be finished. */
  readonly errors: Map<string, unknown>;
}

export class Recovery {
  onFinished: ((branch: FinishedBranch) => void) | undefined;
  readonly #router: Router;
  readonly #records: Records;
  readonly #cleanup: Cleanup;
  readonly #participant: () => Participant;
  /** Branches that this client's own transactions gave up. They need no grace period. */
  readonly #handedOver = new Set<string>();
  /** When this client first saw each branch. The nodes' clocks may stand still after a jump. */
  #firstSeen = new Map<string, number>();
  /** When the database last agreed with each rollback of a deciding branch. */
  #comparedAtMs = new Map<string, number>();
  readonly #warned = new Set<string>();
  #timer: Timer | null = null;
  #nextAtMs = Infinity;
  #isRunning = false;
  #hasSurveyed = false;
  #failures = 0;
  /** The time of the last pass, if it found no prepared branch. */
  #idleAtMs = -Infinity;

  constructor(router: Router, records: Records, cleanup: Cleanup, participant: () => Participant) {
    this.#router = router;
    this.#records = records;
    this.#cleanup = cleanup;
    this.#participant = participant;
  }

  /** Runs a pass now, and then periodically until the handle is closed. */
  start(): void {
    if (this.#nextAtMs === Infinity && !this.#isRunning) this.#schedule(0);
  }

  takeOver(branch: string): void {
    this.#handedOver.add(branch);
    this.#schedule(this.#failures === 0 ? 0 : retryMsMin);
  }

  /** A transaction has met keys that are held for too long. */
  hurry(): void {
    if (this.#failures === 0) this.#schedule(retryMsMin);
  }

  /** `isUrgent`: do not wait for the deadlines of transactions whose branches are prepared. Rejects if the survey fails. */
  async pass(isUrgent: boolean): Promise<Pass> {
    const participant = this.#participant();
    const handedOver = new Set(this.#handedOver);
    const { findings, failure, isBlocked } = await survey(
      this.#router,
      participant.name,
      this.#records,
      participant,
      true,
    );
    if (failure !== undefined && isBlocked !== true) throw failure.error;
    const nowMs = this.#router.nowMs();
    // A program that starts may have crashed a moment ago.
    const isFirst = !isUrgent && !this.#hasSurveyed;
    this.#hasSurveyed = true;
    this.#idleAtMs = findings.some(({ prepared, state }) => prepared === true && state !== 'other-name')
      ? -Infinity
      : nowMs;
    this.#firstSeen = new Map(findings.map(({ branch }) => [branch, this.#firstSeen.get(branch) ?? nowMs]));
    const due = findings.filter((finding) => {
      if (failure !== undefined && finding.prepared !== true) return false;
      if (!isUrgent) this.#warnIfStuck(finding, nowMs);
      const waitMs = this.#waitMs(finding, nowMs);
      // The report may have come from a copy of a service, which cannot be recognized.
      if (isUrgent && finding.state === 'damaged' && finding.record?.state === 'committed') return true;
      // Recovery before 0.6.0 keeps no rollback, but this client knows that the branch is its own.
      if (finding.record === undefined && handedOver.has(finding.branch)) return true;
      if (waitMs === Infinity) return false;
      if (waitMs <= 0 || handedOver.has(finding.branch)) return true;
      if (isUrgent && (finding.prepared === true || finding.state !== 'running')) return true;
      // Under load there is always a young branch. It must not turn the interval into a busy loop.
      const wasSeen = this.#firstSeen.get(finding.branch) !== nowMs;
      const isLikelyLeft = isFirst || wasSeen || (finding.record?.unchangedMs ?? 0) >= finishingMs;
      if ((finding.prepared === true || finding.state === 'deciding') && isLikelyLeft) this.#schedule(waitMs);
      return false;
    });
    const pass: Pass = { finished: [], damaged: [], errors: new Map() };
    const work = async (): Promise<void> => {
      for (let next = due.shift(); next !== undefined; next = due.shift()) {
        const { branch } = next;
        await this.#finish(participant, next, pass).catch((error: unknown) => pass.errors.set(branch, error));
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    if (failure !== undefined && pass.finished.length === 0) throw failure.error;
    if (failure === undefined) await this.#compareRollbacks(participant, findings, pass, isUrgent);
    for (const branch of handedOver) if (!pass.errors.has(branch)) this.#handedOver.delete(branch);
    // The caller of an urgent pass gets a report instead.
    if (!isUrgent) for (const branch of pass.damaged) this.#warnOfDamage(branch);
    for (const branch of pass.finished) this.onFinished?.(branch);
    await this.#cleanup.flush();
    return pass;
  }

  /** Infinity for a branch that only an operator can finish. */
  #waitMs({ branch, state, prepared, record, isCopy }: Finding, nowMs: number): number {
    const isOurs = isCopy || ['running', 'abandoned', 'deciding', 'committing', 'aborting'].includes(state);
    // The report of damage came from a system without the branch. This one has it.
    if (state === 'damaged' && prepared === true) return 0;
    if (!isOurs && (record?.state !== 'finished' || prepared === true)) return Infinity;
    if (record === undefined) return 0;
    const waitedMs = Math.max(record.unchangedMs, nowMs - (this.#firstSeen.get(branch) ?? nowMs));
    if (holdsKeys(record)) return decidingMs - waitedMs;
    return (record.state === 'open' ? (record.timeoutMs ?? 0) : finishingMs) - waitedMs;
  }

  async #finish(participant: Participant, finding: Finding, pass: Pass): Promise<void> {
    const { branch } = finding;
    if (finding.record?.decides === true) return this.#follow(participant, finding.record, pass);
    if (finding.record?.state === 'finished' && finding.prepared !== true) return this.#cleanup.add(branch, 'commit');
    const record = (await this.#records.decide(branch)) ?? (await this.#records.kept(branch));
    // After a restore, a missing or open record says nothing about the earlier timeline.
    if ((await this.#records.timeline()) !== parseBranchName(branch)?.timeline) return;
    const decision = decisionOf(record);
    const ending = await within(this.#router, participant.name, participant[decision](branch));
    if (finding.state === 'damaged' && finding.prepared !== true && ending !== decision) return;
    if (ending === undefined || ending === decision) {
      if (record !== undefined) this.#cleanup.add(branch, decision, record.queues);
      else if (finding.isUnrecorded && !this.#handedOver.has(branch))
        this.#warnOfPresumedRollback(branch, 'this cluster knows no decision for it');
      pass.finished.push({ participant: participant.name, branch, decision });
    } else if (record !== undefined && record.state !== 'finished' && !finding.isCopy) {
      if (await this.#records.markDamaged(branch, record.state)) pass.damaged.push(branch);
    }
  }

  /** Makes the keys follow the database of a deciding branch, or compares it with an operator's decision. */
  async #follow(participant: Participant, record: StoredRecord, pass: Pass): Promise<void> {
    const { branch, state, byHand } = record;
    if (state !== 'open' && byHand !== true) return this.#retire(branch, decisionOf(record));
    // An operator can complete a transaction whose record, with its identity, was deleted.
    const identity = record.identity ?? (byHand && (await participant.identity?.()));
    let decision = await within(
      this.#router,
      participant.name,
      outcomeOf(participant, branch, { ...record, identity }),
    );
    const startedAtMs = parseBranchName(branch)?.startedAtMs ?? 0;
    const keepMs = Math.min(participant.keepDecisionsMs ?? keepDecisionsMsDefault, record.keepMs ?? Infinity);
    // A copy of the cluster's data may have recovered the branch first, and deleted its marker.
    if (decision === 'rollback' && participant.remembersCommit !== undefined) {
      const asking = participant.remembersCommit(branch, startedAtMs + keepMs);
      if (await within(this.#router, participant.name, asking)) decision = 'commit';
    }
    if ((await this.#records.timeline()) !== parseBranchName(branch)?.timeline) return;
    if (state === 'open') {
      // Either clock may be behind.
      const ageMs = Math.max(this.#router.environment.clock.wallMs() - startedAtMs, record.unchangedMs);
      const isPresumed = decision === 'rollback' && ageMs >= keepMs;
      if (isPresumed && participant.isStrict !== false) {
        const advice = 'Look for its rows in the database, then run dtp participants --commit or --rollback.';
        throw participantError(
          'not-ready',
          participant.name,
          `branch ${branch} stays undecided, because ${tooOld}.`,
          advice,
        );
      }
      // The marker is deleted only after the release, so the answer was right if this succeeds.
      if ((await this.#records.release(branch, decision)) === undefined) return;
      if (isPresumed) this.#warnOfPresumedRollback(branch, tooOld);
    } else if (decision !== decisionOf(record))
      return void ((await this.#records.markDamaged(branch, state)) && pass.damaged.push(branch));
    pass.finished.push({ participant: participant.name, branch, decision });
    await this.#retire(branch, decision);
  }

  /** The cleanup keeps a commit, because the transaction's call may still be running and resolves only on that evidence. */
  async #retire(branch: string, decision: Decision): Promise<void> {
    if (decision === 'commit') this.#cleanup.add(branch, decision);
    else await this.#records.retireAborted(branch);
  }

  /** Whoever rolled a deciding branch back may have asked the wrong database. The right one still has the marker then. */
  async #compareRollbacks(
    participant: Participant,
    findings: readonly Finding[],
    pass: Pass,
    isUrgent: boolean,
  ): Promise<void> {
    if (participant.outcome === undefined) return;
    const router = this.#router;
    const nowMs = this.#router.nowMs();
    const damaged = new Set([
      ...pass.damaged,
      ...findings.filter(({ record }) => record?.damaged).map(({ branch }) => branch),
    ]);
    const branches = (await this.#records.rolledBack()).filter((branch) => !damaged.has(branch));
    this.#comparedAtMs = new Map(branches.map((branch) => [branch, this.#comparedAtMs.get(branch) ?? -Infinity]));
    const due = [...this.#comparedAtMs]
      .filter(([, atMs]) => nowMs - atMs >= compareEveryMs)
      .sort(([, a], [, b]) => a - b || 0);
    for (const [branch] of isUrgent ? due : due.slice(0, comparisonsPerPass)) {
      try {
        const origin = { identity: await participant.identity?.() };
        const outcome = await within(router, participant.name, outcomeOf(participant, branch, origin));
        if (outcome === 'rollback') this.#comparedAtMs.set(branch, nowMs);
        else if (await this.#records.markDiscarded(branch, origin)) pass.damaged.push(branch);
      } catch (error) {
        return void pass.errors.set(branch, error);
      }
    }
  }

  #schedule(delayMs: number): void {
    const atMs = this.#router.nowMs() + delayMs;
    if (this.#router.closed || atMs >= this.#nextAtMs) return;
    this.#nextAtMs = atMs;
    if (!this.#isRunning) this.#arm();
  }

  #arm(): void {
    this.#timer?.cancel();
    const delayMs = Math.max(0, this.#nextAtMs - this.#router.nowMs());
    this.#timer = this.#router.later(delayMs, () => void this.#run(), this.#router.environment.background);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#nextAtMs = Infinity;
    const errors = await this.#passIfNeeded().catch((error: unknown) => [error]);
    if (this.#router.closed) return;
    this.#failures = errors.length === 0 ? 0 : this.#failures + 1;
    // The first failures are expected, for example while a database restarts.
    if (this.#failures % failuresPerWarning === 3)
      this.#warn(`recovery keeps failing and will be retried: ${messageOf(errors[0])}`);
    const pauseMs = Math.min(intervalMs, this.#participant().recoveryIntervalMs ?? intervalMs);
    const jitter = this.#router.environment.randomUint32() % Math.ceil((jitterMs * pauseMs) / intervalMs);
    const retryMs = doubledMs(retryMsMin, this.#failures - 1, retryMsMax);
    this.#schedule(this.#failures === 0 ? pauseMs + jitter : retryMs);
    this.#isRunning = false;
    this.#arm();
  }

  /** A branch has a record before it is prepared, so a long interval lets a database sleep without delaying its recovery. */
  async #passIfNeeded(): Promise<unknown[]> {
    const { recoveryIntervalMs = 0 } = this.#participant();
    const maySkip =
      this.#failures === 0 && this.#handedOver.size === 0 && this.#router.nowMs() < this.#idleAtMs + recoveryIntervalMs;
    if (maySkip && (await this.#records.list()).every(({ damaged }) => damaged === true)) return [];
    return [...(await this.pass(false)).errors.values()];
  }

  #warnIfStuck({ branch, state, prepared, reason }: Finding, nowMs: number): void {
    if (state === 'damaged') return this.#warnOfDamage(branch);
    const isForeign = state === 'other-timeline' || state === 'other-database' || state === 'other-name';
    if (isForeign && prepared === true && nowMs - (this.#firstSeen.get(branch) ?? nowMs) >= foreignMs)
      this.#warnOnce(branch, `branch ${branch} stays prepared and holds its locks. ${reason}`);
  }

  #warnOfPresumedRollback(branch: string, cause: string): void {
    this.#warn(
      `branch ${branch} was rolled back, because ${cause}. If a data directory was copied or the participant was restored, ` +
        'its transaction may have committed, so check the data. A strict participant leaves such a branch to an operator.',
    );
  }

  #warnOfDamage(branch: string): void {
    this.#warnOnce(branch, `branch ${branch} ended against its transaction's decision. Run dtp participants.`);
  }

  #warnOnce(branch: string, message: string): void {
    if (!this.#warned.has(branch)) this.#warn(message);
    this.#warned.add(branch);
  }

  #warn(message: string): void {
    this.#router.environment.warn?.(`Participant "${this.#participant().name}": ${message}`, 'DTP_BRANCH_AT_RISK');
  }
}
