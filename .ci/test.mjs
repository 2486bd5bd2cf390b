/**
 * Runs the tests with vitest's own progress on the terminal, and ends with one line that counts them: `N passed, N failed`.
 * Arguments go to vitest.
 *
 *   --slow             runs the files of test/slow-tests.txt, which otherwise run only if an argument names them
 *   --integration      runs the files named *.integration.test.ts
 *   --long [part...]   runs these parts of what takes long (parts.mjs), or all of them
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { readParts, readSlowFiles } from './parts.mjs';

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-tests-'));
const resultFile = path.join(directory, 'result.json');

function readResult() {
  try {
    return JSON.parse(readFileSync(resultFile, 'utf8'));
  } catch {
    return { numPassedTests: 0, numFailedTests: 0, testResults: [] };
  }
}

/** A file that can't be loaded, or whose hooks fail, fails without a failing test of its own. */
function isBroken({ status, assertionResults }) {
  return status === 'failed' && !assertionResults.some((test) => test.status === 'failed');
}

function count(code) {
  const { numPassedTests: passed, numFailedTests, testResults } = readResult();
  const failed = numFailedTests + testResults.filter(isBroken).length;
  return { passed, failed: code !== 0 && failed === 0 ? 1 : failed };
}

function run(args, env) {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, args, { cwd: root, env, stdio: ['ignore', 'inherit', 'inherit'] });
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
    child.once('close', (code, signal) => resolve({ code: code ?? 1, signal }));
  });
}

/** The parts named first, or all; and what else there is for vitest. */
function chooseParts(args) {
  const options = args.findIndex((arg) => !/^\w+$/.test(arg));
  const names = options < 0 ? args : args.slice(0, options);
  const parts = readParts();
  const unknown = names.find((name) => !parts.has(name));
  const list = [...parts].map(([name, { what }]) => `  ${name.padEnd(12)}${what}\n`).join('');
  if (unknown !== undefined) {
    process.stderr.write(`The long tests have no part named ${unknown}. The parts are:\n${list}`);
    process.exit(64);
  }
  if (names.length === 0) process.stdout.write(`Running all parts in sequence; npm run test:long -- <part> runs one:\n${list}`);
  return { names: names.length > 0 ? names : [...parts.keys()], rest: options < 0 ? [] : args.slice(options) };
}

const [first, ...others] = process.argv.slice(2);
const isLong = first === '--long';
const isIntegration = first === '--integration';
const args = first === '--slow' ? [...readSlowFiles(), ...others] : isIntegration ? others : process.argv.slice(2);
const { names, rest } = isLong ? chooseParts(others) : { names: [], rest: args };
const namesFiles = rest.some((arg) => !arg.startsWith('-'));
const suite = isLong ? 'long' : isIntegration ? 'integration' : namesFiles ? 'named' : 'quick';
const env = {
  ...process.env,
  DTP_CLUSTER_SUITE: suite,
  ...(isLong && { DTP_CLUSTER_PARTS: names.join() }),
  // Tests bring their own certificates. Reading the machine's would slow down each of the many processes that they start.
  NODE_EXTRA_CA_CERTS: undefined,
  // No test may use the machine's cloud role, or fill the user's cache.
  AWS_EC2_METADATA_DISABLED: 'true',
  DTP_BACKUP_CACHE: path.join(directory, 'backup-cache'),
  DTP_CLUSTER_NPM_CERTS: process.env['NODE_EXTRA_CA_CERTS'],
};

const vitest = path.join(root, 'node_modules', 'vitest', 'vitest.mjs');
const reporters = ['default', 'json', path.join(root, '.ci', 'slowest-files.mjs')].map((name) => `--reporter=${name}`);
const tests = await run([vitest, 'run', ...reporters, `--outputFile.json=${resultFile}`, ...rest], env);
const { passed, failed } = count(tests.code);
if (tests.signal !== null) process.stderr.write(`vitest was terminated by ${tests.signal}\n`);
process.stdout.write(`${passed} passed, ${failed} failed\n`);
rmSync(directory, { recursive: true, force: true });
process.exitCode = tests.code;
