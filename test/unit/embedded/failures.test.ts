/** The embedded node fails, and the process goes on. Vitest fails the run on any uncaught error. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Router } from '../../../client/connection/routing.ts';
import { Database } from '../../../client/index.ts';
import { settingsOf } from '../../../client/options.ts';
import { embeddedUrl } from '../../../client/wire/embedded.ts';
import { clock } from '../../../client/wire/real-clock.ts';
import { realEnvironment } from '../../../client/wire/real-environment.ts';
import { Dispatch } from '../../../node/dispatch.ts';
import { MemoryDisk } from '../../../node/embedded/memory-disk.ts';
import { attach } from '../../../node/embedded/memory.ts';
import { invariant } from '../../../node/invariant.ts';
import { TableDamaged } from '../../../node/runtime/runtime.ts';
import { Store } from '../../../node/store/store.ts';
import { Versions } from '../../../node/store/versions.ts';
import { failureOf, patient } from './helpers.ts';

/** As `open(':memory:')`, but with the modules that this test can reach. */
async function openOn(disk = new MemoryDisk()) {
  const errors = [];
  const onLog = ({ level, details }) => level === 'error' && errors.push(details.error);
  const embedded = await attach({ location: ':memory:', create: true, timeoutMs: 60_000, onLog }, disk);
  const environment = { ...realEnvironment(), background: undefined, dial: () => embedded.dial() };
  const db = new Database(
    await Router.open({ ...settingsOf({ nodes: [embeddedUrl], ...patient }), embedded }, environment),
  );
  onTestFinished(() => {
    vi.restoreAllMocks();
    return db.close();
  });
  return { db, errors };
}

const violate = () => invariant(false, 'a planted fault');

describe('a failed assertion', () => {
  it.each([
    ['a message', Dispatch.prototype, 'ofClient'],
    ['a tick', Dispatch.prototype, 'tick'],
    ['a flushed commit', Store.prototype, 'install'],
  ])('in %s restarts the node, and every commit counts once', async (_where, owner, method) => {
    const { db, errors } = await openOn();
    await db.set('count', 0);
    vi.spyOn(owner, method).mockImplementationOnce(violate);
    let added = 0;
    const add = () => db.transaction((tx) => tx.add('count', 1)).then(() => added++);
    while (errors.length === 0) await Promise.all([add(), add(), add()]);
    expect([await db.get('count'), errors]).toEqual([added, [expect.stringContaining('a planted fault')]]);
  });

  it('that recurs makes calls reject with its cause, until it is gone', async () => {
    const { db } = await openOn();
    await db.set('key', 1);
    // A direct read sends no message.
    vi.spyOn(Versions.prototype, 'entryFound').mockImplementation(violate);
    vi.spyOn(Dispatch.prototype, 'ofClient').mockImplementation(violate);
    const expected = {
      code: 'unavailable',
      details: { reason: 'internal' },
      message: expect.stringContaining('a planted fault'),
      cause: { name: 'InvariantViolation' },
    };
    expect(await failureOf(db.get('key'))).toMatchObject(expected);
    expect(await failureOf(db.set('key', 2))).toMatchObject(expected);
    vi.restoreAllMocks();
    // Skip the five seconds that the supervisor waits after a repeated failure.
    const { monotonicMs } = clock;
    vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + 5_000);
    expect(await vi.waitFor(() => db.get('key'), 60_000)).toBe(1);
  });
});

describe('a disk', () => {
  it('that refuses writes makes writes reject, and reads continue', async () => {
    let error;
    const disk = new MemoryDisk();
    const openLog = disk.openLog.bind(disk);
    disk.openLog = (...args) => {
      const log = openLog(...args);
      return { ...log, write: (at, chunks, done) => (error ? setImmediate(done, error) : log.write(at, chunks, done)) };
    };
    const { db } = await openOn(disk);
    await db.set('key', 1);
    await db.count(['listed']);
    await db.set(['listed', 1], 1);
    error = new Error('ENOSPC: no space left on device');
    await expect(db.set('lost', 1, { timeoutMs: 300 })).rejects.toThrow();
    const refusal = () => expect(db.set('key', 2, { timeoutMs: 500 })).rejects.toThrow('no space left on device');
    await vi.waitFor(refusal, 60_000);
    expect([await db.get('key'), await db.count(['listed'])]).toEqual([1, 1]);
    expect(await db.transaction((tx) => tx.list(['listed']).toArray())).toHaveLength(1);
    error = undefined;
    await db.set('key', 3);
    expect(await db.get('key')).toBe(3);
  });

  it('with a damaged table makes calls reject', async () => {
    const { db } = await openOn();
    const damaged = () => {
      throw new TableDamaged('a page of the wrong type');
    };
    for (const method of ['entry', 'entryFound']) vi.spyOn(Versions.prototype, method).mockImplementation(damaged);
    expect(await failureOf(db.get('key'))).toMatchObject({ code: 'disk-failed', details: { reason: 'damaged' } });
  });
});
