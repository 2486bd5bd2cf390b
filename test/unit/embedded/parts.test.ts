/** The table in memory, the idle ticks, inline writes and the socket. */
import { mkdirSync, readdirSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { IdleTicks } from '../../../node/embedded/idle-ticks.ts';
import { InlineWrites } from '../../../node/embedded/inline-writes.ts';
import { MemoryTable } from '../../../node/embedded/memory-table.ts';
import { socketAddress } from '../../../node/embedded/socket-address.ts';
import { dialDirectory, listenInDirectory } from '../../../node/embedded/socket.ts';
import { RealDisk } from '../../../node/runtime/real-disk.ts';
import { MemoryRuntime } from '../store/memory-runtime.ts';
import { newPath } from './helpers.ts';

it('every version of the table in memory equals a sorted map', async () => {
  const keyOf = (number) => Buffer.from([number >> 2, number & 3]);
  const number = fc.nat(1_023);
  const run = fc.tuple(number, fc.nat(400), fc.boolean());
  const property = fc.property(fc.array(fc.array(run, { maxLength: 3 })), number, number, (batches, from, to) => {
    const versions = [[new MemoryTable(), new Map()]];
    for (const [i, runs] of batches.entries()) {
      const model = new Map(versions.at(-1)[1]);
      const puts = [];
      for (const [first, count, isRemoval] of runs) {
        for (let key = first; key < Math.min(1_024, first + count); key++) {
          puts.push([keyOf(key), isRemoval ? null : Buffer.of(i)]);
          if (isRemoval) model.delete(key);
          else model.set(key, i);
        }
      }
      versions.push([versions.at(-1)[0].with(puts), model]);
    }
    for (const [table, model] of versions) {
      const rows = [...model].filter(([key]) => from <= key && key < to).sort(([a], [b]) => a - b);
      const listed = (isReverse) =>
        [...table.range(keyOf(from), keyOf(to), isReverse)].map(({ key, value }) => [4 * key[0] + key[1], value[0]]);
      expect([listed(false).join(), listed(true).reverse().join()]).toEqual([rows.join(), rows.join()]);
      expect([table.get(keyOf(from))?.[0], table.bytes]).toEqual([model.get(from), 3 * model.size]);
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 40 });
});

it('ticks are rare while the node is idle, and on time under load', () => {
  const runtime = new MemoryRuntime();
  const timers = new IdleTicks(runtime);
  let ticks = 0;
  const tick = () => {
    ticks++;
    timers.schedule(50, tick);
  };
  const ticksIn = (ms) => {
    ticks = 0;
    runtime.advance(ms);
    return ticks;
  };
  tick();
  expect([ticksIn(200), ticksIn(6_000)]).toEqual([4, 10]);
  timers.countEvent();
  timers.countEvent();
  expect(ticksIn(600), 'a single commit').toBe(1);
  for (let i = 0; i < 4; i++) timers.countEvent();
  expect(ticksIn(200)).toBe(4);
  timers.cancel();
  expect(ticksIn(6_000)).toBe(0);
});

describe('inline writes', () => {
  /** Of 1,000 writes that take `ms` each. */
  function inlineCount({ bytes = 512, ms = 0.3, pauseMs = 0.1 }) {
    const policy = new InlineWrites();
    let count = 0;
    for (let i = 0, nowMs = 0; i < 1_000; i++, nowMs += pauseMs) {
      if (policy.allows(bytes, nowMs)) {
        count++;
        policy.blocked(ms);
      }
      policy.ended((nowMs += ms));
    }
    return count;
  }

  it('are for small writes in a row on a fast disk', () => {
    expect([{}, { bytes: 8_192 }, { pauseMs: 10 }, { ms: 10 }].map(inlineCount)).toEqual([999, 0, 0, 4]);
  });

  it('reach the file, and leave a write that had to wait to the pool', async () => {
    const policy = { allows: () => true, blocked: vi.fn(), ended: vi.fn() };
    const disk = new RealDisk(newPath(), policy);
    const log = disk.openLog('log', 4);
    await new Promise((done) => log.write(0, [Buffer.of(1)], done));
    await new Promise((done) => log.write(1, [Buffer.of(2)], () => log.write(2, [Buffer.of(3)], done)));
    log.close();
    expect([...disk.readLog('log')]).toEqual([1, 2, 3, 0]);
    expect(policy.blocked).toHaveBeenCalledTimes(process.platform === 'linux' ? 2 : 0);
  });
});

describe('the socket', () => {
  const longDirectory = () => {
    const directory = newPath('x'.repeat(200));
    mkdirSync(directory, { recursive: true });
    return directory;
  };

  it('carries frames of any size in order, and reports the close', async () => {
    const directory = longDirectory();
    const { signal } = new AbortController();
    expect(await dialDirectory(directory, signal)).toBeNull();
    const onConnection = (connection) => {
      connection.onFrame = (frame) => (frame.length === 2 ? connection.close('done') : connection.send(frame));
    };
    onTestFinished(await listenInDirectory(directory, { onConnection }));
    const connection = await dialDirectory(directory, signal);
    const sent = [1, 0, 70_000, 3, 3_000_000, 5].map((size, i) => Buffer.alloc(size, i));
    const received = [];
    connection.onFrame = (frame) => received.push(frame);
    connection.onOpen = () => [...sent, Buffer.alloc(2)].forEach((frame) => connection.send(frame));
    connection.onClose = vi.fn();
    await vi.waitFor(() => expect(connection.onClose).toHaveBeenCalledOnce(), 60_000);
    expect(received.map((frame, i) => frame.equals(sent[i]))).toEqual(sent.map(() => true));
  });

  it('is reached under a long path on systems without /proc', async () => {
    const directory = longDirectory();
    const listening = socketAddress(directory, 'darwin');
    const dialing = socketAddress(directory, 'darwin');
    const server = createServer((socket) => socket.end('hello')).listen(listening.path);
    const greeting = await new Promise((resolve) => connect(dialing.path).once('data', resolve));
    expect([String(greeting), readdirSync(directory)]).toEqual(['hello', ['socket']]);
    await new Promise((closed) => server.close(closed));
    for (const address of [listening, dialing]) address.release();
    expect(readdirSync(directory)).toEqual([]);
  });
});
