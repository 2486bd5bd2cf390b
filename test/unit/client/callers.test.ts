/**
 * Calls from the caller's point of view: async context, error stacks, the keys that errors name, and abort listeners.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import vm from 'node:vm';
import { describe, expect, it } from 'vitest';
import { DtpError, type Database } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { FakeCluster } from './fake-cluster.ts';

const failureOf = (promise: Promise<unknown>): Promise<DtpError> =>
  promise.then(
    () => expect.fail('it did not fail'),
    (error: unknown) => error as DtpError,
  );

describe('the function of a transaction', () => {
  it('runs in its caller’s async context on every attempt, including after an await', async () => {
    const request = new AsyncLocalStorage<number>();
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
      await db.set('visits', 0);
      const met: unknown[] = [];
      await Promise.all(
        Array.from({ length: 20 }, (_, user) =>
          request.run(user, () =>
            db.transaction(async (tx) => {
              met.push(request.getStore() === user);
              tx.set('visits', (await tx.get<number>('visits')) + 1);
              met.push(request.getStore() === user);
            }),
          ),
        ),
      );
      return { met, visits: await db.get('visits') };
    });
    expect(result.visits).toBe(20);
    expect(result.met.length).toBeGreaterThan(40);
    expect(new Set(result.met)).toEqual(new Set([true]));
  });

  it('gets progress reports in its caller’s async context', async () => {
    const request = new AsyncLocalStorage<string>();
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
      const met = new Set<unknown>();
      await request.run('alice', () => db.verify({ onProgress: () => met.add(request.getStore()) }));
      return met;
    });
    expect(result).toEqual(new Set(['alice']));
  });
});

describe('the stack of an error leads to the caller', () => {
  const calls: Record<string, (db: Database) => Promise<unknown>> = {
    async ofATransaction(db) {
      await db.transaction((tx) => tx.add('stock', -5, { min: 0 }));
    },
    async ofATransactionWhoseTimeIsUp(db) {
      await db.transaction(() => new Promise(() => {}), { timeoutMs: 50 });
    },
    async ofACancelledCall(db) {
      await db.get('stock', { signal: AbortSignal.abort() });
    },
    async ofACallCancelledLater(db) {
      const cancelling = new AbortController();
      const reading = db.get('stock', { signal: cancelling.signal });
      cancelling.abort();
      await reading;
    },
    async ofSeveralReads(db) {
      const cancelling = new AbortController();
      const reading = Promise.all([db.get('stock', { signal: cancelling.signal }), db.get('other')]);
      cancelling.abort();
      await reading;
    },
    async ofAnUnsupportedValue(db) {
      await db.set('deep', [[[[[[[[[[[[() => 1]]]]]]]]]]]]);
    },
    async ofAnUnsupportedKey(db) {
      await db.get(['order', NaN]);
    },
    async ofAReadInATransaction(db) {
      await db.transaction(async function readsTwo(tx) {
        await tx.getMany([
          ['a', 1],
          ['b', NaN],
        ]);
      });
    },
    async ofANameThatIsNone(db) {
      await db.explain('nothing');
    },
  };
  it.each(Object.keys(calls))('%s', async (name) => {
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
      await db.set('stock', 3);
      return failureOf(calls[name]?.(db) as Promise<unknown>);
    });
    expect(result).toBeInstanceOf(DtpError);
    expect(result.stack).toContain(name === 'ofAReadInATransaction' ? 'readsTwo' : name);
  });

  it('and an error that the function throws keeps its own stack', async () => {
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
      const own = new DtpError('conflict', 'mine');
      const { stack } = own;
      const thrown = await failureOf(
        db.transaction(() => {
          throw own;
        }),
      );
      return { isSame: thrown === own, keepsStack: thrown.stack === stack };
    });
    expect(result).toEqual({ isSame: true, keepsStack: true });
  });
});

describe('an error names the key', () => {
  const cases: [what: string, work: (db: Database) => Promise<unknown>, message: RegExp][] = [
    [
      'of a value that can not be stored',
      (db) => db.set(['product', 'pear'], { lines: [{ of: () => 1 }] }),
      /^Key \[ 'product', 'pear' \]: value\.lines\[0\]\.of is a function$/,
    ],
    [
      'of one of several such values',
      (db) =>
        db.transaction((tx) => {
          tx.set('apple', 1);
          tx.set('pear', 'x'.repeat(600_000));
        }),
      /^Key 'pear': the value takes more than 524288 bytes$/,
    ],
    [
      'of a call that is abandoned',
      (db) => db.get('pear', { signal: AbortSignal.abort() }),
      /^Key 'pear': Nothing was written: the AbortSignal fired\.$/,
    ],
    ['of an operand', (db) => db.transaction((tx) => tx.add('pear', NaN)), /^Key 'pear': add takes a finite number/],
    ['which is itself at fault', (db) => db.get(['pear', NaN]), /\[ 'pear', NaN \]/],
    ['which is itself too long, in short', (db) => db.get(['pear', 'x'.repeat(5_000)]), /^.{0,300}$/],
  ];
  it.each(cases)('%s', async (_what, work, message) => {
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => failureOf(work(db)));
    expect(result.message).toMatch(message);
    expect(result.details).toHaveProperty('key');
  });

  it('of a stored value that cannot be decoded', async () => {
    const cluster = new FakeCluster();
    const db = await cluster.connect();
    await cluster.world.settle(db.set('pear', 1));
    for (const [key, { version }] of cluster.stored) cluster.stored.set(key, { version, value: Uint8Array.of(0xc1) });
    const reader = await cluster.connect(); // A new client, which has not cached the old value.
    for (const call of [() => reader.get('pear'), () => reader.entry('pear'), () => reader.getMany(['pear'])]) {
      const message = expect.stringMatching(/^Key 'pear': /) as string;
      expect(await cluster.world.failure(call())).toMatchObject({
        code: 'bad-message',
        message,
        details: { key: 'pear' },
      });
    }
  });
});

it('an unknown bound option is refused', async () => {
  const { result } = await simulate({ nodes: apiNodes }, async ({ db }) =>
    failureOf(db.transaction((tx) => tx.add('stock', -1, { minimum: 0 } as object))),
  );
  expect(result).toMatchObject({ code: 'invalid-argument', message: expect.stringContaining('minimum') as string });
});

describe('an AbortSignal', () => {
  it('has one listener for all calls that use it, and none after they end', async () => {
    const cluster = new FakeCluster();
    const db = await cluster.connect();
    const { signal } = new AbortController();
    const calls = Promise.all(Array.from({ length: 200 }, (_, i) => db.get(['row', i], { signal })));
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await cluster.world.settle(calls);
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  });

  it('cancels all of those calls, whichever realm it comes from', async () => {
    const cluster = new FakeCluster();
    const db = await cluster.connect();
    const controller = vm.runInNewContext('new AbortController()', { AbortController }) as AbortController;
    const options = vm.runInNewContext('({ signal })', { signal: controller.signal }) as object;
    const calls = Array.from({ length: 20 }, (_, i) => db.get(['row', i], options));
    controller.abort('enough');
    const errors = await cluster.world.settle(Promise.all(calls.map(failureOf)));
    expect(new Set(errors.map(({ code, cause }) => `${code} ${String(cause)}`))).toEqual(new Set(['cancelled enough']));
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
  });
});

describe('a write through db inside a transaction’s function', () => {
  it.each<[string, (db: Database, seats: number) => Promise<unknown>]>([
    ['set', (db, seats) => db.set('seats', seats)],
    ['transaction', (db, seats) => db.transaction((tx) => tx.set('seats', seats))],
  ])(
    'with db.%s on a key that the transaction has read fails quickly, and the error names the key and the cause',
    async (_name, write) => {
      const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
        await db.set('seats', 100);
        let runs = 0;
        const error = await failureOf(
          db.transaction(async (tx) => {
            runs++;
            await write(db, (await tx.get<number>('seats')) - 1);
            tx.set('booked', true);
          }),
        );
        return { error, runs };
      });
      expect(result.error).toMatchObject({
        code: 'invalid-argument',
        message: expect.stringMatching(/^Key 'seats': .*tx\.set/) as string,
      });
      expect(result.runs).toBeLessThan(10);
    },
  );

  it('is allowed on another key, or to create a key once', async () => {
    const { result } = await simulate({ nodes: apiNodes }, async ({ db }) => {
      await db.transaction(async (tx) => {
        await db.set('log', 'begun');
        if ((await tx.get('made')) === undefined) await db.set('made', 1);
        tx.set('done', true);
      });
      return db.getMany(['log', 'made', 'done']);
    });
    expect(result).toEqual(['begun', 1, true]);
  });
});
