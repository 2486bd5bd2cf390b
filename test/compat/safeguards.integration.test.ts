/** What `open` concludes about `encryption` and `audit` from nodes of 0.7.0. */
import { expect, it } from 'vitest';
import * as dtp from '../../client/index.ts';
import type { routerOf } from '../../client/router-of.ts';
import type * as testing from '../../node/testing/index.ts';
import { urlOf } from '../../node/testing/plan/shape.ts';
import { load, released, seventhRelease } from './released.ts';

it('open goes by the status of a node of 0.7.0, and rejects what that does not confirm', async () => {
  const release = await released(seventhRelease);
  const { simulate } = await load<typeof testing>(release, 'node/testing/index.js');
  const old = await load<{ routerOf: typeof routerOf }>(release, 'client/router-of.js');
  await simulate({ roles: { shop: { read: [[]] } }, users: { pat: ['shop'] } }, async ({ cluster }) => {
    const open = async (options: dtp.OpenOptions, user?: string): Promise<void> => {
      const { environment } = old.routerOf(await cluster.connect({ user }));
      await (await dtp.open(cluster.nodes.map(urlOf), { environment, ...options })).close();
    };
    await expect(open({ audit: true })).rejects.toThrow('no audit log on n1, n2, n3');
    await expect(open({ encryption: { key: { value: 'ab'.repeat(32) } } })).rejects.toThrow('plain text on n1, n2, n3');
    await expect(open({ audit: true }, 'pat')).rejects.toThrow('upgrade them first');
  });
});
