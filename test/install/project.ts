/** A project outside this repository that has installed the package from `npm pack`. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { npm } from '../npm.ts';
import { root } from '../tidy/sources.ts';

const execute = promisify(execFile);

interface LockedPackage {
  readonly dev?: boolean;
}

function readJson(file: string): unknown {
  return JSON.parse(readFileSync(path.join(root, file), 'utf8'));
}

/** The README's example that contains this text. */
export function readmeExample(text: string): string {
  const examples = readFileSync(path.join(root, 'README.md'), 'utf8').match(/(?<=^```ts\n)[^]*?(?=^```)/gm) ?? [];
  const example = examples.find((each) => each.includes(text));
  if (example === undefined) throw new Error(`The README has no example with ${text}.`);
  return example;
}

export class Project {
  readonly directory = realpathSync(mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-project-')));
  #cluster: ChildProcess | undefined;

  /**
   * Packs and installs. Dependencies use the versions of package-lock.json, so npm takes them from its cache and
   * contacts no registry.
   */
  async install(): Promise<void> {
    await npm(this.directory, 'pack', root, '--ignore-scripts');
    const [archive] = readdirSync(this.directory) as [string];
    const { version, dependencies, bin } = readJson('package.json') as Record<string, unknown>;
    const { packages } = readJson('package-lock.json') as { packages: Record<string, LockedPackage> };
    const needed = Object.entries(packages).filter(([place, { dev }]) => place !== '' && dev !== true);
    const own = { name: 'project', version: '1.0.0', dependencies: { 'dtp-cluster': `file:${archive}` } };
    this.write('package.json', JSON.stringify(own));
    this.write(
      'package-lock.json',
      JSON.stringify({
        ...own,
        lockfileVersion: 3,
        packages: {
          '': own,
          'node_modules/dtp-cluster': { version, resolved: `file:${archive}`, dependencies, bin },
          ...Object.fromEntries(needed),
        },
      }),
    );
    await npm(this.directory, 'ci', '--prefer-offline', '--ignore-scripts');
  }

  /** Installs as a user does: npm builds the package and resolves its dependencies at the registry. */
  async installFrom(address: string): Promise<void> {
    this.write('package.json', JSON.stringify({ name: 'project', version: '1.0.0' }));
    await npm(this.directory, 'install', address);
  }

  /** Resolves to what the README's first example prints. `database` is its DATABASE variable. */
  runFirstExample(database?: string): Promise<string> {
    return this.runTypeScript(readmeExample('// first.mts'), { DATABASE: database });
  }

  async runTypeScript(program: string, variables: NodeJS.ProcessEnv): Promise<string> {
    this.write('first.mts', program);
    const env = { ...process.env, ...variables };
    return (await execute(process.execPath, ['first.mts'], { cwd: this.directory, env })).stdout;
  }

  write(file: string, text: string): void {
    mkdirSync(path.dirname(path.join(this.directory, file)), { recursive: true });
    writeFileSync(path.join(this.directory, file), text);
  }

  /** Runs Node.js in the project and resolves to its output. Rejects with its error output if it fails. */
  async run(...args: string[]): Promise<string> {
    const { stdout } = await execute(process.execPath, args, { cwd: this.directory }).catch(
      (error: { stdout: string; stderr: string }) => {
        throw new Error(`node ${args.join(' ')}:\n${error.stdout}${error.stderr}`);
      },
    );
    return stdout;
  }

  /** Starts the nodes with the installed command. Resolves when they accept transactions. */
  async up(ports: readonly number[]): Promise<void> {
    const nodes = ports.map((port, i) => ({ id: `n${i + 1}`, url: `ws://127.0.0.1:${port}` }));
    this.write('cluster.config.json', JSON.stringify({ cluster: 'installed', dataDirectory: 'nodes', nodes }));
    const dtp = path.join(this.directory, 'node_modules/.bin/dtp');
    const cluster = spawn(dtp, ['up', '--json'], { cwd: this.directory, stdio: ['ignore', 'pipe', 'pipe'] });
    this.#cluster = cluster;
    const lines: string[] = [];
    await new Promise<void>((resolve, reject) => {
      for (const input of [cluster.stdout, cluster.stderr]) {
        createInterface({ input }).on('line', (line) => {
          lines.push(line);
          if (line.includes('"event":"up"')) resolve();
        });
      }
      cluster.once('error', reject);
      cluster.once('exit', (code) => reject(new Error(`dtp up ended with ${code}:\n${lines.join('\n')}`)));
    });
  }

  async remove(): Promise<void> {
    const cluster = this.#cluster;
    if (cluster !== undefined && cluster.exitCode === null) {
      const ended = new Promise((resolve) => cluster.once('exit', resolve));
      cluster.kill('SIGTERM');
      await ended;
    }
    rmSync(this.directory, { recursive: true, force: true });
  }
}
