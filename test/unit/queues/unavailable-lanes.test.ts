/** Some lanes of a queue cannot be read. The jobs of the others must run. */
import { expect, it, vi } from 'vitest';
import { queue } from '../../../client/index.ts';
import { emptyHead, nextSerial, QueueKeys } from '../../../client/jobs/queue/rows/rows.ts';
import { routerOf } from '../../../client/router-of.ts';
import { DtpError } from '../../../client/wire/errors.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { quiet, scenario, upTo } from './helpers.ts';

const mails = queue('mails');
const keys = new QueueKeys(mails);
const lanes = upTo(8).map((lane) => ({ priority: 0, lane }));

function putIn(db, lane, message) {
  const serial = nextSerial(routerOf(db));
  return db.set(keys.message(lane, serial), { serial, body: encodeValue(message) });
}

/** `victim` is the only replica of the lane `lost`, and has no control row or head. */
const withLanes = (fn) =>
  scenario(
    (simulation) => {
      const { db, cluster } = simulation;
      const nodeOf = (key) => cluster.replicasOf(key)[0];
      const needed = [keys.control('settings'), keys.head(lanes[0])].map(nodeOf);
      const lost = lanes.find((lane) => !needed.includes(nodeOf(keys.lane(lane))));
      const victim = nodeOf(keys.lane(lost));
      const healthy = lanes.find((lane) => nodeOf(keys.lane(lane)) !== victim);
      const put = (lane, message) => putIn(db, lane, message);
      return fn({ ...simulation, lost, healthy, victim, put, seen: [] });
    },
    { nodes: 3, replicationFactor: 1 },
  );

it('a worker starts while a lane has no majority', () =>
  withLanes(async ({ db, cluster, until, lost, healthy, victim, put, seen }) => {
    await put(lost, 'lost');
    await put(healthy, 'first');
    cluster.crash(victim);
    db.work(mails, (job) => void seen.push(job.message), quiet);
    await until(() => seen.length === 1, 6_000);
    await put(healthy, 'second');
    await until(() => seen.length === 2, 1_500);
    cluster.restart(victim);
    await until(() => seen.length === 3, 15_000);
    expect(seen).toEqual(['first', 'second', 'lost']);
  }));

it.each([null, { jobs: 100, perMs: 1_000 }])('a lane loses its majority during a job, with limit %j', (limit) =>
  withLanes(async ({ db, cluster, until, lost, healthy, victim, put, seen }) => {
    await db.queues.limit(mails, limit);
    await put(lost, 'running');
    await put(lost, 'lost');
    const handler = async (job) => {
      if (seen.push(job.message) === 1) cluster.crash(victim);
      await job.done();
    };
    db.work(mails, handler, quiet);
    await until(() => seen.length === 1);
    await put(healthy, 'first');
    await until(() => seen.length === 2, 35_000);
    await put(healthy, 'second');
    await until(() => seen.length === 3, 1_500);
    cluster.restart(victim);
    await until(() => seen.length === 4, 15_000);
    expect(seen).toEqual(['running', 'first', 'second', 'lost']);
  }),
);

it.each(['message', 'head'])('a blocked two-phase commit locks the %s of one lane', (row) =>
  scenario(
    async ({ db, cluster, sleep, until }) => {
      const [locked, healthy] = lanes;
      const seen = [];
      // A new cluster needs its timeline ID before it can answer lists.
      await db.count([]);
      await putIn(db, locked, 'locked');
      await putIn(db, healthy, 'first');
      const key = row === 'head' ? keys.head(locked) : keys.message(locked, '0');
      const [coordinator] = cluster.replicasOf(key);
      const crashed = cluster.crashAt(coordinator, 'send decide');
      const value = row === 'head' ? emptyHead : { serial: '0', body: encodeValue('undecided') };
      (await cluster.connect()).set(key, value, { protocol: '2pc' }).catch(() => {});
      await crashed;
      await sleep(500);
      db.work(mails, (job) => void seen.push(job.message), quiet);
      await until(() => seen.length > 0, 6_000);
      await putIn(db, healthy, 'second');
      await until(() => seen.length > 1, 5_000);
      expect(seen).toEqual(['first', 'second']);
      cluster.restart(coordinator);
      await until(() => seen.includes('locked'), 15_000);
    },
    { nodes: 3 },
  ),
);

it('a lane is used again after an outage, even if a long list of it outlasts the history', () =>
  withLanes(async ({ db, cluster, sleep, until, lost, victim, put, seen }) => {
    const list = db.list.bind(db);
    const tooSlow = vi.fn(() => Promise.reject(new DtpError('history-gone', 'The history is not kept that far back.')));
    vi.spyOn(db, 'list').mockImplementation((selector, options) =>
      options?.limit === 1_000 && options.at === undefined ? { toArray: tooSlow } : list(selector, options),
    );
    await put(lost, 'first');
    await put(lost, 'second');
    const handler = async (job) => {
      if (seen.push(job.message) === 1) cluster.crash(victim);
      await job.done();
    };
    db.work(mails, handler, quiet);
    await until(() => seen.length === 1);
    await sleep(30_000);
    cluster.restart(victim);
    await until(() => tooSlow.mock.calls.length > 0);
    await put(lost, 'later');
    await until(() => seen.includes('later'), 30_000);
    expect(new Set(seen)).toEqual(new Set(['first', 'second', 'later']));
  }));

it('a worker finds its jobs even if its searches outlast the history', () =>
  withLanes(async ({ db, until, lost, put, seen }) => {
    const list = db.list.bind(db);
    const tooSlow = vi.fn(() => Promise.reject(new DtpError('history-gone', 'The history is not kept that far back.')));
    const isSearch = (selector, options) =>
      (options?.keysOnly === true && options.pageSize !== undefined) ||
      (Array.isArray(selector) && selector.length === 1 && selector[0].at(-1) === 'head');
    vi.spyOn(db, 'list').mockImplementation((selector, options) =>
      isSearch(selector, options) && options?.at === undefined
        ? { toArray: tooSlow, [Symbol.asyncIterator]: () => ({ next: tooSlow }) }
        : list(selector, options),
    );
    await put(lost, 'first');
    const onError = vi.fn();
    db.work(mails, (job) => void seen.push(job.message), { ...quiet, onError });
    await until(() => seen.includes('first'));
    expect(tooSlow).toHaveBeenCalled();
    expect(onError).not.toHaveBeenCalled();
  }));
