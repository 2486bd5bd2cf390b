/** Thrown values, time zones and subjects that come from outside the program. */
import { describe, expect, it, vi } from 'vitest';
import { jetStream, queue, saga } from '../../../client/index.ts';
import { collect, quiet, scenario } from './helpers.ts';

const jobs = queue('jobs');
const unreadable = (field) =>
  Object.defineProperty(new Error('declined'), field, {
    get() {
      throw new Error('unreadable');
    },
  });

describe('a thrown value that cannot be read', () => {
  it('fails its job or step like any other', () =>
    scenario(async ({ db, until }) => {
      const { proxy, revoke } = Proxy.revocable({}, {});
      revoke();
      const values = [unreadable('message'), unreadable('stack'), unreadable('cause'), proxy];
      const fail = (index) => {
        throw values[index];
      };
      const pay = saga('pay', [{ name: 'charge', action: ({ input }) => fail(input) }]);
      db.work(jobs, ({ message }) => fail(message), { maxAttempts: 1 });
      db.runSaga(pay, { maxAttempts: 1, ...quiet });
      for (const index of values.keys()) {
        const id = await db.transaction((tx) => (tx.enqueue(jobs, index), tx.startSaga(pay, index)));
        expect((await db.sagaResult(pay, id, { timeoutMs: 5_000 })).status).toBe('compensated');
      }
      await until(async () => (await collect(db.queues.deadLetters(jobs))).length === values.length);
    }));
});

describe('a time zone', () => {
  it('must be a string', () =>
    scenario(async ({ db }) => {
      for (const timeZone of [['UTC'], { toString: 1 }, null]) {
        const scheduled = db.schedule(jobs, 'nightly', { cron: '0 3 * * *', timeZone, message: 1 });
        await expect(scheduled).rejects.toMatchObject({ code: 'invalid-argument', details: { argument: 'timeZone' } });
      }
    }));
});

describe('a NATS subject', () => {
  it.each(['orders.a b', 'orders.a\r\n', 'orders..a', 'orders.', undefined])('%j is not sent', async (subject) => {
    const client = { publish: vi.fn() };
    const publish = jetStream(client, ({ message }) => message);
    const messages = ['orders.größe', subject].map((message, i) => ({ id: String(i), message }));
    await expect(publish(messages, new AbortController())).rejects.toThrow(/subject/);
    expect(client.publish.mock.calls.map(([name]) => name)).toEqual(['orders.größe']);
    expect(() => jetStream(client, subject)).toThrow(/subject/);
  });
});
