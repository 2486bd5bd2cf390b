/** Nitro, and @vercel/nft alone. next.long.test.ts has Next.js. */
import { cpSync, existsSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { requireLibrary } from '../libraries.ts';
import { root } from '../tidy/sources.ts';
import { application, runIn, deploy, expected, isolatePackages, addLibraries, newProject } from './traced.ts';

it('runs from the output of Nitro, with the layout of pnpm and a configured storage driver', async () => {
  const project = newProject();
  await project.install();
  isolatePackages(project);
  addLibraries(project, ['nitropack']);
  const storage = { kept: { driver: 'dtp-cluster/adapters/unstorage', location: './kept' } };
  project.write('nitro.config.mjs', `export default ${JSON.stringify({ compatibilityDate: '2026-01-01', storage })};`);
  project.write(
    'routes/use.js',
    `import { open } from 'dtp-cluster';
    export default defineEventHandler(async () => {
      await useStorage('kept').setItem('results', await (async () => { ${application} })());
      return [await useStorage('kept').getItem('results'), await (await open('./kept')).count(['unstorage'])];
    });`,
  );
  await runIn(project, 'node_modules/nitropack/dist/cli/index.mjs', 'build');
  expect(existsSync(path.join(project.directory, 'kept'))).toBe(false);
  expect(await deploy(project, '.output', 'server/index.mjs')).toEqual({
    body: JSON.stringify([expected, 1]),
    errors: '',
  });
});

it('shows esbuild nothing of the embedded node', async () => {
  const { warnings, metafile } = await requireLibrary('esbuild').build({
    entryPoints: [path.join(root, 'dist/client/index.js')],
    ...{ bundle: true, platform: 'node', write: false, metafile: true, logLevel: 'silent' },
  });
  const mentions = [...warnings.map(({ text }) => text), ...Object.keys(metafile.inputs)];
  expect(mentions.filter((text) => /traced|lmdb/.test(text))).toEqual([]);
});

it('runs from the files that @vercel/nft lists for a CommonJS program', async () => {
  const project = newProject();
  const copy = newProject();
  await project.install();
  const main = `(async () => { ${application} })().then((results) => console.log(JSON.stringify(results)));`;
  project.write('app.cjs', `const { open } = require('dtp-cluster'); ${main}`);
  const base = project.directory;
  const { nodeFileTrace } = requireLibrary('@vercel/nft');
  const { fileList } = await nodeFileTrace([path.join(base, 'app.cjs')], { base, processCwd: base });
  for (const file of fileList) cpSync(path.join(base, file), path.join(copy.directory, file));
  await project.remove();
  expect(JSON.parse(await runIn(copy, 'app.cjs'))).toEqual(expected);
  expect([...fileList].filter((file) => /commander|gateway|docs\//.test(file))).toEqual([]);
});
