/** Applications whose build copies the files that they need. Each runs from a copy of its output, without its project. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { eventually } from '../cluster/harness.ts';
import { root } from '../tidy/sources.ts';
import { Project } from './project.ts';

const libraries = path.join(root, '.ci/libraries/node_modules');
const env = {
  PATH: process.env['PATH'],
  NEXT_TELEMETRY_DISABLED: '1',
  DO_NOT_TRACK: '1',
  CI: '1',
  AWS_EC2_METADATA_DISABLED: 'true',
};

/** The body of a function that has `open` in scope. A directory would also open without the native file lock. */
export const application = `
  const results = [];
  for (const location of [':memory:', './data']) {
    const db = await open(location);
    await db.set('key', location);
    results.push(await db.get('key'));
    await db.close();
  }
  const db = await open('./data', { readOnly: true });
  results.push((await db.backup('./backups', { keep: 1 })).keys);
  // The S3 code has loaded if it signs a request and parses the response.
  const store = (await import('node:http')).createServer(({ headers }, response) => {
    const said = '<Code>AccessDenied</Code><Message>got ' + headers.authorization.slice(0, 4) + '</Message>';
    response.writeHead(403, { connection: 'close' }).end('<Error>' + said + '</Error>');
  });
  await new Promise((listening) => store.listen(0, '127.0.0.1', listening).unref());
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' };
  const s3 = { endpoint: 'http://127.0.0.1:' + store.address().port, credentials };
  results.push(await db.backup('s3://bucket/shop', { s3 }).catch(({ message }) => /got AWS4/.test(message) || message));
  const native = process.report.getReport().sharedObjects.join();
  return [...results, native.includes('fs-native-extensions.node')];`;
export const expected = [':memory:', './data', 1, true, true];

export function newProject(): Project {
  const project = new Project();
  onTestFinished(() => project.remove());
  return project;
}

function dependenciesOf(folder: string): string[] {
  const manifest = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8')) as Record<string, object>;
  return Object.keys({ ...manifest['dependencies'], ...manifest['optionalDependencies'] });
}

function packagesIn(modules: string): string[] {
  return (fs.existsSync(modules) ? fs.readdirSync(modules) : [])
    .filter((name) => !name.startsWith('.'))
    .flatMap((name) => (name[0] === '@' ? fs.readdirSync(`${modules}/${name}`).map((sub) => `${name}/${sub}`) : name));
}

/** Rearranges the packages as pnpm does: each in a folder of its own, with links to its dependencies. */
export function isolatePackages({ directory }: Project): void {
  const modules = path.join(directory, 'node_modules');
  const names = packagesIn(modules);
  const homeOf = (name: string): string => `${modules}/.pnpm/${name.replace('/', '+')}@1/node_modules`;
  const link = (name: string, folder: string): void => {
    const parent = path.dirname(`${folder}/${name}`);
    fs.mkdirSync(parent, { recursive: true });
    fs.symlinkSync(path.relative(parent, `${homeOf(name)}/${name}`), `${folder}/${name}`);
  };
  for (const name of names) {
    const folder = `${homeOf(name)}/${name}`;
    fs.mkdirSync(path.dirname(folder), { recursive: true });
    fs.renameSync(`${modules}/${name}`, folder);
    for (const needed of dependenciesOf(folder)) if (names.includes(needed)) link(needed, homeOf(name));
    link(name, name === 'dtp-cluster' ? modules : `${modules}/.pnpm/node_modules`);
  }
}

/** Copies them, because Turbopack follows no link out of the project. */
export function addLibraries(project: Project, names: readonly string[]): void {
  for (const name of names) {
    const from = path.join(libraries, name);
    const to = path.join(project.directory, 'node_modules', name);
    if (!fs.existsSync(from) || fs.existsSync(to)) continue;
    fs.cpSync(from, to, { recursive: true, filter: (file) => !file.endsWith('.map') });
    const nested = packagesIn(path.join(from, 'node_modules')).map((each) => path.join(from, 'node_modules', each));
    addLibraries(project, [from, ...nested].flatMap(dependenciesOf));
  }
}

/** Resolves to all that the program prints. */
export async function runIn({ directory }: Project, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: directory, env });
  return stdout + stderr;
}

/** Copies the output away, removes the project, starts the server and requests `/use`. */
export async function deploy(
  project: Project,
  output: string,
  program: string,
): Promise<{ body: string; errors: string }> {
  const { directory } = newProject();
  fs.cpSync(path.join(project.directory, output), directory, { recursive: true, verbatimSymlinks: true });
  await project.remove();
  const [port] = await freePorts(1);
  const address = { HOST: '127.0.0.1', HOSTNAME: '127.0.0.1', PORT: String(port) };
  const server = spawn(process.execPath, [program], { cwd: directory, env: { ...env, ...address } });
  const closed = once(server, 'close');
  let printed = '';
  let errors = '';
  server.stdout.on('data', (data) => (printed += String(data)));
  server.stderr.on('data', (data) => (errors += String(data)));
  let body: string;
  try {
    await eventually('the server', () => {
      if (server.exitCode !== null) throw new Error(errors);
      return /Ready|Listening/.test(printed);
    });
    body = await (await fetch(`http://127.0.0.1:${port}/use`)).text();
  } finally {
    server.kill('SIGKILL');
    await closed;
  }
  return { body, errors };
}
