/** Memory that a long-running process must not keep. Each case has a process of its own, so that it can collect garbage. */
import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { expect, it } from 'vitest';

/** Returns the number that the program prints. */
function run(program: string): number {
  const source = `const liveBytes = async () => {
      for (let i = 0; i < 3; i++) await new Promise(setImmediate).then(() => gc());
      return process.memoryUsage().heapUsed + process.memoryUsage().arrayBuffers;
    };
    ${program}`;
  const options = { cwd: path.join(import.meta.dirname, '../../dist/client'), encoding: 'utf8' } as const;
  return parseFloat(execFileSync(process.execPath, ['--expose-gc', '--input-type=module', '-e', source], options));
}

it('a full cache takes about its size, although other buffers were allocated between its values', () => {
  const bytes = run(`const { Cache } = await import('./transaction/cache.js');
    const before = await liveBytes();
    globalThis.cache = new Cache(4e6, () => performance.now());
    for (let i = 0; i < 30_000; i++) cache.learn('key ' + i, 1e15 + i, Buffer.allocUnsafe(2_000).subarray(0, 100));
    console.log(String(await liveBytes() - before));`);
  expect(bytes).toBeLessThan(8e6);
});

it('transaction bodies do not keep the frames that were sent between them', () => {
  const bytes = run(`const { encodeBody, encodeFrame } = await import('./wire/messages/codec.js');
    const before = await liveBytes();
    globalThis.bodies = Array.from({ length: 2_000 }, () => {
      encodeFrame([[0, Buffer.alloc(10_000)]]);
      return encodeBody([[], ['key', Buffer.alloc(100)]]);
    });
    console.log(String(await liveBytes() - before));`);
  expect(bytes).toBeLessThan(2e6);
});

it('followers and waits for a result leave nothing in a signal that they share', () => {
  const growth = run(`const { open } = await import('./index.js');
    const db = await open(':memory:', { timeoutMs: 60_000 });
    const { signal } = new AbortController();
    const references = () => Reflect.ownKeys(signal).reduce((sum, key) => sum + (signal[key]?.size ?? 0), 0);
    const before = references();
    for (let i = 0; i < 10; i++) {
      await db.workflowResult('order', 'unknown', { signal }).catch(() => {});
      for await (const event of db.follow(['order'], { signal })) break;
    }
    await liveBytes();
    console.log(String(references() - before));
    await db.close();`);
  expect(growth).toBe(0);
});

it('a follower does not keep the rows of its first list', () => {
  const kept = run(`const { open } = await import('./index.js');
    const db = await open(':memory:', { timeoutMs: 60_000 });
    await db.set(['order', 1], { paid: true });
    const follower = db.follow(['order']);
    const row = await follower.next().then(({ value }) => new WeakRef(value.rows[0].value));
    await Promise.all([follower.next(), db.set(['order', 2], {})]);
    await liveBytes();
    console.log(row.deref() ? '1' : '0');
    await follower.close();
    await db.close();`);
  expect(kept).toBe(0);
});
