/**
 * Runs client programs as processes: they exit by themselves, and a client does not retain the context in which it was
 * opened.
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { useClusters } from './harness.ts';

const client = fileURLToPath(new URL('../../dist/client/index.js', import.meta.url));
const makeCluster = useClusters();
let nodes: string;

beforeAll(async () => {
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  nodes = JSON.stringify(cluster.urls);
});

/** Runs a program with `connect` and `nodes` in scope until it exits. Resolves to its exit code and output. */
async function run(program: string, prelude = ''): Promise<string> {
  const source = `${prelude}\nconst { connect } = await import(${JSON.stringify(client)}); const nodes = ${nodes};\n${program}`;
  const args = ['--expose-gc', '--no-warnings', '--input-type=module', '-e', source];
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: 20_000,
    killSignal: 'SIGKILL',
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += String(data)));
  const ending = await new Promise((resolve) => child.once('close', (code, signal) => resolve(signal ?? code)));
  return `${String(ending)} ${output.trim()}`;
}

const giveUp = `db.transaction(() => new Promise(() => {}), { timeoutMs: 50 }).catch((error) => error.code)`;

const endings: [what: string, program: string, output: string][] = [
  [
    'that never closes its database',
    `const db = await connect({ nodes }); await db.set('a', 1); console.log(await db.get('a'));`,
    '0 1',
  ],
  [
    'that closes it',
    `const db = await connect({ nodes }); await db.set('a', 2); console.log(await db.get('a')); await db.close();`,
    '0 2',
  ],
  ['whose call timed out', `const db = await connect({ nodes }); console.log(await ${giveUp});`, '0 deadline-exceeded'],
];
it.each(endings)('a program ends %s', async (_what, program, output) => expect(await run(program)).toBe(output));

it('a program exits if it cannot reach any node', async () => {
  const [port] = await freePorts(1);
  const program = `await connect({ nodes: ['ws://127.0.0.1:${port}'], connectTimeoutMs: 200 }).catch((error) => console.log(error.code));`;
  expect(await run(program)).toBe('0 unreachable');
});

it("a client opened during a request does not keep that request's async context in memory", async () => {
  const output = await run(`
    import { AsyncLocalStorage } from 'node:async_hooks';
    const request = new AsyncLocalStorage();
    const sleep = (ms) => new Promise((resume) => setTimeout(resume, ms));
    async function open() {
      const first = { user: 'alice' };
      const db = await request.run(first, async () => { const db = await connect({ nodes }); await db.set('a', 1); return db; });
      return { db, first: new WeakRef(first) };
    }
    const { db, first } = await open();
    for (let i = 0; i < 20; i++) { await db.set('a', i); await sleep(20); }
    gc();
    console.log(first.deref());
    await db.close();`);
  expect(output).toBe('0 undefined');
});

const fakeTimers = '(await import("node:test")).mock.timers.enable();';
const moments = [
  ['before', fakeTimers, ''],
  ['after', '', fakeTimers],
];
it.each(moments)('the client works with fake timers enabled %s it is loaded', async (_when, before, after) => {
  const output = await run(
    `${after}
    const db = await connect({ nodes });
    await db.set('a', 3, { timeoutMs: 5_000 });
    const late = await ${giveUp};
    console.log(await db.get('a'), late);
    await db.close();`,
    before,
  );
  expect(output).toBe('0 3 deadline-exceeded');
});

it('a program that calls process.exit prints a warning of the same tick', async () => {
  const output = await run(`
    const { emitWarning } = await import(${JSON.stringify(client.replace('index.js', 'wire/warnings.js'))});
    process.on('warning', (warning) => console.log(String(warning)));
    emitWarning('an await is missing', 'DTP_MISSING_AWAIT');
    process.exit();`);
  expect(output).toMatch(/DtpWarning: an await is missing/);
});
