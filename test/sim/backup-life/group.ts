/** The processes of one application that open an empty directory together, while some of them die. */
import assert from 'node:assert/strict';
import { BackupFault, TargetFault } from '../../../client/backup/fault.ts';
import { entriesOf } from '../../unit/backup/scene.ts';
import type { Machine, Site } from './machine.ts';
import { Process } from './process.ts';

export class Group {
  readonly #site: Site;
  readonly #machine: Machine;
  readonly #options: object;
  readonly #all: Process[] = [];
  readonly #openings = new Map<Process, Promise<void>>();

  constructor(site: Site, machine: Machine, options: object) {
    this.#site = site;
    this.#machine = machine;
    this.#options = options;
  }

  get alive(): Process[] {
    return this.#all.filter(({ isUp }) => isUp);
  }

  /** Resolves when the first process has turned to the store, from which moment on the directory must be closed. */
  async start(): Promise<void> {
    const { world, store } = this.#site;
    for (let count = 2 + world.random.below(2); count > 0; count--) await this.#add();
    while (!store.requests.some(({ machine }) => this.#all.some(({ name }) => name === machine)))
      await world.runFor(20);
  }

  /** Kills and replaces processes, also the one with the node. `onServed` gets what a plain program can read meanwhile. */
  async disturb(onServed: (entries: Awaited<ReturnType<typeof entriesOf>>) => void): Promise<void> {
    const { world, settle } = this.#site;
    const { random } = world;
    for (let count = 0; count < 4; count++) {
      await world.runFor(random.pick([30, 100, 300, 700]));
      if (random.chance(0.4)) {
        random.pick(this.alive).kill();
        await this.#add();
      } else if (random.chance(0.3)) {
        this.#machine.host.crash();
        await this.#machine.boot();
      }
      const [probe] = await settle(Promise.allSettled([this.#machine.db.get('state', { timeoutMs: 50 })]));
      if (probe.status === 'fulfilled') onServed(await settle(entriesOf(this.#machine.db)));
    }
  }

  /** Resolves to whether all living processes have opened the database. Only a refusal or an outage may prevent that. */
  async opened(): Promise<boolean> {
    await this.#site.settle(Promise.all(this.alive.map((each) => this.#openings.get(each) as Promise<void>)));
    const failures = this.alive.map(({ outcome }) => outcome).filter((outcome) => outcome !== 'open');
    for (const error of failures) {
      assert.ok(error instanceof BackupFault || error instanceof TargetFault, error);
      this.#machine.messages.push(`${Math.round(this.#site.world.nowMs)} failed: ${error.message}`);
    }
    assert.ok(this.alive.filter(({ isWriter }) => isWriter).length <= 1, 'two processes write the stream');
    return failures.length === 0;
  }

  kill(): void {
    for (const each of this.alive) each.kill();
    this.#machine.host.crash();
  }

  async #add(): Promise<void> {
    const process = await Process.start(this.#site, this.#machine);
    this.#all.push(process);
    this.#openings.set(process, process.open(this.#options));
  }
}
