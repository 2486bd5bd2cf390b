/** The runs, round trips and messages of the order-entry application, with four handles on three nodes. */
import { expect, it } from 'vitest';
import { OrderEntry } from '../../../bench/order-entry/application.ts';
import { Inputs, perform, upTo } from '../../../bench/order-entry/inputs.ts';
import { space } from '../../../client/index.ts';
import { decodeFrame } from '../../../client/wire/messages/codec.ts';
import { CountedCluster } from './cluster.ts';

const steady = (baseMs) => ({ baseMs, jitterMs: 0, tailChance: 0, tailMs: 0 });
/** A round trip takes one millisecond. */
const machines = { network: { latency: steady(0.5) }, disk: { flush: steady(0.01) } };
const sizes = { warehouses: 3, items: 500, districts: 4, customers: 30, names: 10, orders: 5 };
const calls = 300;

async function underContention(seed) {
  const { world, clients } = await CountedCluster.start(3, 4, { ...machines, seed: `orders ${seed}` }, 2 ** 24);
  const random = world.random.fork('inputs');
  const inputs = new Inputs(
    sizes,
    () => random.below(2 ** 30) / 2 ** 30,
    () => world.nowMs,
  );
  const handles = clients.map((db) => new OrderEntry({ space }, db, 'plain', inputs));
  const together = () =>
    world.settle(
      Promise.all(
        upTo(20).map(async (caller) => {
          for (let i = 0; i < calls / 20; i++) await perform(handles[caller % 4], inputs.draw(), () => {});
        }),
      ),
    );
  // Until its first comparison with the other replicas, a node asks a majority for every read.
  await world.runFor(30_000);
  await world.settle(handles[0].load());
  await together();

  const frames = [];
  world.network.onSent = (_from, _to, frame) => void frames.push(decodeFrame(frame).length);
  await together();
  expect(frames.reduce((sum, messages) => sum + messages) / calls).toBeLessThanOrEqual(18);
  return { world, inputs, handles, framesPerCall: frames.length / calls };
}

it('order entry needs few messages under contention, and hardly reruns without it', { timeout: 240_000 }, async () => {
  const { world, inputs, handles, framesPerCall } = await underContention(1);

  let runs = 0;
  const orderMs = [];
  for (const i of upTo(calls)) {
    const call = inputs.draw();
    const beganMs = world.nowMs;
    await world.settle(perform(handles[i % 4], call, () => runs++));
    if (call.kind === 'newOrder') orderMs.push(world.nowMs - beganMs);
    await world.runFor(1.2);
  }
  expect(runs / calls).toBeLessThanOrEqual(1.05);
  expect(orderMs.reduce((sum, ms) => sum + ms) / orderMs.length).toBeLessThanOrEqual(3.1);
  expect((await world.settle(handles[0].audit())).broken).toEqual([]);

  // One seed gives 9 to 10.7 frames per call, depending on the order of conflicts.
  const counts = [framesPerCall];
  for (const seed of [2, 3, 4, 5, 6, 7, 8, 9, 10]) counts.push((await underContention(seed)).framesPerCall);
  expect(counts.reduce((sum, count) => sum + count) / counts.length).toBeLessThanOrEqual(10);
});
