/**
 * Makes a fresh clone runnable: the right Node, the packages of package-lock.json, the compiled sources. What is
 * already there is left alone, so that every `npm start` and `npm test` can begin with it. Says what it does.
 *
 *   node .ci/prepare.mjs                          prepare, and no more
 *   node .ci/prepare.mjs --then <file> [args...]  then run that file in this process
 *
 * npm runs it as `prepare` too, before it packs, and for whoever installs the package from a git address or a folder.
 *
 * `--then` rather than `&&` in an npm script: a signal to npm ends the shell between it and the commands, which passes
 * nothing on. So here the end of that shell counts as the signal, and nothing is left running without a parent.
 *
 * Plain JavaScript on Node alone: it runs before anything is installed.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, isBuilt } from './build.mjs';
import { install, link, linkTools, missingPackages, tools } from './packages.mjs';
import { Failure, nested, root, script } from './steps.mjs';

const parentIntervalMs = 500;
/** Type checks, tests and benchmarks take most of a build's time, and neither `npm start` nor an installation needs them. */
const partialGoal = { start: 'start', prepare: 'package' }[script];
/** `npm ci` runs `prepare` too, but it sets up a checkout. */
const goal = process.env['npm_command'] === 'ci' ? 'all' : (partialGoal ?? 'all');

/** npm only warns of `engines`, and an older Node.js would fail later with an obscure error. */
function checkNode() {
  if (Number.parseInt(process.versions.node) >= 26) return;
  throw new Failure(`this is Node ${process.versions.node}, and dtp-cluster needs 26 or later; install it from nodejs.org`);
}

async function prepare() {
  checkNode();
  const missing = missingPackages('.');
  // To run what is built takes no package that is there for developing; an install may have left those out.
  const needsAll = partialGoal === undefined || !isBuilt(goal);
  if (needsAll ? missing.length > 0 : missing.some((entry) => !entry.dev)) {
    if (script === 'prepare' && leavesDevelopmentOut()) throw new Failure(`${root} must be built first, but this install omits the build tools; run there: npm ci && npm prune --omit=dev`);
    await install('.', missing.length);
  }
  if (goal === 'all' && (needsAll || !leavesDevelopmentOut())) {
    const { length } = missingPackages(tools);
    if (length > 0) await install(tools, length);
    linkTools();
  }
  // Sources that do not compile can still be formatted.
  if (script !== 'format' && !isBuilt(goal)) await build(goal);
  linkCommand();
}

function leavesDevelopmentOut() {
  const { npm_config_omit: omitted = '', NODE_ENV } = process.env;
  return /\bdev\b/.test(omitted) || NODE_ENV === 'production';
}

/** So that `npx dtp` works in the clone itself: npm links the commands of dependencies, not those of the package at hand. */
function linkCommand() {
  if (process.platform === 'win32' || !existsSync(path.join(root, 'node_modules', '.bin'))) return;
  link('node_modules/.bin/dtp', 'dist/client/cli/main.js');
}

function endWithParent() {
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    // Once: a second signal would be a person who won't wait.
    clearInterval(timer);
    process.kill(process.pid, 'SIGTERM');
  }, parentIntervalMs).unref();
}

// The npm that installs for another run of this: that one goes on to build.
if (process.env[nested] === undefined || script !== 'prepare') {
  try {
    await prepare();
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    process.stderr.write(`prepare: ${error.message}\n`);
    process.exit(1);
  }
}

const [flag, file, ...rest] = process.argv.slice(2);
if (flag === '--then' && file !== undefined) {
  const target = path.join(root, file);
  if (script !== undefined) endWithParent();
  process.argv = [process.execPath, target, ...rest];
  await import(pathToFileURL(target).href);
}
