/** What backups and restores report about themselves. System keys take it to every node. */
import { uint } from '../../client/wire/messages/field-types.ts';
import { namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import { levelOfBackupRecord, streamReportMs, type BackupStatus } from '../../client/wire/messages/survey.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { reservedKey } from '../../client/wire/placement/reserved-keys.ts';
import type { Client } from '../commit/client.ts';
import type { Levels } from '../membership/levels.ts';
import type { Notices } from '../reserved/notices.ts';
import type { OwnCommits } from '../reserved/own-commits.ts';

/** Milliseconds since 1970, in decimal digits. */
const timeKey = reservedKey('backup');
/** The time of the continuous backup's last report, a space, and its lag. Empty once it is retired. */
const streamKey = reservedKey('backup-stream');
const sourceKey = reservedKey('backup-source');
const sourceLengthMax = 200;
/** A recorded time further ahead came from a wrong clock, and counts as none. */
const aheadMsMax = 3_600_000;

export interface LastBackupOptions {
  readonly clock: { readonly wallMs: number };
  readonly nowMs: () => number;
  readonly levels: Pick<Levels, 'current'>;
  readonly notices: Pick<Notices, 'get'>;
  readonly ownCommits: Pick<OwnCommits, 'write'>;
  readonly startedAtMs: number;
}

export class LastBackup {
  readonly #options: LastBackupOptions;

  constructor(options: LastBackupOptions) {
    this.#options = options;
  }

  /** Undefined while the feature level allows no record. */
  get status(): BackupStatus | undefined {
    const { clock, nowMs, levels, startedAtMs } = this.#options;
    if (levels.current < levelOfBackupRecord) return undefined;
    const [stream, source] = [this.#read(streamKey), this.#read(sourceKey)];
    const others = { ...(stream !== '' && { lagMs: this.#lagMsOf(stream) }), ...(source !== '' && { source }) };
    const atMs = Number(this.#read(timeKey) || Infinity);
    const ageMs = Math.round(clock.wallMs - atMs);
    if (ageMs > -aheadMsMax) return { atMs, ageMs: Math.max(0, ageMs), ...others };
    return { atMs: null, ageMs: Math.round(nowMs() - startedAtMs), ...others };
  }

  onTaken(client: Client, message: MessageOf<typeof Tag.backupTaken>): void {
    const [, request, atMs] = message;
    const { lagMs, source } = namesOf(message);
    const { clock, ownCommits } = this.#options;
    const { status } = this;
    if (status === undefined)
      return client.send([Tag.failed, request, 'not-supported', `This needs feature level ${levelOfBackupRecord}.`]);
    const write = (key: Key, text: string): void =>
      ownCommits.write(key, Buffer.from(text), null, ([tag]) =>
        client.send(
          tag === Tag.committed
            ? [Tag.statusIs, request, {}]
            : [Tag.failed, request, 'unavailable', 'The write was not confirmed.'],
        ),
      );
    if (lagMs === null) write(streamKey, '');
    else if (uint(lagMs)) write(streamKey, `${Math.round(clock.wallMs)} ${lagMs as number}`);
    else if (typeof source === 'string') write(sourceKey, source.slice(0, sourceLengthMax));
    // A backup of an earlier point in time does not make the newest one older.
    else if (atMs > (status.atMs ?? 0)) write(timeKey, String(atMs));
    else client.send([Tag.statusIs, request, {}]);
  }

  /** A writer that has missed a report may be dead, so nothing counts as stored since its last one. */
  #lagMsOf(report: string): number {
    const [reportedAtMs = 0, lagMs = 0] = report.split(' ').map(Number);
    const silentMs = Math.abs(Math.round(this.#options.clock.wallMs - reportedAtMs));
    return silentMs > 2 * streamReportMs ? lagMs + silentMs : lagMs;
  }

  #read(key: Key): string {
    return Buffer.from(this.#options.notices.get(key)?.value ?? []).toString();
  }
}
