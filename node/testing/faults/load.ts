/** Too little capacity, or too many calls. Nothing is lost or broken, so the cluster must recover from these within seconds. */
import { DtpError } from '../../../client/wire/errors.ts';
import type { Client } from '../client.ts';
import { limitResources, type ResourceLimits } from '../world/limits.ts';
import { list, ms, some, type Fault } from './fault.ts';

/** More keys would make every list of the run expensive. */
const burstKeys = 24;
const burstWaves = 5;

function limited(name: string, limit: keyof ResourceLimits, amounts: readonly number[]): Fault {
  return {
    name,
    everyMs: [1_500, 5_000],
    draw: (random, { nodes }) => ({
      on: random.chance(0.25) ? nodes : some(random, nodes),
      amount: random.pick(amounts),
    }),
    begin(site, { on, amount, lastsMs }) {
      site.undoAfter(lastsMs, limitResources(site.cluster.world, on, site.cluster.ids, { [limit]: amount }));
      return true;
    },
    words: ({ on, amount, lastsMs }) => `${limit} of ${list(on)} is limited to ${amount}, for ${ms(lastsMs)}`,
  };
}

const stutter: Fault = {
  name: 'stutter',
  everyMs: [1_500, 5_000],
  draw: (random, { nodes }) => ({ on: [random.pick(nodes)], amount: random.pick([30, 120, 600]) }),
  begin(site, { on: [host], amount, lastsMs }) {
    site.undoAfter(lastsMs, site.cluster.world.host(host as string).stutter(amount, (amount * 7) / 6));
    return true;
  },
  words: ({ on, amount, lastsMs }) =>
    `${list(on)} pauses for ${ms(amount)} of every ${ms((amount * 7) / 6)}, for ${ms(lastsMs)}`,
};

/** Starts the calls without waiting for any. The protocol monitor checks their messages, and nothing checks their values. */
async function flood({ db, random, terms, sleep, over }: Client, count: number, lastsMs: number): Promise<void> {
  const value = 'x'.repeat(random.pick([10, 300, 1_500]));
  const call = async (): Promise<void> => {
    const { options, done } = terms();
    const key = `burst ${random.below(burstKeys)}`;
    try {
      await db.transaction((tx) => (random.chance(0.2) ? tx.get(key) : tx.set(key, value)), options);
    } catch (error) {
      if (!(error instanceof DtpError) && options.signal?.aborted !== true) throw error;
    }
    done();
  };
  const calls: Promise<void>[] = [];
  for (let wave = 0; wave < burstWaves && !over(); wave++) {
    calls.push(...Array.from({ length: count / burstWaves }, call));
    await sleep(Math.min(100, lastsMs / burstWaves));
  }
  await Promise.all(calls);
}

export const burst: Fault = {
  name: 'burst',
  everyMs: [2_000, 6_000],
  draw: (random) => ({ amount: random.pick([40, 100, 200]) }),
  begin({ cluster }, { atMs, amount, lastsMs }) {
    const name = `burst${atMs}`;
    if (cluster.world.hasHost(name)) return false;
    cluster.addClient(name, { random: cluster.world.random.fork(name), hasty: true }, (client) =>
      flood(client, amount, lastsMs),
    );
    return true;
  },
  words: ({ amount }) => `a new client starts ${amount} calls without waiting`,
};

export const load: readonly Fault[] = [
  limited('limited-links', 'linkBytesPerSecond', [3_000, 15_000, 100_000]),
  limited('limited-disk', 'diskBytesPerSecond', [20_000, 100_000, 500_000]),
  limited('limited-processor', 'processorSpeed', [0.003, 0.01, 0.05]),
  stutter,
  burst,
];
