/**
 * Builds `dist` from the sources unless it is up to date.
 *
 * dist/.built.json records a hash of the inputs and a hash of the outputs' names and sizes. If the outputs do not
 * match, as after an interrupted build or a manual deletion, the compiler's incremental state is discarded too. Paths
 * and file times are not used, because a checkout may be moved or copied.
 */
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { packageFile, readJson, root, run, say, seconds } from './steps.mjs';

const dist = path.join(root, 'dist');
const record = 'dist/.built.json';
const incrementalStateFiles = ['dist/.tsbuildinfo', 'dist/.test.tsbuildinfo'];
const sources = ['client', 'node', 'bench', 'test'];
const outputFolders = [...sources, 'types', 'cjs'].map((folder) => `dist/${folder}`);
const settings = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'test/tsconfig.json',
  '.ci/build.mjs',
  '.ci/bundle.mjs',
  '.ci/bundle-dashboard.mjs',
  'client/dashboard/page/tsconfig.json',
];

/** Lists all files under a directory, in the same order on every platform. */
function filesIn(directory) {
  const entries = readdirSync(path.join(root, directory), { withFileTypes: true }).sort((a, b) =>
    a.name < b.name ? -1 : 1,
  );
  return entries.flatMap((entry) =>
    entry.isDirectory() ? filesIn(`${directory}/${entry.name}`) : [`${directory}/${entry.name}`],
  );
}

function hashOfInputs() {
  const hash = createHash('sha256');
  for (const file of [...settings, ...sources.flatMap(filesIn).filter((file) => /\.(tsx?|css)$/.test(file))]) {
    const text = readFileSync(path.join(root, file));
    hash.update(`${file} ${text.length}\n`).update(text);
  }
  return hash.digest('hex');
}

/** Covers only the build's own output folders. `dist` also holds other files, such as builds of earlier releases. */
function hashOfOutputs() {
  const hash = createHash('sha256');
  const files = outputFolders.filter((folder) => existsSync(path.join(root, folder))).flatMap(filesIn);
  for (const file of files) hash.update(`${file} ${statSync(path.join(root, file)).size}\n`);
  return hash.digest('hex');
}

/** Returns whether the outputs are intact, and the hash of the inputs they came from (null if that build failed). */
function built() {
  const { inputs, outputs } = readJson(record) ?? {};
  return outputs !== undefined && outputs === hashOfOutputs() ? { intact: true, inputs } : { intact: false };
}

export function isBuilt() {
  return existsSync(dist) && built().inputs === hashOfInputs();
}

/** Removes the output of deleted sources, which tests and `npm pack` would otherwise still find. */
function removeLeftovers() {
  const modules = new Set(
    sources
      .flatMap(filesIn)
      .filter((file) => file.endsWith('.ts'))
      .map((file) => file.slice(0, -'.ts'.length)),
  );
  for (const file of filesIn('dist')) {
    const [, module] =
      /^dist\/(?:types\/)?((?:client|node|bench|test)\/.*?)(?:\.d\.ts|\.js|\.js\.map)$/.exec(file) ?? [];
    if (module !== undefined && !modules.has(module)) rmSync(path.join(root, file));
  }
  for (const folder of outputFolders) removeEmptyFolders(path.join(root, folder));
}

/** Moving a module can leave empty folders behind. */
function removeEmptyFolders(directory) {
  if (!existsSync(directory)) return;
  const folders = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  for (const { name } of folders) removeEmptyFolders(path.join(directory, name));
  if (readdirSync(directory).length === 0) rmdirSync(directory);
}

export async function build() {
  if (existsSync(dist) && !built().intact)
    for (const file of incrementalStateFiles) rmSync(path.join(root, file), { force: true });
  rmSync(path.join(root, record), { force: true });
  const inputs = hashOfInputs();
  const keep = (result) =>
    writeFileSync(path.join(root, record), JSON.stringify({ inputs: result, outputs: hashOfOutputs() }));

  say('building (tsc) ...');
  const tsc = path.join(path.dirname(packageFile('@typescript/native/package.json')), 'bin', 'tsc');
  const compile = (...args) =>
    run('building', process.execPath, [tsc, ...args, '--pretty', String(process.stdout.isTTY === true)]);
  let tookMs;
  try {
    // The programs in test/ (simulation, explorer) are compiled, but only the source is type-checked.
    tookMs = await compile('-p', 'test', '--noCheck');
    tookMs += await compile('-p', '.');
    tookMs += await compile('-p', 'client/dashboard/page');
    removeLeftovers();
    // npm packs no lock file under its own name. The image of `dtp init --for` installs from this copy.
    copyFileSync(path.join(root, 'package-lock.json'), path.join(dist, 'node', 'image-lock.json'));
    tookMs += await run('bundling', process.execPath, [path.join('.ci', 'bundle.mjs')]);
    tookMs += await run('bundling', process.execPath, [path.join('.ci', 'bundle-dashboard.mjs')]);
  } catch (error) {
    // The next build can continue incrementally: the compiler emits what it can and records its errors.
    if (existsSync(dist)) keep(null);
    throw error;
  }
  keep(inputs);
  say(`built in ${seconds(tookMs)}`);
}
