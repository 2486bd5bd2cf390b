/**
 * Keeps a database from acknowledging writes that no restore will have, because another machine has taken its backup
 * series over, or because no process runs the backup of its directory (docs/how-features-work.md). The node does this, so
 * that it holds for every process.
 */
import type { Clock } from '../../client/wire/environment.ts';
import { refusalIn } from '../../client/wire/messages/backup/backup-records.ts';
import { addNames, fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import type { BackupRecord, BackupStatus, StreamReport } from '../../client/wire/messages/survey.ts';
import { parseBody } from '../commit/body.ts';
import type { Client } from '../commit/client.ts';
import type { Topology } from '../membership/topology.ts';

export interface WriteFenceOptions {
  readonly machineClock: Clock;
  readonly topology: Pick<Topology, 'partitionOf' | 'view'>;
}

interface Writer {
  /** Whether it has opened a directory whose continuous backup is not running. */
  readonly missesBackup?: boolean;
  send(message: Message): void;
}

interface Deadline {
  readonly sender: string | undefined;
  /** The connection of an embedded database has no heartbeats, so it stays open while its process is paused. */
  readonly client: Pick<Client, 'open' | 'account'>;
  /** The monotonic clock stands still while a machine is suspended, so the time of day counts too. */
  readonly monotonicMs: number;
  readonly wallMs: number;
  /** For how long this node has been running since the deadline, without that connection and without a report. */
  unheardMs: number;
}

/** A process that is asking the store reports twice a second. After this time, none is left that could ask. */
const unheardMsMax = 4_000;
/** A longer time between two ticks is a pause of this node, in which it could hear no report. */
const tickMsMax = 1_000;
const asking =
  'the database cannot confirm that it still owns its backup series. It was paused, or another process has the lock';
const contested =
  'another database has taken the lock of this one’s backup series. Writes go on once a process with the option backup gets it back. ' +
  'If that backup has ended for good, run dtp backup --retire --data with this directory';
const notRunning =
  'This directory has a continuous backup, which no process is running, so it takes no writes. Pass the option backup to open, or ' +
  '--backup to a command. If that backup has ended for good, run dtp backup --retire --data with this directory.';
/**
 * Without `setAccess`, because an administrator must be able to remove a backup user who stops the writes wrongly. Only the
 * acknowledgement of such a change is withheld.
 */
const otherWrites: ReadonlySet<Tag> = new Set([Tag.ledgerAdd, Tag.ledgerRedact, Tag.setSpace]);
const storedWrites: ReadonlySet<Tag> = new Set([Tag.commit, ...otherWrites, Tag.setAccess, Tag.setLoadMark]);

export class WriteFence {
  readonly #options: WriteFenceOptions;
  /** By the name of the target. A node starts without any, unless it takes over from another process. */
  readonly #deadlines = new Map<string, Deadline>();
  #refusal: string | undefined;
  #refusedBy: string | null = null;
  #contest: BackupRecord['contest'];
  /** The acknowledgements of commits that were under way when a permit ended. */
  #held: (() => void)[] = [];
  #tickedAtMs: number;

  constructor(options: WriteFenceOptions) {
    this.#options = options;
    this.#tickedAtMs = options.machineClock.monotonicMs();
  }

  get cause(): BackupStatus['writesStopped'] {
    if (this.#refusal !== undefined) return { message: this.#refusal, user: this.#refusedBy };
    if (this.#contest) return { message: contested, user: this.#contest.user ?? null };
    const lapsed = [...this.#deadlines.values()].find((each) => this.#hasPassed(each));
    return lapsed && { message: asking, user: lapsed.client.account?.user ?? null };
  }

  /** A report without a permit withdraws that of its sender. One from the writer withdraws anyone's. */
  renew(name: string, report: StreamReport | null, client: Deadline['client']): void {
    const { permit, sender, isWriting } = report ?? {};
    if (permit !== undefined) {
      const monotonicMs = this.#options.machineClock.monotonicMs() + permit.forMs;
      this.#deadlines.set(name, { sender, client, monotonicMs, wallMs: permit.untilMs, unheardMs: 0 });
    } else if (isWriting === true || this.#deadlines.get(name)?.sender === sender) this.#deadlines.delete(name);
    this.#release();
  }

  withdrawPermits(): void {
    this.#deadlines.clear();
    this.#release();
  }

  adopt(records: readonly BackupRecord[]): void {
    this.#refusal = refusalIn(records);
    this.#refusedBy = records.find((each) => refusalIn([each]) !== undefined)?.refusal?.user ?? null;
    this.#contest = records.find(({ contest }) => contest)?.contest;
    this.#release();
  }

  /** Clients repeat a write that is `unavailable` until its deadline. */
  refusalOf(message: Message, client: Writer): Message | null {
    if (storedWrites.has(message[0]) && this.#missesBackup(client) && !this.#onlyReads(message))
      return addNames<Message>([Tag.failed, message[1] as number, 'backup-refused', notRunning], {
        reason: 'not-running',
      });
    if (this.#refusal === undefined && !this.#contest && this.#deadlines.size === 0) return null;
    if (message[0] !== Tag.commit && !otherWrites.has(message[0])) return null;
    if ((this.#refusal === undefined && !this.#isUnconfirmed) || this.#onlyReads(message)) return null;
    const request = message[1] as number;
    if (this.#refusal === undefined) return [Tag.failed, request, 'unavailable', this.#contest ? contested : asking];
    return addNames<Message>([Tag.failed, request, 'backup-refused', this.#refusal], { reason: 'not-owner' });
  }

  /** Whether a response must not be sent now. If so, it or its replacement goes to `client` later. */
  withholds(response: Message, client: Writer): boolean {
    // A transaction that only reads has the version 0.
    if (response[0] !== Tag.committed || response[2] === 0) return false;
    if (this.#refusal !== undefined)
      client.send(
        addNames<Message>([Tag.failed, response[1], 'outcome-unknown', this.#refusal], { reason: 'not-owner' }),
      );
    // The backup has stopped during the commit. The client asks again until its deadline, so another backup can still confirm it.
    else if (this.#missesBackup(client))
      client.send(
        addNames<Message>([Tag.failed, response[1], 'outcome-unknown', notRunning], { reason: 'not-running' }),
      );
    else if (this.#isUnconfirmed) this.#held.push(() => client.send(response));
    else return false;
    return true;
  }

  tick(): void {
    const nowMs = this.#options.machineClock.monotonicMs();
    const runningMs = Math.min(tickMsMax, nowMs - this.#tickedAtMs);
    this.#tickedAtMs = nowMs;
    if (this.#deadlines.size + this.#held.length === 0) return;
    for (const [name, deadline] of this.#deadlines) {
      if (deadline.client.open || !this.#hasPassed(deadline)) continue;
      if ((deadline.unheardMs += runningMs) > unheardMsMax) this.#deadlines.delete(name);
    }
    this.#release();
  }

  /** A directory that has grown into a cluster may have its backup on another machine. */
  #missesBackup(client: Writer): boolean {
    return client.missesBackup === true && this.#options.topology.view.members.length === 1;
  }

  get #isUnconfirmed(): boolean {
    if (this.#contest) return true;
    for (const deadline of this.#deadlines.values()) if (this.#hasPassed(deadline)) return true;
    return false;
  }

  #hasPassed({ monotonicMs, wallMs }: Deadline): boolean {
    const { machineClock } = this.#options;
    return machineClock.monotonicMs() >= monotonicMs || machineClock.wallMs() >= wallMs;
  }

  #onlyReads(message: Message): boolean {
    if (message[0] !== Tag.commit) return false;
    const { body, operations } = fieldsOf(message);
    return operations === null && parseBody(body, this.#options.topology.partitionOf).writeKeys.length === 0;
  }

  #release(): void {
    if (this.#held.length === 0 || (this.#refusal === undefined && this.#isUnconfirmed)) return;
    const held = this.#held;
    this.#held = [];
    for (const send of held) send();
  }
}
