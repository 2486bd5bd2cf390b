/**
 * The entry points of the package.
 *
 * `dist` holds the product twice: as one compiled file per module, which tests and benchmarks import, and as bundles,
 * which are published. The path of an entry, such as dist/client/index.js, belongs to the bundles. Its compiled module
 * is renamed to index.unbundled.js, so that a test never mixes the two copies.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { readJson, root } from './steps.mjs';

const { dirname, join, relative } = path.posix;

/** The `exports` of package.json. Like the tables below, it maps a bundle's name to its source module. */
export const libraries = Object.fromEntries(
  Object.values(readJson('package.json').exports)
    .filter((entry) => typeof entry === 'object')
    .map((entry) => [
      path.basename(entry.require.default, '.cjs'),
      entry.import.default.slice('./dist/'.length, -'.js'.length),
    ]),
);

/** The client loads these from dist/embedded. They are CommonJS, which loads fastest and also works under Jest. */
export const engines = {
  memory: 'node/embedded/memory',
  directory: 'node/embedded/directory',
  lock: 'node/runtime/directory-lock',
};

/**
 * Processes and threads, which are started by their paths. Each must also be in the `files` of package.json. CommonJS
 * has no top-level await, so a program exports the promise `finished`, and fails if that never settles.
 */
export const programs = { node: 'node/main', dtp: 'client/cli/main', 'dashboard-worker': 'client/dashboard/worker' };

const nodeMajor = Number(/\d+/.exec(readJson('package.json').engines.node)[0]);
const libraryModules = new Set(Object.values(libraries));

/** The compiled file of a module such as `client/index`, relative to `dist`. */
export const unbundledFile = (module) => `${module}${libraryModules.has(module) ? '.unbundled' : ''}.js`;

const exists = (file) => existsSync(path.join(root, 'dist', file));
const read = (file) => readFileSync(path.join(root, 'dist', file), 'utf8');

function write(file, text) {
  mkdirSync(path.join(root, 'dist', dirname(file)), { recursive: true });
  writeFileSync(path.join(root, 'dist', file), text);
}

/** It comes before the bundles, whose syntax and libraries an older Node.js may not know. */
const versionCheck = `if (parseInt(process.versions.node) < ${nodeMajor} && !process.versions.bun) {
  console.error('dtp: this needs Node.js ${nodeMajor} or later, but ' + process.execPath + ' is ' + process.version + '.');
  process.exit(65);
}
`;

/** Points the entries at the bundles, and the compiled modules at each other. It must follow every compilation. */
export function linkEntries(modules) {
  for (const [name, module] of Object.entries(libraries)) {
    const hasDefault = /^export default /m.test(readFileSync(path.join(root, `${module}.ts`), 'utf8'));
    const reexport = (file, names = '*') => `export ${names} from '${relative(dirname(module), file)}';\n`;
    const bundle = `esm/${name}.js`;
    const types = `types/${module}.js`;
    // The declarations are CommonJS, whose default import is the whole module.
    const defaultType = `import all from '${relative(dirname(module), types)}';
declare const value: typeof all extends { default: infer Default } ? Default : typeof all;
export default value;\n`;
    // The file is the compiler's output, an earlier entry, or missing if nothing has been compiled.
    const found = exists(`${module}.js`) ? read(`${module}.js`) : '';
    const entry = reexport(bundle) + (hasDefault ? reexport(bundle, '{ default }') : '');
    if (found.includes('//# sourceMappingURL=')) write(unbundledFile(module), found);
    write(`${module}.js`, entry);
    write(`${module}.d.ts`, reexport(types) + (hasDefault ? defaultType : ''));
  }
  for (const name of Object.keys(engines))
    write(`embedded/${name}.cjs`, `module.exports = require('../cjs/${name}.cjs');\n`);
  for (const [name, module] of Object.entries(programs)) {
    // An import would first scan the bundle for its exports.
    const run = `await loader.createRequire(import.meta.url)('${relative(dirname(module), `cjs/${name}.cjs`)}').finished;`;
    const cache = name === 'dtp' ? 'loader.enableCompileCache();\n' : '';
    write(`${module}.js`, `#!/usr/bin/env node\nimport loader from 'node:module';\n${versionCheck}${cache}${run}\n`);
    chmodSync(path.join(root, 'dist', `${module}.js`), 0o755);
  }
  for (const module of modules.filter((each) => exists(unbundledFile(each)))) {
    const code = read(unbundledFile(module));
    const linked = code.replaceAll(/((?:from |import\()["'])(\.[^"']+)\.js/g, (found, start, target) =>
      libraryModules.has(join(dirname(module), target)) ? `${start}${target}.unbundled.js` : found,
    );
    if (linked !== code) write(unbundledFile(module), linked);
  }
}

/**
 * Copies the declarations that the entries need to dist/types, and marks them as CommonJS. ES modules can import
 * CommonJS types but not the reverse, so a program sees one `Database` type however its files import it.
 */
export function publishTypes() {
  rmSync(path.join(root, 'dist', 'types'), { recursive: true, force: true });
  const needed = new Set(libraryModules);
  for (const module of needed) {
    const text = read(`declarations/${module}.d.ts`);
    write(`types/${module}.d.ts`, text);
    for (const [, target] of text.matchAll(/(?:from |import[ (])["'](\.[^"']+)\.[jt]s["']/g))
      needed.add(join(dirname(module), target));
  }
  write('types/package.json', '{ "type": "commonjs" }\n');
}
