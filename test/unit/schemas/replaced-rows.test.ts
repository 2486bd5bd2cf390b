/** A program does not notice the reads that look for erased fields in a space without a version. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Peer } from '../../../client/connection/peer.ts';
import { space } from '../../../client/index.ts';
import { run, warningsOf } from './programs.ts';

const tickets = () => space('ticket', z.object({ a: z.string().optional() }));
const fill = (db, keyOf, value = {}) => db.setMany(Array.from({ length: 300 }, (_, i) => [keyOf(i), value]));

it('close ends the calls of the program at once, and every close waits for the check', () =>
  run(async ({ db: other, cluster }) => {
    const db = await cluster.connect();
    const warnings = warningsOf(db);
    await db.set(['ticket', 299], { rare: 1 });
    await fill(db, tickets());
    const earlier = db.transaction(async (tx) => tx.set('earlier', await Promise.resolve(1)));
    void db.close();
    const codes = [earlier, db.set('later', 1), db.get('later')].map((call) => call.catch(({ code }) => code));
    await db.close();
    expect(warnings).toEqual([expect.stringContaining('rare')]);
    expect(await Promise.all(codes)).toEqual(['closed', 'closed', 'closed']);
    expect([await other.has('earlier'), await other.has('later')]).toEqual([false, false]);
  }));

it('the reads are not traced', () =>
  run(async ({ db, sleep }) => {
    const operations = [];
    const note = ({ operation }) => operations.push(operation);
    await fill(db, (i) => ['ticket', i]);
    subscribe('tracing:dtp-cluster:call:start', note);
    onTestFinished(() => void unsubscribe('tracing:dtp-cluster:call:start', note));
    await fill(db, tickets());
    await sleep(500);
    expect(operations).toEqual(['transaction']);
  }));

it('a user who may read only a part gets no warning', () =>
  run(
    async ({ cluster, sleep }) => {
      const db = await cluster.connect({ user: 'ann' });
      const [warnings, ticket] = [warningsOf(db), tickets()];
      await fill(db, (i) => ticket(i < 250 ? 'own' : 'other', i));
      await sleep(500);
      expect(warnings).toEqual([]);
    },
    { roles: { clerk: { read: [['ticket', 'own']], write: [['ticket']] } }, users: { ann: ['clerk'] } },
  ));

it('fast writes of values without fields cause no reads', () =>
  run(async ({ db, sleep }) => {
    const page = space('page', z.string());
    await fill(db, page, 'a');
    await sleep(500);
    const ask = vi.spyOn(Peer.prototype, 'ask');
    onTestFinished(() => ask.mockRestore());
    await fill(db, page, 'b');
    await sleep(500);
    expect(ask.mock.calls.filter(([, { kind }]) => kind === 'question')).toHaveLength(0);
  }));
