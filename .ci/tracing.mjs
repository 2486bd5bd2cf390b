/**
 * Shows file tracers (@vercel/nft, Turbopack) the files that `open` loads by computed paths. None of this code runs.
 *
 * Bundlers must not follow it: they cannot bundle native modules, and would fail even for a program that only connects.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { engines } from './entries.mjs';
import { root } from './steps.mjs';

const platforms = ['linux', 'darwin', 'win32'].flatMap((system) => [`${system}-x64`, `${system}-arm64`]);

/** A tracer takes those that are installed. lmdb's Node-API builds work with every version of Node.js, and with Bun. */
const nativeFiles = platforms.flatMap((platform) => [
  `fs-native-extensions/prebuilds/${platform}/fs-native-extensions.node`,
  `@lmdb/lmdb-${platform}`,
  ...(platform.startsWith('linux') ? ['.glibc', '.musl'] : ['']).map(
    (libc) => `@lmdb/lmdb-${platform}/node.napi${libc}.node`,
  ),
]);

/**
 * @vercel/nft follows the path, and Turbopack `require.resolve`. So would webpack, and Turbopack as a bundler, but both
 * know that the condition is false. esbuild and Bun would follow a literal, but not a variable.
 */
const hint = `
function filesForTracers() {
  var file = '../embedded/traced.js';
  if (!process.env.NEXT_RUNTIME && typeof __webpack_require__ !== 'function')
    return [__dirname + '/../embedded/traced.js', require.resolve(file)];
}
`;

/** Adds the hint to the chunk that loads the engines. At the end, it moves no position of the source map. */
export function withTracingHint(code, { moduleIds }) {
  const loadsEngines = moduleIds.includes(path.join(root, 'client/embedded/engine.ts'));
  return loadsEngines ? code.replace(/(?=\/\/# sourceMappingURL)/, hint) : code;
}

export function writeTracedFiles() {
  const files = [...Object.keys(engines).map((name) => `./${name}.cjs`), 'fs-native-extensions', ...nativeFiles];
  const folder = path.join(root, 'dist/embedded');
  mkdirSync(folder, { recursive: true });
  // The tracer of Next.js copies a .cjs file that a path names, but does not look into it.
  writeFileSync(path.join(folder, 'traced.js'), "import './traced.cjs';\n");
  writeFileSync(
    path.join(folder, 'traced.cjs'),
    files.map((file) => `try { require('${file}'); } catch {}\n`).join(''),
  );
}
