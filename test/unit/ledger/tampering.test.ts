/** A forger edits the tables of stopped nodes, and corrects every checksum and digest of the store. */
import { describe, expect, it } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { decodeBlock, encodeBlock, firstPosition, positionAfter } from '../../../client/formats/ledger/block.ts';
import { redacted } from '../../../client/formats/ledger/entry.ts';
import { familyStart, framed, headKey, isLedgerKey, unframed } from '../../../client/formats/ledger/rows.ts';
import { decodeHead, encodeHead } from '../../../client/formats/ledger/state.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { checksumOf } from '../../../node/store/hash.ts';
import { dataBounds, decodeRow, digestBounds, encodeRow, keyOfDataKey } from '../../../node/store/rows.ts';
import { Stage } from '../../sim/access/stage.ts';

const alice = ['account', 'alice'];
const everywhere = ['n1', 'n2', 'n3'];

/** `forge` gets a map of the node's keys and values, which it changes. Null deletes a key. */
async function verifiedAfter(nodes, forge, prepare) {
  const stage = await Stage.open();
  const { db, settle, cluster, world } = stage;
  await settle(db.ledger.add('account'));
  for (const value of ['owes 100', 'owes 200', 'owes 300'])
    await settle(db.set(alice, value).then(() => db.ledger.seal()));
  await prepare?.(stage);
  const root = await settle(db.ledger.root());
  for (const id of cluster.ids) cluster.stopNode(id, 1e9);
  await world.until(() => cluster.ids.every((id) => !cluster.isRunning(id)));
  for (const id of nodes) edit(world.host(id).disk, forge);
  for (const id of cluster.ids) cluster.start(id);
  await world.runFor(2_000);
  const kindsIn = async (options) => [
    ...new Set((await settle(db.ledger.verify(options))).problems.map(({ kind }) => kind)),
  ];
  return { alone: await kindsIn({}), since: await kindsIn({ since: root }) };
}

function edit(disk, forge) {
  const rows = [...disk.table.range(...dataBounds)].map(({ key: at, value }) => {
    const key = keyOfDataKey(at);
    return { at, key, ...decodeRow(key, value) };
  });
  const values = new Map(
    rows
      .filter(({ value }) => value !== null)
      .map(({ key, value }) => [key, Buffer.from(value)])
      .sort(([a], [b]) => (a < b ? -1 : 1)),
  );
  forge(values);
  const forged = rows.map(({ at, key, version }) => {
    const value = values.get(key) ?? null;
    return [at, encodeRow(version, checksumOf(key, version, value), value)];
  });
  // A node rebuilds an unreadable digest from its rows.
  const digests = [...disk.table.range(...digestBounds)].map(({ key }) => [key, Buffer.alloc(8)]);
  disk.table = disk.table.with([...forged, ...digests]);
  disk.hasRotted = true;
}

const keysIn = (values, start) => [...values.keys()].filter((key) => key.startsWith(start));
const cheaper = (entry) =>
  Buffer.from(entry.value).includes('owes 100') ? { ...entry, value: encodeValue('owes 001') } : entry;

/** Changes entries, and leaves the stored hashes as they are. */
const changing = (change) => (values) => {
  for (const key of keysIn(values, familyStart.block)) {
    const { start, entries } = decodeBlock(unframed(values.get(key)));
    values.set(key, framed(encodeBlock({ start, entries: entries.map(change) })));
  }
};

function rewriting(values) {
  let start = firstPosition;
  for (const key of keysIn(values, familyStart.block)) {
    const block = { start, entries: decodeBlock(unframed(values.get(key))).entries.map(cheaper) };
    values.set(key, framed(encodeBlock(block)));
    start = positionAfter(block);
  }
  values.set(headKey, encodeHead({ ...decodeHead(values.get(headKey)), end: start }));
}

const settingPresent = (value) => (values) => values.set(encodeKey(alice), value && encodeValue(value));

describe('a verification', () => {
  it('finds nothing if the rows are written back unchanged', async () => {
    expect(await verifiedAfter(everywhere, () => {})).toEqual({ alone: [], since: [] });
  });

  it.each(everywhere)('finds a past that was rewritten on the disk of %s', async (node) => {
    expect((await verifiedAfter([node], rewriting)).alone).toContain('replica');
  });

  it('finds a present value that was changed on one disk', async () => {
    expect((await verifiedAfter(['n3'], settingPresent('owes 0'))).alone).toContain('replica');
  });

  it('finds a past that was rewritten on all disks with all hashes, but only by an earlier root', async () => {
    expect(await verifiedAfter(everywhere, rewriting)).toEqual({ alone: [], since: ['root'] });
  });

  it.each([
    ['a present value was changed', settingPresent('owes 0'), ['value']],
    ['a present value was deleted', settingPresent(null), ['value']],
    ['an entry was changed', changing(cheaper), ['blocks']],
    [
      'a value was removed without a record',
      changing((entry) => (cheaper(entry) === entry ? entry : redacted(entry))),
      ['blocks'],
    ],
    [
      'the index hides a version',
      (values) => values.set(keysIn(values, familyStart.index).at(-2), framed()),
      ['blocks'],
    ],
    [
      'a block is unreadable',
      (values) => values.set(keysIn(values, familyStart.block)[0], framed(Buffer.of(1))),
      ['blocks'],
    ],
  ])('finds that on all disks %s', async (_what, forge, kinds) => {
    expect((await verifiedAfter(everywhere, forge)).alone).toEqual(kinds);
  });

  it('finds that a value was deleted before its expiry, also while versions are ahead of the clocks', async () => {
    const hourMs = 3_600_000;
    const afterWrongClocks = async ({ db, settle, world }) => {
      for (const byMs of [5 * hourMs, -5 * hourMs]) {
        for (const id of everywhere) world.host(id).clock.jump(byMs);
        await world.runFor(2_000);
        await settle(db.set(alice, 'owes 400', { expireInMs: hourMs }));
      }
    };
    expect((await verifiedAfter(everywhere, settingPresent(null), afterWrongClocks)).alone).toEqual(['value']);
  });

  it('finds that the ledger was removed', async () => {
    const removing = (values) =>
      [...values.keys()]
        .filter((key) => isLedgerKey(key) && !key.includes('prefixes'))
        .forEach((key) => values.delete(key));
    expect((await verifiedAfter(everywhere, removing)).since).toContain('root');
  });
});
