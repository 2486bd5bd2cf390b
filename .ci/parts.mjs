/**
 * The parts of `npm run test:long`: slow tests, and tests that find more with more inputs. Each part can be run by
 * name.
 *
 * Files named `*.long.test.ts` run only here. Files that import one of `scalingModules`
 * also run in CI, and try more inputs, nodes or releases here.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));

/** Each part's purpose and file pattern. A file belongs to the first part that matches. */
const table = [
  {
    name: 'tools',
    pattern: /simulation[.]long|cluster[/](bench|planted|sim)[.]|unit[/]checker|test[/]install/,
    what: "installation from git, bundlers, the benchmarks, and the simulator's own commands and checkers",
  },
  { name: 'hunts', pattern: /sim[/]planted/, what: 'planted bugs, which the simulation must catch' },
  {
    name: 'orders',
    pattern: /sim[/]explore|test[/]models/,
    what: 'all event orders of small cases and of the models, and the deliberate mistakes that they must expose',
  },
  { name: 'seeds', pattern: /test[/]sim[/]/, what: 'simulated clusters under faults, mostly with new seeds' },
  {
    name: 'members',
    pattern: /(cluster|compat)[/]members/,
    what: 'real nodes that join, leave, are replaced and are killed',
  },
  { name: 'releases', pattern: /test[/]compat[/]/, what: 'the programs, nodes and data of all earlier releases' },
  {
    name: 'containers',
    pattern: /deploy[/]containers/,
    what: 'the generated files on real Docker and Kubernetes; needs root',
  },
  {
    name: 'processes',
    pattern: /test[/]cluster[/]/,
    what: 'real nodes under load with kills, network partitions, full disks and restores',
  },
  {
    name: 'properties',
    pattern: /test[/](unit|fuzz|participants)[/]/,
    what: 'property tests of the store, commits, repair and formats, with many inputs',
  },
];

/** The modules that make a test do more in the long tests. */
export const scalingModules = [
  'test/effort.ts',
  'test/nodes.ts',
  'test/compat/tested-releases.ts',
  'test/unit/schemas/programs.ts',
];

export function scales(file) {
  const imports = readFileSync(path.join(root, file), 'utf8').match(/(?<=from ')[.][^']+/g) ?? [];
  return imports.some((module) => scalingModules.includes(path.posix.join(file, '..', module)));
}

const runsInLongSuite = (file) => file.endsWith('.long.test.ts') || (file.endsWith('.test.ts') && scales(file));

/** The parts by their names, each with its files. */
export function readParts() {
  const parts = new Map(table.map(({ name, what }) => [name, { what, files: [] }]));
  const files = readdirSync(path.join(root, 'test'), { recursive: true }).map(
    (file) => `test/${file.split(path.sep).join('/')}`,
  );
  for (const file of files.filter(runsInLongSuite)) {
    const part = table.find(({ pattern }) => pattern.test(file));
    if (part === undefined)
      throw new Error(`${file} belongs to no part of the long tests; add a pattern for it to .ci/parts.mjs`);
    parts.get(part.name).files.push(file);
  }
  return parts;
}

/** The files of `npm run test:slow`. */
export function readSlowFiles() {
  const files = readFileSync(path.join(root, 'test', 'slow-tests.txt'), 'utf8').match(/^test\/\S+/gm);
  const missing = files.filter((file) => !existsSync(path.join(root, file)));
  if (missing.length > 0) throw new Error(`test/slow-tests.txt names files that do not exist: ${missing.join(', ')}`);
  return files;
}
