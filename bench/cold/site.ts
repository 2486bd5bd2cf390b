/** A filled cluster whose table files can be evicted from the page cache while its nodes run. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Database, NodeStatus } from '../../client/index.ts';
import { fillInBulk } from '../bulk/fill.ts';
import type { LocalCluster } from '../cluster.ts';
import type { Site, Stage } from '../runner/stage.ts';
import type { Faults, ProbeReport } from './probe.ts';

export interface DataOptions {
  readonly keys: number;
  readonly valueBytes: number;
  readonly encrypted?: boolean;
}

export interface Status extends NodeStatus {
  readonly founded?: boolean;
  readonly doubtful?: unknown;
  readonly store?: { readonly overlayBytes: number };
  readonly tombstones?: { readonly kept: number; readonly collected: number };
  readonly lag?: { readonly peers: readonly { readonly lastAgreementMs: number | null }[] };
}

/** Whether the node has caught up with all others since its start. */
export const hasAgreed = ({ lag }: Status): boolean =>
  lag?.peers.every(({ lastAgreementMs }) => lastAgreementMs !== null) === true;

export const faultsPerTurnMax = 64;
export const noFaults: Faults = { worstTurn: 0, onLoop: 0, inAllThreads: 0 };
const keyVariable = 'DTP_BENCH_COLD_KEY';
const waitMsMax = 3_600_000;

export const combined = (a: Faults, b: Faults): Faults => ({
  worstTurn: Math.max(a.worstTurn, b.worstTurn),
  onLoop: a.onLoop + b.onLoop,
  inAllThreads: a.inAllThreads + b.inAllThreads,
});

export class ColdSite implements Site {
  readonly checkout: string;
  readonly cluster: LocalCluster;
  readonly db: Database;
  readonly #reports = new EventEmitter();
  #faults = noFaults;
  /** Evictions and kills take turns, so that each signal gets its report. */
  #last: Promise<unknown> = Promise.resolve();

  static async start(stage: Stage, { keys, valueBytes, encrypted }: DataOptions, settings: object): Promise<ColdSite> {
    process.env[keyVariable] ??= randomBytes(32).toString('hex');
    const site = new ColdSite(
      await stage.site({
        settings: { ...settings, ...(encrypted === true && { encryption: { key: { environment: keyVariable } } }) },
        nodeFlags: ['--import', new URL('probe.js', import.meta.url).href],
        client: { cacheBytes: 0 },
      }),
    );
    await site.inSync();
    await fillInBulk(site.db, keys, valueBytes);
    return site;
  }

  private constructor({ checkout, cluster, db }: Site) {
    this.checkout = checkout;
    this.cluster = cluster;
    this.db = db;
    cluster.onMessage = (id, message) => {
      if ((message as Partial<ProbeReport>).event === 'unmapped') this.#reports.emit(id, message);
    };
  }

  tableFile(id: string): string {
    return path.join(this.cluster.dataDirectory(id), 'data', 'data.mdb');
  }

  /** Evicts the tables of the running nodes, and no other file. */
  evict(): Promise<unknown> {
    return this.#inTurn(() =>
      Promise.all(this.cluster.nodes.filter(({ state }) => state === 'up').map(({ id, pid }) => this.#evict(id, pid))),
    );
  }

  /** Evicts the tables, and resolves to the faults of all nodes since the last call. */
  async takeFaults(): Promise<Faults> {
    await this.evict();
    const faults = this.#faults;
    this.#faults = noFaults;
    return faults;
  }

  async kill(id: string, { wipes = false } = {}): Promise<void> {
    await this.evict();
    await this.#inTurn(() => this.cluster.kill(id));
    if (wipes) await rm(this.cluster.dataDirectory(id), { recursive: true });
  }

  async start(id: string): Promise<void> {
    await this.cluster.start(id);
    await this.evict();
  }

  inSync(): Promise<void> {
    return this.until('be in sync', ({ founded, doubtful }) => founded === true && doubtful === null);
  }

  /** Resolves when this holds of all nodes. */
  async until(what: string, holds: (node: Status) => boolean): Promise<void> {
    for (const untilMs = performance.now() + waitMsMax; performance.now() < untilMs; await sleep(500))
      if ((await this.db.status()).every(holds)) return;
    throw new Error(`the nodes did not ${what} within ${waitMsMax} ms`);
  }

  #inTurn(action: () => Promise<unknown>): Promise<unknown> {
    return (this.#last = this.#last.then(action));
  }

  async #evict(id: string, pid: number): Promise<void> {
    process.kill(pid, 'SIGUSR2');
    const [report] = (await once(this.#reports, id, { signal: AbortSignal.timeout(60_000) })) as [ProbeReport];
    this.#faults = combined(this.#faults, report);
    // This is fadvise(DONTNEED) of the whole file.
    if (report.maps > 0)
      await promisify(execFile)('dd', [`if=${this.tableFile(id)}`, 'iflag=nocache', 'count=0', 'status=none']);
  }
}
