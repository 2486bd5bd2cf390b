/** The processes of a soak run: three nodes with TLS, logins and encryption, two workers, and a continuous backup. */
import { execFileSync, fork, type ChildProcess } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect, type Database, type NodeStatus } from '../../client/index.ts';
import { LocalCluster } from '../cluster.ts';
import { callTimeoutMs, type Stage } from '../runner/stage.ts';
import { liveMiB } from './probe.ts';

export const services = ['backup', 'worker1', 'worker2'] as const;
type Service = (typeof services)[number];

type StoreStatus = { readonly checkpoints: number } | undefined;

interface Events {
  job: [tookMs: number];
  run: [tookMs: number];
  live: [mebibytes: number];
  /** A line that a service has printed. */
  line: [service: Service, text: string];
  fault: [description: string];
}

const programOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));
const dtp = programOf('../../client/cli/main.js');
const preload = ['--import', new URL('probe.js', import.meta.url).href];
const waitMsMax = 120_000;

export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + waitMsMax; !(await holds()); await sleep(500))
    if (performance.now() > endMs) throw new Error(`not within ${waitMsMax / 1_000} s: ${what}`);
}

const isWell = ({ reachable, doubtful, peers, unhealthy = [] }: NodeStatus): boolean =>
  reachable && doubtful === null && unhealthy.length === 0 && (peers as { up: boolean }[]).every(({ up }) => up);

export class SoakSite extends EventEmitter<Events> {
  readonly cluster: LocalCluster;
  readonly admin: Database;
  readonly series: string;
  readonly keyFile: string;
  readonly #authority: string;
  readonly #backupEveryMs: number;
  readonly #tokens = { shop: '', backup: '' };
  readonly #running = new Map<Service, ChildProcess>();

  static async start(stage: Stage, settings: object, backupEveryMs: number): Promise<SoakSite> {
    const secrets = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-secrets-'));
    let cluster: LocalCluster | undefined = undefined;
    process.once('exit', () => cluster?.keepDirectory === true || rmSync(secrets, { recursive: true }));
    // `dtp certs` takes the names and hosts from a configuration. A certificate has no port.
    const nodes = [1, 2, 3].map((n) => ({ id: `n${n}`, url: `ws://127.0.0.1:${7_100 + n}` }));
    writeFileSync(path.join(secrets, 'cluster.config.json'), JSON.stringify({ cluster: 'bench', nodes }));
    for (const words of [['certs'], ['keygen', 'master.key']])
      execFileSync(process.execPath, [dtp, ...words], { cwd: secrets, stdio: 'pipe' });
    const file = (name: string): string => path.join(secrets, 'certs', name);
    const tls = { authority: file('authority.pem'), certificate: file('{id}.pem'), key: file('{id}.key') };
    const keyFile = path.join(secrets, 'master.key');
    const secured = { ...settings, tls, login: 'required', encryption: { key: { file: keyFile } } };
    cluster = stage.own(await LocalCluster.start({ settings: secured, nodeFlags: preload }));
    const login = { tls: { certificate: file('user.administrator.pem') } };
    const admin = stage.own(await connect({ nodes: cluster.urls, ...login, timeoutMs: callTimeoutMs, cacheBytes: 0 }));
    const site = stage.own(new SoakSite(cluster, admin, keyFile, tls.authority, backupEveryMs));
    await site.untilWell();
    if (!(await admin.status()).every((node) => node.encryption && node.access))
      throw new Error('a node runs without encryption or logins');
    await admin.access.setRole('shop', { read: [[]], write: [[]] });
    site.#tokens.shop = (await admin.access.addUser('shop', { roles: ['shop'] })).token!;
    site.#tokens.backup = (await admin.access.addUser('backup', { roles: ['admin'] })).token!;
    return site;
  }

  private constructor(cluster: LocalCluster, admin: Database, keyFile: string, authority: string, everyMs: number) {
    super();
    this.cluster = cluster;
    this.admin = admin;
    this.series = path.join(cluster.directory, 'series');
    this.keyFile = keyFile;
    this.#authority = authority;
    this.#backupEveryMs = everyMs;
    cluster.onMessage = (_id, message) => this.#received(message);
    cluster.onFailure = ({ message }) => this.emit('fault', message);
    process.prependOnceListener('exit', () => this.#running.forEach((child) => child.kill('SIGKILL')));
  }

  /** The running processes by name. `callers` is this one. */
  get pids(): Map<string, number> {
    const nodes = this.cluster.nodes.filter(({ state }) => state !== 'down').map(({ id, pid }) => [id, pid] as const);
    const others = [...this.#running].map(([name, { pid }]) => [name, pid!] as const);
    return new Map([...nodes, ...others, ['callers', process.pid]]);
  }

  /** A handle of the application, with the default timeout. */
  connect(): Promise<Database> {
    return connect({ nodes: this.cluster.urls, tls: { authority: this.#authority }, token: this.#tokens.shop });
  }

  untilWell(): Promise<void> {
    return until('all nodes are connected, healthy and in sync', async () =>
      (await this.admin.status({ timeoutMs: 5_000 })).every(isWell),
    );
  }

  async startService(name: Service): Promise<void> {
    const { urls, directory } = this.cluster;
    const isBackup = name === 'backup';
    const env = {
      ...process.env,
      DTP_TLS_AUTHORITY: this.#authority,
      DTP_TOKEN: this.#tokens[isBackup ? 'backup' : 'shop'],
      DTP_ENCRYPTION_KEY_FILE: this.keyFile,
      DTP_BACKUP_CACHE: path.join(directory, 'backup-cache'),
    };
    const options = { cwd: directory, env, execArgv: preload, silent: true, detached: true };
    const words = ['backup', this.series, '--continuous', '--every', `${Math.round(this.#backupEveryMs / 1_000)}s`];
    const child = isBackup ? fork(dtp, words, options) : fork(programOf('worker.js'), urls, options);
    this.#running.set(name, child);
    let isReady = !isBackup;
    for (const input of [child.stdout!, child.stderr!]) {
      createInterface({ input }).on('line', (line) => {
        isReady ||= line.includes('up to date');
        this.emit('line', name, line);
      });
    }
    child.on('message', (message: object) => this.#received(message));
    child.once('exit', (code, signal) => {
      this.#running.delete(name);
      if (!child.killed || (code ?? 0) !== 0) this.emit('fault', `${name} ended with ${signal ?? `exit code ${code}`}`);
    });
    await until('the backup is up to date', () => isReady || !this.#running.has(name));
  }

  async endService(name: Service, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#running.get(name)?.kill(signal);
    await until(`${name} ends`, () => !this.#running.has(name));
  }

  /** Pauses each process for a collection. A node is measured just after a checkpoint, when its overlay is smallest. */
  async liveMiB(): Promise<Record<string, number>> {
    const checkpoints = async (): Promise<Map<string, number | undefined>> =>
      new Map((await this.admin.status()).map(({ id, store }) => [id, (store as StoreStatus)?.checkpoints]));
    const found: Record<string, number> = { callers: await liveMiB() };
    const before = await checkpoints();
    await until('every node has made a checkpoint', async () => {
      const now = await checkpoints();
      for (const [name, pid] of this.pids) {
        if (name in found || (now.has(name) && now.get(name) === before.get(name))) continue;
        process.kill(pid, 'SIGUSR2');
        [found[name]] = (await once(this, 'live', { signal: AbortSignal.timeout(callTimeoutMs) })) as [number];
      }
      return [...this.pids.keys()].every((name) => name in found);
    });
    return found;
  }

  async stop(): Promise<void> {
    await Promise.all(services.map((name) => this.endService(name, 'SIGKILL')));
  }

  #received(message: object): void {
    const { event, value } = message as { event?: string; value: number };
    if (event === 'job' || event === 'run' || event === 'live') this.emit(event, value);
  }
}
