/** The order-entry application, with audits on snapshots, beside real nodes of a release. */
import { expect, it } from 'vitest';
import { OrderEntry } from '../../bench/order-entry/application.ts';
import { Inputs, perform, upTo } from '../../bench/order-entry/inputs.ts';
import { space } from '../../client/index.ts';
import { untilWhole, useClusters, type TestNode } from '../cluster/harness.ts';
import { fifthRelease, fourthRelease, released, seventhRelease, sixthRelease, spawnerOf } from './released.ts';
import { open } from './stage.ts';
import { testedReleases } from './tested-releases.ts';

const makeCluster = useClusters();

it.each(testedReleases(fourthRelease, fifthRelease, sixthRelease, seventhRelease))(
  'audits on snapshots are exact while orders commit, with one new node and then only those of %s',
  async (commit) => {
    const cluster = await makeCluster();
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode];
    n2.spawn = n3.spawn = await spawnerOf<TestNode['spawn']>(await released(commit));
    await cluster.start();
    const db = await open(cluster.urls);
    await untilWhole(db);
    const inputs = new Inputs({ warehouses: 1, items: 20, districts: 2, customers: 6, names: 3, orders: 2 });
    const on = (reader) => new OrderEntry({ space }, reader, 'plain', inputs);
    const application = on(db);
    await application.load();
    const audit = () => db.transaction((tx) => on(tx).audit(), { snapshot: true });
    let orders = 0;
    const work = async (): Promise<void> => {
      for (let i = 0; i < 8; i++) {
        const call = inputs.draw();
        await perform(application, call, () => {});
        if (call.kind === 'newOrder') orders++;
        expect((await audit()).broken).toEqual([]);
      }
    };
    await Promise.all(upTo(3).map(work));
    await n1.kill();
    await Promise.all(upTo(3).map(work));
    expect(await audit()).toMatchObject({ orders, broken: [] });
  },
);
