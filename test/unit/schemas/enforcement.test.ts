import { describe, expect, it } from 'vitest';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { spaceIdOf, spaceRowKey } from '../../../client/formats/space-record.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import { changeRecord, readRecord } from '../../../client/data/spaces/records.ts';
import { withSchemaVersion } from '../../../client/wire/values/schema-version.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import * as races from '../../sim/planted/schema-races.ts';
import { inCluster } from '../backup/scene.ts';

const outdated = (reason) => ({ code: 'space-outdated', details: { space: 'ticket', reason } });
const putInForce = (db, name, version) => changeRecord(routerOf(db), name, (record) => ({ ...record, version }));
const store = (raw, key, value, version, oldestReader = 1) =>
  raw.commit([
    { key: encodeKey(key), value: withSchemaVersion(encodeValue(value), { version, oldestReader }), seen: 0 },
  ]);

describe('a version in force', () => {
  it('refuses every write without its definition, and no other', () =>
    inCluster(async ({ db, sleep }) => {
      await db.set(['ticket', 1], 1);
      await db.set(['ticket', 2], 2, { expireInMs: 500 });
      await putInForce(db, 'ticket', 1);
      const writes = [
        () => db.set(['ticket', 1], 2),
        () => db.set([['ticket', 'acme'], 1], 2),
        () => db.delete(['ticket', 1]),
        () => db.add(['ticket', 1], 1),
        () => db.expire(['ticket', 1], { expireInMs: 10 }),
        () => db.set([featureFamily('index', 'ticket'), 'owner'], true),
        () => db.transaction((tx) => void (tx.set('other', 1), tx.set(['ticket', 3], 1))),
      ];
      for (const write of writes) await expect(write()).rejects.toMatchObject(outdated('claim'));
      for (const key of ['tickets', 'ticket\0', ['other', 'ticket'], [['tick'], 1]]) await db.set(key, 1);
      await sleep(1_000);
      expect(await db.getMany([['ticket', 1], ['ticket', 2], 'other'])).toEqual([1, undefined, undefined]);
    }));

  it('never falls, and only nodes write its record', () =>
    inCluster(async ({ db, raw }) => {
      await putInForce(db, 'tick\0ét', 2);
      await expect(putInForce(db, 'tick\0ét', 1)).rejects.toMatchObject({ code: 'change-refused' });
      await expect(db.set(['tick\0ét', 1], 1)).rejects.toMatchObject({ details: { space: 'tick\0ét' } });
      const row = { key: spaceRowKey(spaceIdOf('tick\0ét')), value: null, seen: 0 };
      await expect(raw.commit([row])).rejects.toMatchObject({ code: 'not-allowed' });
    }));
});

describe('a row with a schema version', () => {
  it('is read bare by a plain key, which may delete it but not replace it', () =>
    inCluster(async ({ db, raw }) => {
      await store(raw, ['ticket', 1], 'new', 2);
      expect(await readRecord(routerOf(db), 'ticket')).toMatchObject({ version: 0, newestRow: 2 });
      await expect(db.set(['ticket', 1], 'old')).rejects.toMatchObject(outdated('newer-row'));
      await expect(db.set(['ticket', 1], 'old', { keepExpiry: true })).rejects.toMatchObject(outdated('newer-row'));
      await db.expire(['ticket', 1], { expireInMs: 60_000 });
      await expect(
        db.transaction(async (tx) => tx.set(['ticket', 1], await tx.get(['ticket', 1]))),
      ).rejects.toMatchObject(outdated('newer-row'));
      expect(await db.get(['ticket', 1])).toBe('new');
      await Promise.all([db.delete(['ticket', 1]), db.set(['ticket', 1], 'a'), db.set(['ticket', 1], 'b')]);
      expect(await db.get(['ticket', 1])).toBe('b');
    }));

  it('keeps its version in an atomic operation, unless a function lies between the two', () =>
    inCluster(async ({ db, raw }) => {
      await store(raw, ['ticket', 1], 10, 2);
      await store(raw, ['ticket', 2], 10, 2, 2);
      await db.add(['ticket', 1], 1);
      await expect(db.add(['ticket', 2], 1)).rejects.toMatchObject(outdated('newer-row'));
      await expect(db.set(['ticket', 1], 'text')).rejects.toMatchObject(outdated('newer-row'));
      await expect(db.set(['ticket', 2], 0)).rejects.toMatchObject(outdated('newer-row'));
      expect(await db.getMany([1, 2].map((id) => ['ticket', id]))).toEqual([11, 10]);
    }));
});

it.each(Object.entries(races))('holds in the race %s', async (_name, race) => {
  expect(await race()).toEqual([]);
});

it.each(['a bulk load', 'transactions'])('is in force when a restore by %s opens the cluster', async (way) => {
  const names = Array.from({ length: 45 }, (_, i) => `space${i}`);
  const backup = await inCluster(async ({ db, raw }) => {
    await store(raw, ['ticket', 1], 'new', 2);
    for (const name of names) await db.set([name, 1], 1);
    await Promise.all(names.map((name) => putInForce(db, name, 1)));
    return takeBackup(raw, new MemoryDisk().folder('b'));
  });
  await inCluster(
    async ({ db, raw, cluster }) => {
      await db.get('any');
      if (way === 'transactions') cluster.crash('n3');
      const notes = [];
      await restoreCluster(raw, backup, { onNote: (note) => notes.push(note) });
      expect(notes).toHaveLength(way === 'transactions' ? 1 : 0);
      await expect(db.set(['ticket', 1], 'old')).rejects.toMatchObject(outdated('newer-row'));
      for (const name of names) await expect(db.set([name, 1], 2)).rejects.toMatchObject({ code: 'space-outdated' });
      expect(await restoreCluster(raw, backup)).toMatchObject({ written: 0 });
    },
    { nodes: 3, seed: 2 },
  );
});
