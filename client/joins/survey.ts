/** Compares a participant's prepared branches with the cluster's records, and says why each branch is open. Changes nothing. */
import type { Router } from '../connection/routing.ts';
import { DtpError } from '../wire/errors.ts';
import { messageOf } from '../wire/message-of.ts';
import { branchPrefix, parseBranchName } from './branch-name.ts';
import { type Participant } from './participant.ts';
import { decisionOf, holdsKeys, type Records, type StoredRecord } from './records.ts';
import { within } from './within.ts';

export type BranchState =
  | 'running'
  | 'abandoned'
  | 'deciding'
  | 'waiting'
  | 'committing'
  | 'aborting'
  | 'damaged'
  | 'other-timeline'
  | 'other-database'
  | 'other-name'
  | 'unknown';

export interface OpenBranch {
  /** The participant's name. */
  readonly participant: string;
  /** The ID that `dtp participants` and `db.participants` take. */
  readonly branch: string;
  /** Since the branch began, by the clocks of this client and of the one that began it. */
  readonly ageMs: number;
  /** Whether the participant lists the branch as prepared. Null if the participant was not asked or did not answer. */
  readonly prepared: boolean | null;
  /** How far the branch has got. `reason` explains it. */
  readonly state: BranchState;
  /** Why it is open, and what to do if recovery will not finish it. */
  readonly reason: string;
}

export interface Finding extends OpenBranch {
  readonly record: StoredRecord | undefined;
  /** The participant leads to a copy of the branch's database. A copy can prove a commit, but never a rollback. */
  readonly isCopy: boolean;
  /** It is prepared in this timeline, but the cluster has neither a record nor a kept decision. */
  readonly isUnrecorded: boolean;
}

export interface Survey {
  readonly findings: Finding[];
  /** Why the participant or the cluster could not be read. The findings are incomplete then, and must not be acted on. */
  readonly failure?: { readonly error: unknown };
  /** The failure is only that the identity is locked, perhaps behind a prepared branch. The findings of those can be acted on. */
  readonly isBlocked?: boolean;
}

const byHand = 'If its database is lost, decide it with dtp participants --commit or --rollback.';

const awaitingAnswer: readonly BranchState[] = ['deciding', 'committing', 'aborting'];
const inCopy = [
  'other-database',
  'The participant leads to a copy of the database in which it began. Check the address, and recover with the original. ' +
    'If this is the original after an upgrade with pg_upgrade, do not start the old server. ' +
    'Run dtp participants --recover, and then --rollback and --forget for each branch that remains.',
] as const;
const ofOtherCopy = [
  'other-timeline',
  'This cluster knows no decision for it. If the data directory was copied, recover with the copy that began the branch. ' +
    'Otherwise the decision is no longer kept, so finish the branch by hand to match the keys.',
] as const;
const completion =
  'See its writes with dtp participants --show, and make them with --commit or drop them with --forget.';

interface Facts {
  readonly name: string;
  /** Null if the cluster could not be read. */
  readonly timeline: string | null;
  readonly identity?: string | undefined;
  readonly otherIdentities: readonly string[];
  readonly isCopy: (record: StoredRecord) => boolean;
  readonly prepared: ReadonlySet<string> | null;
  readonly records: readonly StoredRecord[];
  /** The prepared branches of which the cluster has neither a record nor a kept decision. */
  readonly unrecorded: ReadonlySet<string>;
}

/** Without a participant, only the records are read. `needsAll`: stop at the first failure. */
export async function survey(
  router: Router,
  name: string,
  records: Records,
  participant: Participant | null,
  needsAll = false,
): Promise<Survey> {
  let failure: Survey['failure'];
  let prepared: Set<string> | null = null;
  let identity: string | undefined;
  let isBlocked = false;
  const pending = async (from: Participant): Promise<Set<string>> =>
    new Set(await within(router, name, from.pending(branchPrefix)));
  try {
    if (participant !== null) prepared = await pending(participant);
    if (participant?.identity !== undefined) identity = await within(router, name, participant.identity());
  } catch (error) {
    failure = { error };
    isBlocked = prepared !== null && error instanceof DtpError && error.code === 'not-ready';
    if (needsAll && !isBlocked) return { findings: [], failure };
  }
  const otherIdentities = participant?.otherIdentities?.() ?? [];
  const isCopy = (record: StoredRecord): boolean => failure === undefined && participant?.isCopy?.(record) === true;
  const unrecorded = new Set<string>();
  let facts: Facts = { name, isCopy, timeline: null, identity, otherIdentities, prepared, records: [], unrecorded };
  try {
    facts = { ...facts, records: await records.list(), timeline: await records.timeline() };
    const recorded = new Set(facts.records.filter(({ state }) => state !== 'finished').map(({ branch }) => branch));
    // A branch that finished between the two questions would look like one without a decision.
    if (participant !== null && prepared !== null && [...prepared].some((branch) => !recorded.has(branch))) {
      const still = await pending(participant);
      facts = { ...facts, prepared: new Set([...prepared].filter((branch) => still.has(branch))) };
      const known = new Set(facts.records.map(({ branch }) => branch));
      for (const branch of facts.prepared ?? []) {
        if (known.has(branch) || parseBranchName(branch)?.participant !== name) continue;
        const kept = await records.kept(branch);
        if (kept !== undefined) facts = { ...facts, records: [...facts.records, kept] };
        else if (!(await records.isKeptRollback(branch))) unrecorded.add(branch);
      }
    }
  } catch (error) {
    failure ??= { error };
    isBlocked = false;
  }
  const findings = findingsOf(facts, router.environment.clock.wallMs(), participant?.isStrict !== false);
  if (failure === undefined) return { findings };
  const suffix = ` The check failed: ${messageOf(failure.error)}`;
  return { findings: findings.map((finding) => ({ ...finding, reason: finding.reason + suffix })), failure, isBlocked };
}

function findingsOf(facts: Facts, nowMs: number, isStrict: boolean): Finding[] {
  const records = new Map(facts.records.map((record) => [record.branch, record]));
  return [...new Set([...(facts.prepared ?? []), ...records.keys()])].flatMap((branch) => {
    const name = parseBranchName(branch);
    if (name === null) return [];
    const record = records.get(branch);
    const prepared = facts.prepared?.has(branch) ?? null;
    const isUnrecorded = name.timeline === facts.timeline && facts.unrecorded.has(branch);
    // Releases before 0.6.0 keep no rollbacks, and kept ones expire. So such a branch also occurs without a copy.
    const diagnosis = isUnrecorded && isStrict ? ofOtherCopy : diagnose(name.participant, name.timeline, record, facts);
    const isCopy =
      record !== undefined && prepared === false && awaitingAnswer.includes(diagnosis[0]) && facts.isCopy(record);
    const [state, cause] = isCopy ? inCopy : diagnosis;
    const reason = holdsKeys(record) && state !== 'deciding' ? `${cause} It may hold keys. ${byHand}` : cause;
    const ageMs = Math.max(0, Math.round(nowMs - name.startedAtMs));
    return [{ participant: name.participant, branch, ageMs, prepared, state, reason, record, isCopy, isUnrecorded }];
  });
}

function diagnose(
  participant: string,
  timeline: string,
  record: StoredRecord | undefined,
  facts: Facts,
): [BranchState, string] {
  const isCommit = decisionOf(record) === 'commit';
  if (participant !== facts.name)
    return ['other-name', `It was found through "${facts.name}". Recover it with the participant "${participant}".`];
  if (facts.timeline === null) return ['unknown', 'Its decision cannot be read.'];
  if (record?.restored === true)
    return ['other-timeline', `It was undecided in the backup, so the restore has not written its keys. ${completion}`];
  if (record?.damaged === true && record.decides === true && !isCommit)
    return ['damaged', `Its database has committed, but its keys were discarded. ${completion}`];
  if (timeline !== facts.timeline) {
    const known =
      record === undefined ? 'has no record of it' : `has a record of it that says ${printable(record.state)}`;
    const origin =
      'It belongs to another cluster, or to this one before a restore, and is never finished automatically.';
    return ['other-timeline', `${origin} This cluster ${known}.`];
  }
  if (record?.damaged === true) {
    const what = isCommit
      ? 'committed, but the branch was rolled back or lost'
      : 'aborted, but the branch was committed';
    return ['damaged', `The transaction ${what}. Correct the data, then run dtp participants --forget.`];
  }
  const identities = [facts.identity, ...facts.otherIdentities];
  if (record?.identity !== undefined && facts.identity !== undefined && !identities.includes(record.identity)) {
    const advice = 'Use each name for one database and one marker table only.';
    return [
      'other-database',
      `It began in ${printable(record.identity)}, but "${participant}" is ${facts.identity}. ${advice}`,
    ];
  }
  return progressOf(record);
}

function progressOf(record: StoredRecord | undefined): [BranchState, string] {
  const isCommit = decisionOf(record) === 'commit';
  if (holdsKeys(record)) {
    const blocked =
      'Its keys, jobs and other branches are blocked until the database reports whether it has committed.';
    return ['deciding', `${blocked} ${byHand}`];
  }
  if (record?.byHand === true)
    return [
      isCommit ? 'committing' : 'aborting',
      'An operator has decided. Recovery will compare that with the database.',
    ];
  if (isCommit) return ['committing', 'The transaction committed. The participant has not confirmed that yet.'];
  if (record?.state !== 'open') return ['aborting', 'The transaction aborted. The branch must be rolled back.'];
  return record.unchangedMs < (record.timeoutMs ?? 0)
    ? ['running', 'The transaction is undecided, and its deadline has not passed.']
    : ['abandoned', 'The transaction passed its deadline without a decision. Recovery aborts it.'];
}

/** Any user with the participant's rights can write a record, and an operator's terminal shows it. */
function printable(field: unknown): string {
  return typeof field === 'string' ? field.slice(0, 200).replaceAll(/\p{C}/gu, '?') : '?';
}

/** A finished branch whose record only awaits deletion is not open. */
export function openBranches(findings: readonly Finding[]): OpenBranch[] {
  return findings
    .filter(({ record, prepared }) => record?.state !== 'finished' || prepared === true)
    .map(({ participant, branch, ageMs, prepared, state, reason }) => ({
      participant,
      branch,
      ageMs,
      prepared,
      state,
      reason,
    }));
}

/** False while its own transaction can be expected to finish the branch. */
export function needsAttention({ state, ageMs }: OpenBranch): boolean {
  return state !== 'running' && !(['committing', 'deciding', 'waiting'].includes(state) && ageMs < 15_000);
}
