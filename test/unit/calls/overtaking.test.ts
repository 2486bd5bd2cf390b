/** A node aborts the first of two sets that were sent together, and commits the second. */
import { expect, it } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { AbortReason, Tag } from '../../../client/wire/messages/messages.ts';
import { presentRelease } from '../../../client/wire/release.ts';
import { FakeCluster } from '../client/fake-cluster.ts';

async function versionsAfter(names): Promise<number[]> {
  const cluster = new FakeCluster();
  let commits = 0;
  for (const node of cluster.nodes) {
    const { greet } = node;
    node.greet = (...args) => greet(...args).with(-1, presentRelease.level);
    node.script = ([tag, request], session) => {
      if (tag !== Tag.commit) return false;
      if (++commits === 1) session.send([Tag.aborted, request, AbortReason.conflict, encodeKey('k'), null, 0, null]);
      else session.send(addNames([Tag.committed, request, commits, true], names));
      return true;
    };
  }
  const db = await cluster.connect();
  const written = await cluster.world.settle(Promise.all([db.set('k', 1), db.set('k', 2)]));
  return written.map(({ version }) => version);
}

it('the first is not repeated', async () => {
  expect(await versionsAfter({})).toEqual([2, 2]);
});

it('the first is repeated if the ledger must record it', async () => {
  expect(await versionsAfter({ recorded: true })).toEqual([3, 2]);
});
