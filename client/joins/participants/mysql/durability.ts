/** Commits that count only if the server has flushed them, and a semisynchronous replica has confirmed them. */
import { participantError } from '../../participant.ts';
import type { Risks } from '../risks.ts';

export type Rows = (sql: string) => Promise<(string | undefined)[][]>;

/** By the part of each name that MySQL and MariaDB share. */
async function show(rows: Rows, what: 'VARIABLES' | 'STATUS'): Promise<Map<string, string | undefined>> {
  const found = await rows(`SHOW GLOBAL ${what} LIKE 'rpl_semi_sync_%'`);
  return new Map(found.map(([name = '', value]) => [name.replace(/^rpl_semi_sync_(?:master|source)_/i, ''), value]));
}

/** In MariaDB, `innodb_flush_log_at_trx_commit = 3` flushes too. */
export async function checkFlushes(risks: Risks, rows: Rows): Promise<void> {
  const [[redo, binlog] = []] = await rows('SELECT @@innodb_flush_log_at_trx_commit, IF(@@log_bin, @@sync_binlog, 1)');
  const report = (setting: string): void =>
    risks.report('not-supported', `${setting}, so a crash could lose a branch.`, 'Set it to 1.');
  if (redo !== '1' && redo !== '3') report(`innodb_flush_log_at_trx_commit is ${redo}`);
  if (binlog !== '1') report(`sync_binlog is ${binlog}`);
}

/** An assignment that changes nothing, and fails unless `checkFlushes` would pass. So a branch checks that without a round trip. */
export const requireFlushes = `SESSION sql_safe_updates =
  IF(@@innodb_flush_log_at_trx_commit IN (1, 3) AND (NOT @@log_bin OR @@sync_binlog = 1), @@sql_safe_updates, 2)`;

export class Semisync {
  isEnabled = false;
  readonly #participant: string;
  readonly #risks: Risks;
  #waitsWithoutReplica = true;
  #waitsAfterCommit = false;

  constructor(participant: string, risks: Risks) {
    this.#risks = risks;
    this.#participant = participant;
  }

  async readSettings(rows: Rows): Promise<void> {
    const settings = await show(rows, 'VARIABLES');
    this.isEnabled = settings.get('enabled') === 'ON';
    this.#waitsWithoutReplica = (settings.get('wait_no_slave') ?? settings.get('wait_no_replica')) !== 'OFF';
    this.#waitsAfterCommit = this.isEnabled && settings.get('wait_point') === 'AFTER_COMMIT';
  }

  /** A refusal in `readSettings` would also stop recovery. */
  beforeBranch(): void {
    if (this.#waitsAfterCommit)
      this.#report(
        'not-supported',
        'XA PREPARE may not wait for a replica',
        'Set the semisynchronous wait point to AFTER_SYNC.',
      );
  }

  /** If its wait is cancelled or times out, the server reports success. Only a counter of all sessions shows that. */
  async replicated<T>(rows: Rows, commit: () => Promise<T>): Promise<T> {
    if (!this.isEnabled) return commit();
    const before = await show(rows, 'STATUS');
    const result = await commit();
    const advice = "Check the replicas with SHOW STATUS LIKE 'Rpl_semi_sync%'.";
    // The server's settings choose availability then.
    if (before.get('status') !== 'ON' || (before.get('clients') === '0' && !this.#waitsWithoutReplica))
      this.#report('unavailable', 'the server has fallen back to asynchronous replication', advice);
    else if ((await show(rows, 'STATUS')).get('no_tx') !== before.get('no_tx')) {
      const problem =
        'a wait for the semisynchronous replica was cancelled or timed out, so a failover could lose the change.';
      throw participantError('unavailable', this.#participant, problem, advice);
    }
    return result;
  }

  #report(code: 'not-supported' | 'unavailable', problem: string, advice: string): void {
    this.#risks.report(code, `${problem}, so a failover could lose a branch.`, advice);
  }
}
