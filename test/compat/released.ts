/**
 * Builds a past release from this repository's history, for tests and benchmarks that need its nodes, client or
 * commands.
 *
 * A release is built once, into `dist/released/<commit>`, with the installed compiler. It uses the installed packages,
 * or its own if it requires other versions.
 */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { npm } from '../npm.ts';

const run = promisify(execFile);

/** The oldest release. All later releases must be compatible with it, and benchmarks compare against it. */
export const firstRelease = '73634b6';

/** 0.2.0 to 0.7.0. */
export const secondRelease = '16a9803';
export const thirdRelease = 'cc3bc00c';
export const fourthRelease = '767f5eee';
export const fifthRelease = '5a6693cc';
export const sixthRelease = '1c2e69b1';
export const seventhRelease = 'abefa2ed';
export const latestRelease = seventhRelease;

/** The importable modules and the programs. The rest of the tree is tests and benchmarks. */
const sources = ['client', 'node', 'test/sim/testing.ts'];

export interface Release {
  readonly commit: string;
  /** Holds its `package.json`, its sources and `dist`. */
  readonly directory: string;
}

const builds = new Map<string, Promise<Release>>();

/**
 * Safe to call from several processes at once. Rejects if the history lacks the commit, or with the compiler's or npm's
 * output.
 */
export function released(commit = firstRelease): Promise<Release> {
  const known = builds.get(commit) ?? find(commit);
  builds.set(commit, known);
  return known;
}

/** A module of the release, by its path in that release's `dist`, which may differ from the current one. */
export async function load<Module>({ directory }: Pick<Release, 'directory'>, file: string): Promise<Module> {
  return (await import(pathToFileURL(path.join(directory, 'dist', file)).href)) as Module;
}

/** The `dtp` command of the release. */
export const commandOf = ({ directory }: Release): string => path.join(directory, 'dist', 'client', 'cli', 'main.js');

/** The release's own `spawnNode`. */
export async function spawnerOf<Spawn>(release: Release): Promise<Spawn> {
  const folder = existsSync(path.join(release.directory, 'client', 'cli', 'local')) ? 'client/cli/local' : 'client/cli';
  return (await load<{ spawnNode: Spawn }>(release, `${folder}/node-process.js`)).spawnNode;
}

/**
 * Returns an explanation if the Git history lacks the release, as in a shallow clone or an unpacked archive. Otherwise
 * returns null.
 */
export function whyMissing(commit = firstRelease): string | null {
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  const { status, stderr, error } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], options);
  if (status === 0) return null;
  const why = (error?.message ?? stderr).trim().split('\n')[0];
  return `Release ${commit} can't be built, because its commit is not here (${why}). In a shallow clone, git fetch --unshallow gets it.`;
}

async function find(commit: string): Promise<Release> {
  const missing = whyMissing(commit);
  if (missing !== null) throw new Error(missing);
  const { stdout } = await run('git', ['rev-parse', '--show-toplevel'], { cwd: import.meta.dirname });
  const root = path.resolve(stdout.trim());
  const folder = path.join(root, 'dist', 'released');
  const directory = path.join(folder, commit);
  if (existsSync(directory)) return { commit, directory };

  removeAbandoned(folder);
  const unfinished = path.join(folder, `${commit}.${process.pid}`);
  mkdirSync(unfinished, { recursive: true });
  try {
    await build(root, commit, unfinished);
    renameSync(unfinished, directory);
  } catch (error) {
    // Another process finished the same build first.
    if (!existsSync(directory)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
  return { commit, directory };
}

async function build(root: string, commit: string, directory: string): Promise<void> {
  // A separate index keeps git from touching the working tree.
  const options = { cwd: root, env: { ...process.env, GIT_INDEX_FILE: path.join(directory, '.index') } };
  await run('git', ['read-tree', commit], options);
  await run('git', ['checkout-index', '--all', `--prefix=${directory}${path.sep}`], options);
  if (!hasPackagesFor(root, directory)) {
    // Its `prepare` script would refuse to run without the development packages.
    await npm(directory, 'ci', '--omit=dev', '--ignore-scripts');
  }
  const project = path.join(directory, 'tsconfig.released.json');
  // Not type-checked, because the types of the development packages may have changed since the release.
  const compilerOptions = {
    noCheck: true,
    incremental: false,
    tsBuildInfoFile: null,
    sourceMap: false,
    declaration: false,
    declarationDir: null,
  };
  writeFileSync(project, JSON.stringify({ extends: './tsconfig.json', compilerOptions, include: sources }));
  await run(process.execPath, [
    path.join(root, 'node_modules', '@typescript', 'native', 'bin', 'tsc'),
    '-p',
    project,
  ]).catch((error: unknown) => {
    throw new Error(`Release ${commit} can't be built: ${(error as { stdout?: string }).stdout ?? ''}`, {
      cause: error,
    });
  });
  const embedded = path.join(directory, '.ci', 'bundle-embedded.mjs');
  if (existsSync(embedded)) await run(process.execPath, [embedded]);
  else if (existsSync(path.join(directory, '.ci', 'entries.mjs'))) await bundleEngines(directory);
}

/** From 0.4.0 on, a release bundles its embedded node together with everything else, which the tests do not need. */
async function bundleEngines(directory: string): Promise<void> {
  const entries = pathToFileURL(path.join(directory, '.ci', 'entries.mjs')).href;
  const { engines } = (await import(entries)) as { engines: Record<string, string> };
  const dist = path.join(directory, 'dist');
  const { build: bundle } = await import('rolldown');
  await bundle({
    input: Object.fromEntries(Object.entries(engines).map(([name, module]) => [name, path.join(dist, `${module}.js`)])),
    platform: 'node',
    external: (id) => !id.startsWith('.') && !path.isAbsolute(id) && id !== 'leven',
    output: {
      dir: path.join(dist, 'embedded'),
      format: 'cjs',
      entryFileNames: '[name].cjs',
      chunkFileNames: '[name].chunk.cjs',
      strict: true,
      keepNames: true,
    },
  });
}

interface Lock {
  readonly packages: Readonly<
    Record<string, { readonly version?: string; readonly dev?: boolean; readonly optional?: boolean }>
  >;
}

/** Whether the installed packages have the versions that the release used. */
function hasPackagesFor(root: string, directory: string): boolean {
  const read = (file: string): Lock => JSON.parse(readFileSync(file, 'utf8')) as Lock;
  const installed = read(path.join(root, 'node_modules', '.package-lock.json')).packages;
  return Object.entries(read(path.join(directory, 'package-lock.json')).packages).every(([place, wanted]) => {
    if (place === '' || wanted.dev === true) return true;
    const found = installed[place];
    // An optional package that is absent is assumed to be for another platform.
    return found === undefined ? wanted.optional === true : found.version === wanted.version;
  });
}

/** Removes partial builds left by processes that were killed. */
function removeAbandoned(folder: string): void {
  if (!existsSync(folder)) return;
  for (const name of readdirSync(folder)) {
    const pid = Number(/\.(\d+)$/.exec(name)?.[1]);
    if (pid > 0 && !isRunning(pid)) rmSync(path.join(folder, name), { recursive: true, force: true });
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
