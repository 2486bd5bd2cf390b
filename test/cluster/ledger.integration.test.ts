/** `dtp ledger` on real nodes, with a writer of an earlier release. */
import { expect, it } from 'vitest';
import { connect } from '../../client/index.ts';
import { load, released, secondRelease, seventhRelease, sixthRelease } from '../compat/released.ts';
import { testedReleases } from '../compat/tested-releases.ts';
import { provenEntry, readLedger } from '../unit/ledger/second-verifier.ts';
import { untilWhole, useClusters } from './harness.ts';

const makeCluster = useClusters();
const alice = ['account', 'alice'];
const linesOf = ({ stdout }) => stdout.trim().split('\n');

it.each(testedReleases(secondRelease, sixthRelease, seventhRelease))(
  'keeps, proves, redacts and restores what a client of %s writes, although a node is killed',
  async (commit) => {
    const cluster = await makeCluster({ config: { partitions: 16 } });
    await cluster.start();
    const ledger = (...words) => cluster.dtp('ledger', ...words);
    await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    await untilWhole(db);
    expect(await ledger('add', 'account')).toMatchObject({ code: 0, stdout: expect.stringContaining('under account') });

    const { connect: connectOld } = await load(await released(commit), 'client/index.js');
    await using old = await connectOld({ nodes: cluster.urls, timeoutMs: 60_000 });
    const addMany = () => Promise.all(Array.from({ length: 40 }, () => old.transaction((tx) => tx.add(alice, 1))));
    await addMany();
    await cluster.node('n1').kill();
    await addMany();
    const [root] = linesOf(await ledger('root'));
    await cluster.node('n1').start();

    const history = linesOf(await ledger('history', JSON.stringify(alice), '--json')).map((line) => JSON.parse(line));
    expect(history.map(({ value }) => value)).toEqual(Array.from({ length: 80 }, (_, i) => i + 1));
    const entry = [JSON.stringify(alice), String(history[4].version)];
    const [proof] = linesOf(await ledger('prove', ...entry, '--root', root));
    expect(provenEntry(proof, root)).toMatchObject({ version: history[4].version });
    expect(await ledger('check', proof, root)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^Proven: .* 5\n$/),
    });

    expect(await ledger('redact', ...entry, '--reason', 'request 7')).toMatchObject({ code: 0 });
    expect(readLedger(linesOf(await ledger('blocks'))).rootOf(81)).toBe(root);
    const forged = `81-${'0'.repeat(64)}`;
    expect(await ledger('check', proof, forged)).toMatchObject({ code: 6 });
    expect(await ledger('verify', '--since', forged)).toMatchObject({
      code: 6,
      stdout: expect.stringContaining('NOT intact'),
    });

    await old.set(alice, 'before the backup');
    expect(await cluster.dtp('backup', 'all')).toMatchObject({ code: 0 });
    await old.delete(alice);
    await db.ledger.seal();
    expect(await cluster.dtp('restore-keys', 'all', '--prefix', '[]', '--overwrite', '--delete-new')).toMatchObject({
      code: 0,
    });
    expect(await db.ledger.verify({ since: root })).toMatchObject({ intact: true, entries: 85 });
    await cluster.stop();

    const restored = await makeCluster({ nodes: 1, config: { partitions: 4 } });
    await restored.start();
    expect(await restored.dtp('restore-cluster', `${cluster.directory}/all`)).toMatchObject({ code: 0 });
    expect(await restored.dtp('set', JSON.stringify(alice), '1')).toMatchObject({ code: 0 });
    const { code, stdout } = await restored.dtp('ledger', 'verify', '--since', root);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/request 7\nThe ledger is intact: 84 entries, and 1 present value/),
    ]);
  },
);
