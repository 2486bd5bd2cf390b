/**
 * Bundles the embedded node into dist/embedded, from where `open` loads it (client/embedded/engine.ts).
 *
 * It is CommonJS for all programs: that loads fastest, and also works under Jest. It shares no chunk with the client, so a program
 * that only connects loads nothing of it.
 */
import path from 'node:path';
import { rolldown } from 'rolldown';
import { root } from './steps.mjs';

/** Jest, and Node.js before 20.19, cannot require this ES module. */
const inlined = new Set(['leven']);

const bundle = await rolldown({
  input: ['memory', 'directory'].map((name) => path.join(root, 'dist', 'node', 'embedded', `${name}.js`)),
  platform: 'node',
  external: (id) => !id.startsWith('.') && !path.isAbsolute(id) && !inlined.has(id),
});
await bundle.write({
  dir: path.join(root, 'dist', 'embedded'),
  format: 'cjs',
  entryFileNames: '[name].cjs',
  chunkFileNames: 'shared-[name].cjs',
  keepNames: true,
});
await bundle.close();
