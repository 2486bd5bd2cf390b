/**
 * Adds to the compiler's output in `dist` what users of the package need:
 * - dist/cjs: what `require('dtp-cluster')` loads, built from the same modules that `import` loads.
 * - dist/types: all type declarations, marked as CommonJS. ES modules can import CommonJS types but not the reverse, so
 *   a program sees one `Database` type however its files import it.
 *
 * It also replaces the two programs, the `dtp` command and the node process, with bundles. Loading hundreds of small
 * modules would take most of their start-up time.
 */
import { chmodSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
const dist = path.join(root, 'dist');
const entries = {
  index: 'client/index',
  testing: 'node/testing/index',
  proof: 'client/proof',
  'participants-postgres': 'client/participants/postgres',
  'participants-mysql': 'client/participants/mysql',
  'participants-http': 'client/participants/http',
  'adapters-keyv': 'client/adapters/keyv',
  'adapters-express-session': 'client/adapters/express-session',
  'adapters-express-rate-limit': 'client/adapters/express-rate-limit',
  'adapters-opentelemetry': 'client/adapters/opentelemetry',
  'adapters-unstorage': 'client/adapters/unstorage',
  'adapters-langgraph': 'client/adapters/langgraph',
};

/** ESM-only packages are bundled, because Jest and Node.js before 20.19 cannot require them. */
const builtIn = new Set(['leven']);

const isPackage = (id) => !id.startsWith('.') && !path.isAbsolute(id);

const bundle = await rolldown({
  input: Object.fromEntries(Object.entries(entries).map(([name, module]) => [name, path.join(dist, `${module}.js`)])),
  platform: 'node',
  external: (id) => isPackage(id) && !builtIn.has(id),
});
await bundle.write({
  dir: path.join(dist, 'cjs'),
  format: 'cjs',
  entryFileNames: '[name].cjs',
  chunkFileNames: '[name].cjs',
});
await bundle.close();

writeFileSync(path.join(dist, 'types/package.json'), '{ "type": "commonjs" }\n');
for (const module of Object.values(entries)) {
  const types = path.posix.relative(path.posix.dirname(module), `types/${module}.js`);
  writeFileSync(path.join(dist, `${module}.d.ts`), `export * from '${types}';\n`);
}

/** Preserves the compiled module's `import.meta.url`, so that module-relative paths still work in a bundle. */
function keepingLocations(folder) {
  const handler = (code, id) => {
    const relative = path.relative(path.join(root, folder), id).replace(/\.ts$/, '.js').split(path.sep).join('/');
    if (/import\.meta(?!\.url)/.test(code))
      throw new Error(`${id}: bundled programs support import.meta.url but no other property of import.meta`);
    return { code: code.replaceAll('import.meta.url', `new URL('./${relative}', import.meta.url).href`), map: null };
  };
  return { name: 'keeping-locations', transform: { filter: { code: /import\.meta/ }, handler } };
}

/** Node.js loads these packages up to five times faster by `require` than by `import`. Both give the same exports. */
const required = new Set([
  'commander',
  'fdb-tuple',
  'hashring',
  'lmdb',
  'lru-cache',
  'msgpackr',
  'pino',
  'pino-pretty',
  'ws',
  'zod',
]);
const requiring = {
  name: 'requiring',
  resolveId(id, _importer, { kind }) {
    if (id.startsWith('\0') || !isPackage(id)) return null;
    return required.has(id) && kind !== 'require-call' ? `\0require:${id}` : { id, external: true };
  },
  load: {
    filter: { id: /require:/ },
    handler: (id) => `module.exports = require('${id.slice('\0require:'.length)}');`,
  },
};

for (const folder of ['client/cli', 'node']) {
  const program = await rolldown({
    input: path.join(root, folder, 'main.ts'),
    platform: 'node',
    // The entry awaits its commands, so they must not import from the entry's own chunk.
    preserveEntrySignatures: 'strict',
    transform: { target: 'es2022' },
    plugins: [requiring, keepingLocations(folder)],
  });
  await program.write({
    dir: path.join(dist, folder),
    chunkFileNames: '[name].chunk.js',
    keepNames: true,
    sourcemap: true,
    sourcemapExcludeSources: true,
  });
  await program.close();
}
chmodSync(path.join(dist, 'client/cli/main.js'), 0o755);
