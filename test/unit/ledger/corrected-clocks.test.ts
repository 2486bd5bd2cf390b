import { expect, it } from 'vitest';
import { copiesOf } from '../../../client/cli/ledger/copies.ts';
import { simulate } from '../../../node/testing/index.ts';

const yearMs = 365 * 24 * 3_600_000;

it('a redaction names the recovery points that have the value, also while versions are ahead of the clock', () =>
  simulate({ nodes: 1 }, async ({ db, cluster, sleep }) => {
    const writeAndCopy = async (name) => {
      await sleep(2_000);
      const { version } = await db.set('secret', name);
      await sleep(200);
      await db.checkpoint('n1', name);
      return version;
    };
    await writeAndCopy('first');
    expect((await copiesOf(db, await writeAndCopy('second'))).recoveryPoints).toEqual(['second on n1']);

    cluster.shiftClock('n1', yearMs);
    await sleep(200);
    await db.set('during', 1);
    cluster.shiftClock('n1', -yearMs);
    const { since, recoveryPoints } = await copiesOf(db, await writeAndCopy('third'));
    expect(recoveryPoints).toContain('third on n1');
    expect(since).toBeNull();
  }));
