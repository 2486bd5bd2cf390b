/** The time of the newest backup. `dtp backup` reports it, and a system key takes it to every node. */
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import { levelOfBackupRecord, type BackupStatus } from '../../client/wire/messages/survey.ts';
import { reservedKey } from '../../client/wire/placement/reserved-keys.ts';
import type { Client } from '../commit/client.ts';
import type { Levels } from '../membership/levels.ts';
import type { Notices } from '../reserved/notices.ts';
import type { OwnCommits } from '../reserved/own-commits.ts';

/** Milliseconds since 1970, in decimal digits. */
const key = reservedKey('backup');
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
    const { clock, nowMs, levels, notices, startedAtMs } = this.#options;
    if (levels.current < levelOfBackupRecord) return undefined;
    const value = notices.get(key)?.value;
    const atMs = value ? Number(Buffer.from(value).toString()) : Infinity;
    const ageMs = Math.round(clock.wallMs - atMs);
    if (ageMs > -aheadMsMax) return { atMs, ageMs: Math.max(0, ageMs) };
    return { atMs: null, ageMs: Math.round(nowMs() - startedAtMs) };
  }

  onTaken(client: Client, [, request, atMs]: MessageOf<typeof Tag.backupTaken>): void {
    const { ownCommits } = this.#options;
    const { status } = this;
    if (status === undefined)
      return client.send([Tag.failed, request, 'not-supported', `This needs feature level ${levelOfBackupRecord}.`]);
    // A backup of an earlier point in time does not make the newest one older.
    if (atMs <= (status.atMs ?? 0)) return client.send([Tag.statusIs, request, {}]);
    const value = Buffer.from(String(atMs));
    ownCommits.write(key, value, null, ([tag]) =>
      client.send(
        tag === Tag.committed
          ? [Tag.statusIs, request, {}]
          : [Tag.failed, request, 'unavailable', 'The write was not confirmed.'],
      ),
    );
  }
}
