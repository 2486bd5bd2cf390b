/**
 * The examples of 0.7.0's manual print what they did. On an empty database that is what their page says. On a directory that 0.7.0 has
 * filled by running the example, it is what 0.7.0 prints when it runs the example again.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import { afterAll, describe, expect, it } from 'vitest';
import { useClusters } from '../cluster/harness.ts';
import { effort } from '../effort.ts';
import { examplesIn, hasDatabase } from '../install/examples.ts';
import { install, presentPackage } from './installed.ts';
import { released, seventhRelease } from './released.ts';

type Stage = 'empty' | 'filled at level 6' | 'filled at level 7';

interface Exception {
  /** The page and the first line of the example, in 0.7.0. */
  readonly example: string;
  readonly stages: readonly Stage[];
  /** A part of what it prints now, and did not print. */
  readonly prints: string;
  /** A part of its upgrade step in docs/upgrading.md. */
  readonly step: string;
}

const exceptions: readonly Exception[] = [
  { example: 'api.md-2142', stages: ['empty'], prints: '7', step: 'A new cluster or directory has the highest level' },
  {
    example: 'recipes.md-285',
    stages: ['empty', 'filled at level 6', 'filled at level 7'],
    prints: 'throws invalid-argument',
    step: "A service's `listener` throws",
  },
];

const release = await released(seventhRelease);
const read = (file: string): string => readFileSync(path.join(release.directory, file), 'utf8');
const pages = readdirSync(path.join(release.directory, 'docs')).filter((file) => file.endsWith('.md'));
const application = {
  name: 'demo.mjs',
  code: read('docs/examples/demo.mjs').replace(':memory:', './data'),
  output: /^\$ node demo\.mjs\n([^]*?)^```/m.exec(read('docs/data-modelling.md'))[1],
  needsCluster: false,
};
const examples = ['README.md', ...pages.map((page) => `docs/${page}`)]
  .flatMap((page) => examplesIn(page, read(page)))
  .filter(({ output }) => output !== '')
  .map((example) => ({ ...example, name: `${path.basename(example.document)}-${example.line}` }))
  .concat(application);
/** The others need a database in memory, one with keys, or a cluster. */
const onDirectory = examples.filter(({ code, needsCluster }) =>
  hasDatabase(code) ? code.includes('./data') : !needsCluster && !/\b(simulate|db\.skip|db\.clone)\(/.test(code),
);
const hasSpace = (example): boolean => example === application || /\b(space|tenant|next)[(<]/.test(example.code);
const filled = onDirectory.filter((example) => hasSpace(example) || effort('filled examples without a space') > 0);

/** Runs each example in the folder of its name, and writes down what it prints or throws. One process costs more than an example. */
const driver = `
  import { writeFileSync } from 'node:fs';
  import { format } from 'node:util';
  import { open } from 'dtp-cluster';
  const [level, ...names] = process.argv.slice(2);
  const outputs = {};
  let output = '';
  console.log = (...values) => (output += format(...values) + '\\n');
  process.on('warning', ({ code }) => console.log('warning', code));
  for (const name of names) {
    process.chdir(import.meta.dirname + '/' + name);
    if (level === '7') await open('./data').then((db) => db.finishUpgrade().finally(() => db.close()));
    output = '';
    await import('./' + name + '/example.mjs').catch((error) => console.log('throws', error.code ?? error.message));
    await globalThis.closeDatabase?.();
    await new Promise(setImmediate);
    outputs[name] = output;
  }
  writeFileSync(import.meta.dirname + '/outputs.json', JSON.stringify(outputs));
  process.exit();`;

const folders: string[] = [];
afterAll(() => folders.forEach((folder) => rmSync(folder, { recursive: true })));

function projectWith(packageDirectory: string): string {
  const folder = install(packageDirectory);
  folders.push(folder);
  for (const name of ['zod', 'keyv', 'unstorage'])
    symlinkSync(path.join(presentPackage, 'node_modules', name), path.join(folder, 'node_modules', name), 'junction');
  writeFileSync(path.join(folder, 'driver.mjs'), driver);
  return folder;
}

function programOf(code: string, location: string): string {
  const opening = `const db = await (await import('dtp-cluster')).open('${location}');\n`;
  const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext };
  const closing = 'globalThis.closeDatabase = async () => { try { await db.close(); } catch {} };\n';
  return ts.transpile(closing + (hasDatabase(code) ? code : opening + code), compilerOptions);
}

/** `from` is the project whose directories the examples get. */
async function run(packageDirectory, chosen, { from = undefined, level = 6, locationOf = () => './data' } = {}) {
  const folder = projectWith(packageDirectory);
  for (const example of chosen) {
    const own = path.join(folder, example.name);
    mkdirSync(own);
    writeFileSync(path.join(own, 'example.mjs'), programOf(example.code, locationOf(example)));
    if (example === application) writeFileSync(path.join(own, 'tickets.mjs'), read('docs/examples/tickets.mjs'));
    if (from !== undefined) cpSync(path.join(from, example.name, 'data'), path.join(own, 'data'), { recursive: true });
  }
  const words = ['--no-warnings', 'driver.mjs', String(level), ...chosen.map(({ name }) => name)];
  await promisify(execFile)(process.execPath, words, { cwd: folder, env: { ...process.env, DATABASE: undefined } });
  return { folder, outputs: JSON.parse(readFileSync(path.join(folder, 'outputs.json'), 'utf8')) };
}

const outputsOnPages = (chosen) => Object.fromEntries(chosen.map(({ name, output }) => [name, output]));

function expectOutputs(stage: Stage, outputs: Record<string, string>, former: Record<string, string>): void {
  const expected: Record<string, unknown> = {};
  for (const [name, text] of Object.entries(former)) {
    // A warning need not be repeated.
    const gone = text.match(/^warning .*\n/gm)?.filter((warning) => !outputs[name].includes(warning)) ?? [];
    expected[name] = gone.reduce((rest, warning) => rest.replace(warning, ''), text);
  }
  for (const { example, prints } of exceptions.filter(
    (each) => each.stages.includes(stage) && each.example in former,
  )) {
    expect(former[example]).not.toContain(prints);
    expected[example] = expect.stringContaining(prints);
  }
  expect(outputs).toEqual(expected);
}

const makeCluster = useClusters();

it('each exception has an upgrade step', () => {
  const steps = readFileSync(path.join(presentPackage, 'docs/upgrading.md'), 'utf8');
  expect(exceptions.filter(({ step }) => !steps.includes(step))).toEqual([]);
  expect([examples.length > 100, filled.length > 30]).toEqual([true, true]);
});

it.concurrent('on an empty database', { timeout: 300_000 }, async () => {
  const cluster = await makeCluster();
  await cluster.start();
  const locationOf = ({ needsCluster }) => (needsCluster ? cluster.urls.join() : ':memory:');
  const { outputs } = await run(presentPackage, examples, { locationOf });
  expectOutputs('empty', outputs, outputsOnPages(examples));
});

describe.concurrent('on a directory that 0.7.0 has filled', { timeout: 300_000 }, () => {
  let filling;
  async function fill() {
    const { folder, outputs } = await run(release.directory, filled);
    expect(outputs).toEqual(outputsOnPages(filled));
    const again = await run(release.directory, filled, { from: folder });
    return { from: folder, former: again.outputs };
  }

  it.each([6, 7] as const)('at level %i', async (level) => {
    const { from, former } = await (filling ??= fill());
    const { outputs } = await run(presentPackage, filled, { from, level });
    expectOutputs(`filled at level ${level}`, outputs, former);
  });
});
