/**
 * The decision records of one participant, one for each branch. A branch commits if and only if its record says so.
 *
 *   open ──(the transaction's own commit)──> committed ──> finished ──> deleted
 *     └───(recovery)──> aborted ──> deleted
 *
 * A record is written as `open` exactly once, before its branch is prepared. The commit and recovery both replace that one version, so
 * only one of them succeeds. A commit decision is deleted only after the participant has confirmed it, so no record means aborted,
 * unless kept-decisions.ts has the branch.
 */
import type { Peer } from '../../connection/peer.ts';
import type { Router } from '../../connection/routing.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import type { Key } from '../../keys/keys.ts';
import { present } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { select } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { limits } from '../../wire/limits.ts';
import { RangeFlag } from '../../wire/messages/range-messages.ts';
import type { Handle } from '../handle.ts';
import type { QueueName } from '../queue/queue.ts';
import { namesOf } from '../queue/rows.ts';
import { parseBranchName, shortTimeline } from './branch-name.ts';
import { holdKeys } from './held-messages.ts';
import { isKeptCommit, keepCommits, type Keeping } from './kept-decisions.ts';
import { participantError, type Decision } from './participant.ts';

export interface BranchRecord {
  /** `finished`: the participant has confirmed the commit, and may now forget the branch. */
  readonly state: 'open' | 'committed' | 'aborted' | 'finished';
  /** How long the transaction could still run when the record was opened. */
  readonly timeoutMs?: number;
  /** Of the system in which the branch was begun. */
  readonly identity?: string | undefined;
  /** Those in which messages wait for the branch to commit. */
  readonly queues?: readonly QueueName[];
  /** The branch ended against the decision. The record stays until an operator deletes it. */
  readonly damaged?: true;
}

export interface StoredRecord extends BranchRecord {
  readonly branch: string;
  /** Since its last change, by the nodes' clocks. */
  readonly unchangedMs: number;
}

/** Above the deadline of any transaction or spare record. */
const timeoutMsMax = 2 * limits.deadlineMsMax;

export function recordKey(participant: string, branch: string): Key {
  return [featureFamily('participant', participant), branch];
}

export function decisionOf(record: BranchRecord | undefined): Decision {
  return record?.state === 'committed' || record?.state === 'finished' ? 'commit' : 'rollback';
}

/** The records of one participant, or of all. */
export async function listRecords(db: Handle, participant?: string): Promise<StoredRecord[]> {
  if (participant === undefined) {
    const names = await namesOf(db, 'participant');
    return (await Promise.all(names.map((name) => listRecords(db, name)))).flat();
  }
  const listing = db.list<BranchRecord>([featureFamily('participant', participant)]);
  const rows = await listing.toArray();
  // Recovery may have more rights than the writer of a row, so a row speaks only for a branch of its own participant.
  const isRecord = ({ key: [family, branch, more] }: (typeof rows)[number]): boolean =>
    typeof branch === 'string' &&
    more === undefined &&
    Array.isArray(family) &&
    family.length === 3 &&
    family[2] === parseBranchName(branch)?.participant;
  return rows
    .filter(isRecord)
    .map(({ key, value, version }) => ({
      ...value,
      timeoutMs: typeof value?.timeoutMs === 'number' ? Math.min(value.timeoutMs, timeoutMsMax) || 0 : 0,
      branch: String(key.at(-1)),
      unchangedMs: wallMsOf(listing.at ?? version) - wallMsOf(version),
    }));
}

export class Records {
  readonly #db: Handle;
  readonly #router: Router;
  readonly #participant: string;
  #timeline: { readonly id: string; readonly sessions: readonly (readonly [Peer, unknown])[] } | null = null;

  constructor(db: Handle, participant: string) {
    this.#db = db;
    this.#router = routerOf(db);
    this.#participant = participant;
  }

  keyOf(branch: string): Key {
    return recordKey(this.#participant, branch);
  }

  /** For naming branches. A restore restarts every node, so the last answer holds while a session from that time is alive. */
  async knownTimeline(): Promise<string> {
    const known = this.#timeline;
    return known?.sessions.some(([peer, session]) => peer.session === session) === true ? known.id : this.timeline();
  }

  /** Asks the cluster. A timeline never returns, so if it is still a branch's own, all earlier reads were from that timeline too. */
  async timeline(): Promise<string> {
    const router = this.#router;
    const sessions = router.members.flatMap(({ peer }) => (peer.session ? [[peer, peer.session] as const] : []));
    const { range } = select([featureFamily('participant', this.#participant)], router.view.partitions);
    const pager = new Pager(router, asking(router, {}), { range, moment: present, flags: RangeFlag.keysOnly });
    const page = await pager.next(0).catch((error: unknown) => this.#explain(error));
    this.#timeline = { id: shortTimeline(page.line), sessions };
    return this.#timeline.id;
  }

  /** Resolves to the version that the commit must replace. */
  async open(branch: string, identity: string | undefined, timeoutMs: number): Promise<number> {
    const record: BranchRecord = { state: 'open', timeoutMs, identity };
    const written = this.#db.set(this.keyOf(branch), record, { timeoutMs });
    return (await written.catch((error: unknown) => this.#explain(error))).version;
  }

  list(): Promise<StoredRecord[]> {
    return listRecords(this.#db, this.#participant).catch((error: unknown) => this.#explain(error));
  }

  /** A substitute for the deleted record of a committed branch. Call it after the record was found to be missing. */
  async kept(branch: string): Promise<StoredRecord | undefined> {
    const isKept = await isKeptCommit(this.#db, this.#participant, branch);
    return isKept ? { branch, state: 'finished', unchangedMs: Infinity } : undefined;
  }

  /** Aborts the transaction unless it has committed. Resolves to the record, whose decision is now final. */
  decide(branch: string): Promise<BranchRecord | undefined> {
    return this.#db.transaction(async (tx) => {
      const record = await tx.get<BranchRecord | undefined>(this.keyOf(branch));
      if (record?.state !== 'open') return record;
      const aborted: BranchRecord = { ...record, state: 'aborted' };
      tx.set(this.keyOf(branch), aborted);
      return aborted;
    });
  }

  /** False if the record has moved on: another client finished the branch, and the participant has forgotten it since. */
  markDamaged(branch: string, state: BranchRecord['state']): Promise<boolean> {
    return this.#db.transaction(async (tx) => {
      const record = await tx.get<BranchRecord | undefined>(this.keyOf(branch));
      if (record?.state !== state) return false;
      tx.set(this.keyOf(branch), { ...record, damaged: true });
      return true;
    });
  }

  /** Call it before the record is retired. Without rights to a queue, its consumers are left to notice the retirement. */
  async releaseMessages(branch: string, queues: BranchRecord['queues']): Promise<void> {
    const skipDenied = (error: unknown): void => {
      if (!(error instanceof DtpError && error.code === 'not-allowed')) throw error;
    };
    await Promise.all(holdKeys(branch, queues).map((key) => this.#db.delete(key).catch(skipDenied)));
  }

  /** Only for branches whose ending the participant has confirmed. */
  retire(finished: readonly string[], deleted: readonly string[], keeping?: Keeping): Promise<void> {
    return this.#db.transaction((tx) => {
      if (keeping !== undefined) keepCommits(tx, this.#participant, keeping, this.#router.environment.randomUint32());
      for (const branch of finished) tx.set(this.keyOf(branch), { state: 'finished' } satisfies BranchRecord);
      for (const branch of deleted) tx.delete(this.keyOf(branch));
    });
  }

  #explain(error: unknown): never {
    const name = this.#participant;
    if (error instanceof DtpError && error.code === 'not-allowed') {
      const advice = `Add them to one of its roles: dtp role set <role> --feature participant:${name}`;
      throw participantError('not-allowed', name, 'this user lacks the rights to its decision records.', advice, error);
    }
    // Only the write of the record is uncertain. The application's transaction was never sent.
    if (error instanceof DtpError && !error.definite) {
      const problem = 'the cluster did not confirm the record of the branch, so nothing was committed.';
      throw participantError('unavailable', name, problem, 'Check dtp status and try again.', error);
    }
    throw error;
  }
}
