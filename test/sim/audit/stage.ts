/** A fault-free cluster with logins and an audit log, and access to that log's files. */
import type { AuditEntriesOptions, AuditEntry, AuditVerification, AuditVerifyOptions } from '../../../client/index.ts';
import { encodePrefix } from '../../../client/keys/prefix.ts';
import {
  beforeFirst,
  lineAfter,
  parseLine,
  type Link,
  type StoredEntry,
} from '../../../client/formats/audit/format.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import { Stage } from '../access/stage.ts';

export class AuditStage {
  readonly stage: Stage;

  static async open(bytesMax = 1_024 * 1_024, shape: Partial<ClusterShape> = {}): Promise<AuditStage> {
    return new AuditStage(await Stage.open({ audit: { bytesMax, writes: [encodePrefix('account')] }, ...shape }));
  }

  private constructor(stage: Stage) {
    this.stage = stage;
  }

  entries(options: AuditEntriesOptions = {}): Promise<AuditEntry[]> {
    const collect = async (): Promise<AuditEntry[]> => {
      const entries: AuditEntry[] = [];
      for await (const entry of this.stage.db.auditLog.entries(options)) entries.push(entry);
      return entries;
    };
    return this.stage.settle(collect());
  }

  verify(options?: AuditVerifyOptions): Promise<AuditVerification> {
    return this.stage.settle(this.stage.db.auditLog.verify(options));
  }

  /** Each call adds two entries to the admin chain of the node. */
  async act(node: string, times: number): Promise<void> {
    for (let i = 0; i < times; i++)
      await this.stage.settle(this.stage.db.removeRecoveryPoint(node, `point${i}`).catch(() => {}));
    await this.stage.world.runFor(200);
  }

  /** Kills the node, changes its disk, and starts it again. */
  async whileDown(node: string, change: () => void): Promise<void> {
    this.stage.cluster.crash(node, 100);
    change();
    await this.stage.world.runFor(1_500);
  }

  logsOf(node: string): Map<string, Buffer> {
    return this.stage.world.host(node).disk.logs;
  }

  /** The names of the chain's files that have entries, oldest first. */
  filesOf(node: string, chain = 'admin'): string[] {
    const isUsed = ([name, bytes]: [string, Buffer]): boolean => name.startsWith(`audit/${chain}`) && bytes[0] !== 0;
    return [...this.logsOf(node)]
      .filter(isUsed)
      .map(([name]) => name)
      .sort();
  }

  /** Replaces the lines of the chain's first file. */
  rewrite(node: string, change: (lines: string[]) => string[], chain = 'admin'): void {
    const [name = ''] = this.filesOf(node, chain);
    const lines = String(this.logsOf(node).get(name)).split('\n').slice(0, -1);
    this.logsOf(node).set(
      name,
      Buffer.from(
        change(lines)
          .map((line) => `${line}\n`)
          .join(''),
      ),
    );
  }
}

/** Renumbers the lines and gives them valid hashes, as a forger would. */
export function recomputed(lines: readonly string[]): string[] {
  let previous: Link = beforeFirst;
  return lines.map((line) => {
    const entry = parseLine(line) as StoredEntry;
    const next = lineAfter(previous, Date.parse(entry.time), entry);
    previous = next;
    return next.text;
  });
}
