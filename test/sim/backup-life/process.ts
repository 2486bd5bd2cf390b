/** A further process of a machine's application. It uses the machine's node, and lives and dies by itself. */
import { RawCluster } from '../../../client/backup/cluster.ts';
import { DiskFolder } from '../../../client/backup/disk-folder.ts';
import { StartUp, type StartUpOptions } from '../../../client/backup/start-up.ts';
import { Target } from '../../../client/backup/target.ts';
import { Router } from '../../../client/connection/routing.ts';
import { Database } from '../../../client/database.ts';
import { settingsOf } from '../../../client/options.ts';
import { embeddedUrl } from '../../../client/wire/embedded.ts';
import type { Host } from '../../../node/testing/world/world.ts';
import type { Machine, Site } from './machine.ts';
import { startMs } from './store.ts';

/** What the processes of a machine know through file locks: who holds each one. */
const locksOf = new WeakMap<Machine, Map<string, Process>>();

/** A simulated directory has no files of settings, and a real read would bring in real time. Returns the undo. */
export function useNoSettings(): () => void {
  const { read } = Object.getOwnPropertyDescriptors(DiskFolder.prototype);
  DiskFolder.prototype.read = async () => null;
  return () => void Object.defineProperties(DiskFolder.prototype, { read });
}

export class Process {
  readonly name: string;
  readonly host: Host;
  db: Database;
  /** Set when `open` has settled. */
  outcome: 'open' | Error | undefined;
  readonly #site: Site;
  readonly #machine: Machine;
  readonly #ended = new AbortController();
  #router: Router;
  #startUp: StartUp | undefined;
  #running: Promise<unknown> | undefined;

  static async start(site: Site, machine: Machine): Promise<Process> {
    const process = new Process(site, machine);
    const runtime = process.host.boot();
    const dial = runtime.dial.bind(runtime);
    Object.assign(runtime, { dial: () => dial(`ws://${machine.name}:7101`), warn() {} });
    const settings = settingsOf({ nodes: [embeddedUrl] });
    process.#router = await site.settle(Router.open(settings, runtime));
    process.db = new Database(process.#router);
    return process;
  }

  private constructor(site: Site, machine: Machine) {
    this.#site = site;
    this.#machine = machine;
    // The name seeds the host's random numbers, so it must not depend on earlier tests.
    this.name = `${machine.name}-p${site.world.hosts().length}`;
    this.host = site.world.addHost(this.name, { usesPromises: true, skewMs: startMs });
  }

  get isUp(): boolean {
    return this.host.process !== null;
  }

  get isWriter(): boolean {
    return this.isUp && this.#startUp?.continuous.stream !== undefined;
  }

  /** As `open` with the option `backup`. `hasLock: false` is like a database that is opened by its address. */
  open({ hasLock = true, ...options }: Partial<StartUpOptions> & { hasLock?: boolean } = {}): Promise<void> {
    const say = (message: unknown): void =>
      void this.#machine.messages.push(`${Math.round(this.#site.world.nowMs)} ${this.name}: ${String(message)}`);
    const job = {
      target: this.#target(hasLock),
      connect: (signal, work) => work(new RawCluster(this.#router, { signal }), () => {}),
      onNote: say,
      keyAdvice: '',
    };
    const hooks = { onAlert: say, onError: say, onBackup() {}, onHealthy() {}, isEmbedded: true };
    return new Promise<Process['outcome']>((resolve) => {
      this.#startUp = new StartUp(job, { ...hooks, ...options }, () => resolve('open'));
      this.#running = this.#startUp.run().catch(resolve);
    }).then((outcome) => void (this.outcome = outcome));
  }

  /** Resolves to whether the last changes were stored. */
  async close(): Promise<boolean> {
    const { settle } = this.#site;
    const [flushed] = await settle(Promise.allSettled([this.outcome === 'open' && this.#startUp.continuous.flush()]));
    this.#ended.abort();
    await settle(Promise.resolve(this.#running));
    this.kill();
    return flushed.status === 'fulfilled';
  }

  kill(): void {
    if (this.isUp) this.host.crash();
  }

  #target(hasLock: boolean): Target {
    const locks = locksOf.get(this.#machine) ?? new Map<string, Process>();
    locksOf.set(this.#machine, locks);
    const lockWriter = async (which, id) => {
      if (which === 'new') this.#machine.claims.add(id);
      if (which === 'new') locks.set(id, this);
      const unlock = async (isEntryGone) => void (isEntryGone && this.#machine.claims.delete(id));
      return which === 'new' || locks.get(id)?.isUp === false ? unlock : null;
    };
    const lockDirectory = async (path) => {
      if (locks.get(path)?.isUp) throw Object.assign(new Error('locked'), { name: 'DirectoryLocked' });
      locks.set(path, this);
      return { release: async () => void locks.delete(path) };
    };
    const timing = this.#router.environment;
    const options = { signal: this.#ended.signal, unencrypted: true, timing, lockWriter, encryption: () => undefined };
    const remote = { bucket: this.#site.store.bucketFor(this.name, timing), prefix: 'shop/' };
    const isSibling = async (id) => this.#machine.claims.has(id);
    return new Target('', remote, {
      ...options,
      ...(hasLock && { lockDirectory, isSibling, dataDirectory: 'simulated' }),
    });
  }
}
