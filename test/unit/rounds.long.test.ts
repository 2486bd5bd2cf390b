/** Message rounds on seven simulated nodes: what they save, and that they change no other behaviour. */
import { describe, expect, it } from 'vitest';
import type { Database } from '../../client/index.ts';
import { commitProtocols } from '../../client/wire/messages/protocols.ts';
import { effort } from '../effort.ts';
import { tryIndependence } from '../sim/planted/independence.ts';
import { simulate, type Simulation } from '../../node/testing/index.ts';

interface NodeCounters {
  frames: { received: number; messagesSpared: number };
  messages: Record<string, number>;
  transactions: { fastAborts: number; commits: { requests: number } };
}

const seven = { nodes: 7, gathering: true };
const sum = (numbers: number[]): number => numbers.reduce((all, each) => all + each, 0);
const times = <T>(count: number, each: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, i) => each(i)));

function transfer(db: Database, from: number, to: number, options = {}): Promise<void> {
  return db.transaction(async (tx) => {
    const [one = 0, other = 0] = await tx.getMany<number | undefined>([[from], [to]]);
    tx.set([from], one - 1);
    tx.set([to], other + 1);
  }, options);
}

/** The cost per call, after the cluster has adapted to the load. */
async function costOf(
  { db, cluster, sleep }: Simulation,
  callers: number,
  call: (caller: number, nth: number) => Promise<unknown>,
  settleMs = 240,
) {
  const look = async () => ({ nodes: (await db.status()) as unknown as NodeCounters[], calls });
  let calls = 0;
  let isOver = false;
  // Calls cost real test time, and few are needed for the warm-up, so slow the disks down.
  const disks = cluster.nodes.map((id) => cluster.slowDisk(id, 100));
  const work = times(callers, async (caller) => {
    while (!isOver) await call(caller, calls++);
  });
  await sleep(1_200);
  for (const disk of disks) disk.heal();
  cluster.slow(cluster.nodes, callers / 64);
  const before = await sleep(settleMs).then(look);
  const after = await sleep(120).then(look);
  isOver = true;
  await work;
  const shares = (of: (node: NodeCounters) => number) =>
    after.nodes.map((node, i) => (of(node) - of(before.nodes[i] as NodeCounters)) / (after.calls - before.calls));
  return {
    frames: sum(shares(({ frames }) => frames.received)),
    messages: sum(shares(({ messages, frames }) => sum(Object.values(messages)) - frames.messagesSpared)),
    refused: sum(shares(({ transactions }) => transactions.fastAborts)),
    coordinated: shares(({ transactions }) => transactions.commits.requests),
  };
}

describe('on seven nodes', () => {
  it('64 callers share frames at one coordinator', async () => {
    const { result } = await simulate(seven, (run) => costOf(run, 64, (_caller, nth) => run.db.set([nth], 1)));
    expect(result.frames).toBeLessThan(0.5);
    expect(result.coordinated.slice(1)).toEqual([0, 0, 0, 0, 0, 0]);
  });

  it('many more callers are spread over all coordinators', async () => {
    // The shares are uneven while the client measures the changed links, which can start one window with a single coordinator.
    const { result } = await simulate(seven, (run) =>
      costOf(run, 400, (_caller, nth) => run.db.set([nth % 5_000], 1), 2_200),
    );
    expect(Math.min(...result.coordinated)).toBeGreaterThan(0.1);
  });

  it('groups that have always been slow do not set the pace for the others', async () => {
    await simulate(seven, async ({ db, cluster, now }) => {
      const far = ['n4', 'n5'];
      const keys = Array.from({ length: 100 }, (_, i) => [i]);
      const having = (count: number) =>
        keys.filter((key) => cluster.replicasOf(key).filter((id) => far.includes(id)).length === count);
      cluster.slow(cluster.nodes, 2);
      cluster.slow(far, 15);
      const untilMs = now() + 2_000;
      const [near = 0, ...others] = await Promise.all(
        [...having(0).slice(0, 16), ...having(2).slice(0, 4)].map(async (key) => {
          let calls = 0;
          for (; now() < untilMs; await db.set(key, 1)) if (now() > untilMs - 500) calls++;
          return calls;
        }),
      );
      expect(near).toBeGreaterThan(2.5 * Math.min(...others));
    });
  });

  it('a coordinator that has written a key which it does not store accepts that others have deleted it', async () => {
    await simulate({ nodes: 7 }, async ({ db }) => {
      for (let from = 0; from < 20; from++) {
        await transfer(db, from, 100 + from);
        for (const key of [from, 100 + from]) await db.delete([key]);
        await db.getMany([[from], [100 + from]]);
        await transfer(db, from, 100 + from, { maxAttempts: 2 });
        expect(await db.get([from])).toBe(-1);
      }
    });
  });

  it('transfers share messages, and conflicting ones are rejected without a vote', async () => {
    const { result } = await simulate(seven, (run) =>
      costOf(run, 64, (caller) => transfer(run.db, caller, 64 + run.random.below(200))),
    );
    expect(result.messages).toBeLessThan(2);
    expect(result.coordinated.slice(1)).toEqual([0, 0, 0, 0, 0, 0]);
    expect(result.refused).toBeLessThan(0.02);
  });
});

describe.each(commitProtocols.slice(0, effort('protocols in rounds')))('the parts of a round under %s', (protocol) => {
  it('do not delay or abort other parts', async () => expect(await tryIndependence(1, protocol)).toEqual([]));

  it('are each applied once, at whichever step a node crashes', async () => {
    await simulate({ nodes: 7 }, async ({ db, cluster }) => {
      const moments = ['send prepare', 'receive prepare', 'send vote', 'receive vote', 'send decide', 'receive decide'];
      for (const [i, moment] of moments.entries()) {
        const node = `n${i + 1}`;
        const death = cluster.crashAt(node, moment, { when: moment.startsWith('send') ? 'after' : 'before' });
        const work = times(70, (from) => transfer(db, from, 70 + from, { protocol, timeoutMs: 60_000 }));
        await Promise.all([work, death.then(() => cluster.restart(node))]);
      }
      expect(await times(140, (key) => db.get([key]))).toEqual([
        ...Array<number>(70).fill(-6),
        ...Array<number>(70).fill(6),
      ]);
    });
  });
});
