/** Installs .ci/libraries for the integration tests and the long tests. It downloads nothing but npm packages. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { root, run, say } from './steps.mjs';

const folder = path.join(root, '.ci', 'libraries');
const modules = path.join(folder, 'node_modules');

/** Runs the step unless it has succeeded with the same input. */
async function once(what, input, command, args, env = {}) {
  const stamp = path.join(modules, `.${what.replaceAll(' ', '-')}`);
  const hash = createHash('sha256').update(input).digest('hex');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === hash) return;
  say(`${what} ...`);
  await run(what, command, args, { ...process.env, ...env });
  writeFileSync(stamp, hash);
}

const npm = ['--prefix', folder, '--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error'];
const lock = readFileSync(path.join(folder, 'package-lock.json'));
await once('installing test libraries', lock, 'npm', ['ci', '--ignore-scripts', ...npm]);

// Optimizing SQLite would take minutes.
await once('compiling SQLite', process.versions.modules, 'npm', ['run', 'compile-sqlite', ...npm], {
  npm_package_config_node_gyp_nodedir: path.dirname(path.dirname(process.execPath)),
  CFLAGS: '-O0 -w',
  CXXFLAGS: '-O0 -w',
  MAKEFLAGS: '--silent',
});

const schema = path.join(folder, 'schema.prisma');
await once('generating the Prisma client', readFileSync(schema), 'npm', ['run', 'generate', ...npm], {
  CHECKPOINT_DISABLE: '1',
  PRISMA_HIDE_UPDATE_MESSAGE: '1',
  // Prisma downloads its migration engine unless this names a file. Generating does not use the engine.
  PRISMA_SCHEMA_ENGINE_BINARY: process.execPath,
});
