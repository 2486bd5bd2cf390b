/** An application's folder, with an open database and a module of definitions. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { newPath, opened } from '../embedded/helpers.ts';
import { runInProcess } from './in-process.ts';

const urlOf = (file) => JSON.stringify(new URL(`../../../${file}`, import.meta.url).href);

/** `source` has `space`, `tenant` and `z` in scope. */
export async function project(source = '') {
  const directory = newPath();
  const file = (name) => path.join(path.dirname(directory), name);
  const write = (name, text) => {
    writeFileSync(file(name), text);
    return file(name);
  };
  const imports = `import { space, tenant } from ${urlOf('dist/client/index.js')};
    import { z } from ${urlOf('node_modules/zod/index.js')};`;
  const module = write('app.mjs', imports + source);
  const dtp = (...words) => runInProcess([...words, '--data', directory]);
  const defined = (...words) => dtp(...words, '--definitions', module);
  return {
    db: await opened(directory),
    app: await import(pathToFileURL(module).href),
    directory,
    file,
    write,
    dtp,
    defined,
  };
}
