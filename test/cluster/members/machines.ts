/** Machines for membership tests. Each is a folder in which `dtp node` runs as an operator would start it. */
import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFailed, onTestFinished } from 'vitest';
import { freePorts } from '../../../bench/free-ports.ts';
import type { Database, FullView } from '../../../client/index.ts';
import { Dtp, eventually, runDtp, type Finished, type TestCluster } from '../harness.ts';

export const freeUrl = async (): Promise<string> => `ws://127.0.0.1:${(await freePorts(1)).join()}`;

export class Machine {
  readonly id: string;
  readonly url: string;
  readonly folder: string;
  /** The arguments after `dtp node --id <id>`. */
  flags: readonly string[] = [];
  #dtp: Dtp | null = null;

  /** The machine is stopped when the test ends. */
  constructor(cluster: TestCluster, id: string, url: string) {
    this.id = id;
    this.url = url;
    this.folder = mkdtempSync(path.join(cluster.directory, `${id}-`));
    // The search for a configuration ends at the root of a repository.
    mkdirSync(path.join(this.folder, '.git'));
    let lastWords = '';
    onTestFinished(async () => {
      lastWords = `${this.#dtp?.stdout.split('\n').slice(-15).join('\n') ?? ''}${this.said}`;
      await this.kill();
    });
    onTestFailed(() => console.error(lastWords));
  }

  /** Starts the nodes that the configuration file lists. */
  static async founders(cluster: TestCluster): Promise<Machine[]> {
    const machines = cluster.nodes.map(({ id, url }) => new Machine(cluster, id, url).withFileOf(cluster));
    await Promise.all(machines.map((machine) => machine.start()));
    return machines;
  }

  /** Creates an empty machine whose command joins through `member`. */
  static async joining(
    cluster: TestCluster,
    id: string,
    member: { readonly url: string },
    ...flags: string[]
  ): Promise<Machine> {
    const machine = new Machine(cluster, id, await freeUrl());
    machine.flags = ['--join', member.url, '--url', machine.url, ...flags];
    return machine;
  }

  withFileOf({ configFile }: TestCluster): this {
    copyFileSync(configFile, path.join(this.folder, path.basename(configFile)));
    return this;
  }

  get directory(): string {
    return path.join(this.folder, 'data', this.id);
  }

  /** The output of its last command, excluding the log. */
  get said(): string {
    return this.#dtp?.stderr ?? '';
  }

  get ended(): Promise<Finished> {
    return (this.#dtp as Dtp).ended;
  }

  launch(): Dtp {
    return (this.#dtp = new Dtp(['node', '--id', this.id, ...this.flags], this.folder));
  }

  async start(): Promise<void> {
    const dtp = this.launch();
    await eventually(`${this.id} serves`, () => {
      if (dtp.child.exitCode !== null)
        throw new Error(`${this.id} did not start: exit code ${dtp.child.exitCode}\n${dtp.stderr}`);
      return dtp.stdout.includes('"msg":"ready"');
    });
  }

  /** SIGKILL for the node and for its command. */
  async kill(): Promise<void> {
    const dtp = this.#dtp;
    if (dtp?.child.exitCode !== null || dtp.child.signalCode !== null) return;
    const pid = [...dtp.stdout.matchAll(/"pid":(\d+)/g)].at(-1)?.[1];
    try {
      if (pid !== undefined) process.kill(Number(pid), 'SIGKILL');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
    dtp.child.kill('SIGKILL');
    await dtp.ended;
  }

  async stop(): Promise<void> {
    this.#dtp?.child.kill('SIGTERM');
    expect((await this.ended).code, this.said).toBe(0);
  }

  dtp(...words: string[]): Promise<Finished> {
    return runDtp(words, this.folder);
  }
}

/**
 * Expects the command to exit with code 73 and one line, without creating any file on the machine or writing any data.
 * The node must read its table to learn that it is refused, and LMDB registers every reader in `lock.mdb`. That file holds
 * no data, and LMDB resets it whenever the first process opens the table.
 */
export async function expectTurnedAway(machine: Machine, why: RegExp): Promise<void> {
  const before = contentOf(machine.folder);
  const { code, stdout, stderr } = await machine.dtp('node', '--id', machine.id, ...machine.flags);
  expect({ code, stdout, lines: stderr.trimEnd().split('\n') }).toEqual({
    code: 73,
    stdout: '',
    lines: [expect.stringMatching(why)],
  });
  expect.soft(contentOf(machine.folder)).toEqual(before);
}

function contentOf(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => {
      const file = path.join(folder, name);
      if (path.basename(name) === 'lock.mdb') return name;
      const facts = statSync(file);
      return `${name} ${facts.mtimeMs} ${facts.isFile() ? createHash('sha1').update(readFileSync(file)).digest('hex') : ''}`;
    });
}

/** Previous groups are retained for over a minute after each change, and after each restart within that time. */
const changeMsMax = 300_000;

export async function untilView(db: Database, what: string, holds: (view: FullView) => boolean): Promise<void> {
  await eventually(
    what,
    async () => {
      // The only node that the client knows of may be down.
      if (
        await db.members().then(
          ({ view }) => holds(view),
          () => false,
        )
      )
        return true;
      return new Promise((resume) => setTimeout(resume, 80, false));
    },
    changeMsMax,
  ).catch(async (error: unknown) => {
    for (const { id, epoch, membership, doubtful } of await db.status())
      console.error(JSON.stringify({ id, epoch, membership, doubtful }));
    throw error;
  });
}

/** Waits until `ids` are the remaining members, and every partition has `replicas` in-sync replicas among them. */
export async function untilInPlace(db: Database, ids: readonly string[], replicas: number): Promise<void> {
  await untilView(
    db,
    `${replicas} replicas are in place on ${ids.join(', ')}`,
    ({ change, members, replicas: { groups } }) =>
      change === null &&
      groups.every(({ length }) => length === replicas) &&
      members
        .filter(({ state }) => state === 'in')
        .map(({ id }) => id)
        .join() === ids.join(),
  );
  await eventually(`${ids.join(', ')} are connected and in sync`, async () => {
    const whole = (await db.status({ timeoutMs: 1_000 })).filter(
      ({ reachable, doubtful, peers }) =>
        reachable &&
        doubtful === null &&
        (peers as { id: string; up: boolean }[]).every(({ id, up }) => up || !ids.includes(id)),
    );
    return ids.every((id) => whole.some((node) => node.id === id));
  });
}
