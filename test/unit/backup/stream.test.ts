import { expect, it } from 'vitest';
import { RawCluster } from '../../../client/backup/cluster.ts';
import type { Folder } from '../../../client/backup/folder.ts';
import { bulkLoad } from '../../../client/backup/load/bulk-load.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { backUp } from '../../../client/backup/run.ts';
import { isTransient } from '../../../client/backup/schedule.ts';
import { extendSeries, namesInSeries } from '../../../client/backup/series.ts';
import { Catalog } from '../../../client/backup/stream/catalog.ts';
import { reportLag } from '../../../client/backup/stream/feed.ts';
import { StreamFiles } from '../../../client/backup/stream/files.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { spansOf } from '../../../client/backup/stream/spans.ts';
import { checkOwner, readStanding } from '../../../client/backup/stream/ownership.ts';
import { changesNothing } from '../../../client/backup/stream/unchanged.ts';
import { diagnose } from '../../../client/diagnosis/diagnose.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import { effort } from '../../effort.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { entriesIn, fill, inCluster } from './scene.ts';
import { jobFor, linesOf, startStream, stateOf } from './stream-scene.ts';

function store() {
  const disk = new MemoryDisk();
  const series = disk.folder('series');
  return {
    disk,
    series,
    segments: () => [...disk.files.keys()].filter((path) => /runs.*changes$/.test(path)).sort(),
    valuesAt: async (at?: number | Date) =>
      (await entriesIn((await pickMoment(series, at)).rows())).map(({ value }) => value),
    kinds: async () => (await spansOf(series, true)).map(({ kind, fault }) => (fault ? 'damage' : kind)),
  };
}
const shortHistory = { history: { windowMs: 2_000 } };

it('restores by time and by version, also while idle, which takes few files', () =>
  inCluster(async ({ db, raw, sleep, date }) => {
    const { series, segments, valuesAt } = store();
    await db.set('a', 0);
    await extendSeries(raw, series, {});
    const { version: beforeStream } = await db.set('a', 1);
    await sleep(500);
    const { stop, messages } = await startStream(raw, series);
    await db.set('a', 2);
    await sleep(25_000);
    const idle = date();
    await expect(valuesAt(idle)).rejects.toThrow('The nearest restorable moment is');
    const confirmed = await pickMoment(series, idle, { target: jobFor(raw, series).target });
    expect(confirmed.manifest.time).toBe(idle.toISOString());
    expect(segments()).toHaveLength(1);
    await sleep(100);
    const { version } = await db.delete('a');
    await stop();
    const moments = [beforeStream, idle, version - 1, version, undefined];
    expect(await Promise.all(moments.map(valuesAt))).toEqual([[0], [2], [2], [], []]);
    await expect(valuesAt(new Date(+idle + 60_000))).rejects.toThrow('The nearest restorable moment is');
    expect(messages).toEqual([]);
  }));

it('orders its chunks by their versions alone, so that a writer resumes in the last one', () =>
  inCluster(async ({ db, raw }) => {
    const { stop, stream } = await startStream(raw, store().series, { chunkSegments: 1 });
    await db.set('a', 0);
    await stream.writer.catchUp();
    await db.set('a', 1);
    await stop();
    const versions = (await stream.writer.files.chunks()).map((name) => parseInt(name));
    expect(versions.length).toBeGreaterThan(1);
    expect(versions).toEqual([...new Set(versions)]);
  }));

it('keeps a transaction that spans pages in one file', () =>
  inCluster(async ({ db, raw }) => {
    const { series } = store();
    const { stop, stream } = await startStream(raw, series, { segmentBytes: 100 });
    await db.set('small', 1);
    await fill(db, 8, () => Buffer.alloc(110_000));
    await stop();
    const { files } = stream.writer;
    const counts = [];
    for await (const [, { rows }] of files.readAll(files.after(0))) counts.push(rows.length);
    expect(counts.filter(Boolean)).toEqual([1, 8]);
  }));

it('stays current during a slow backup, and outlasts an outage that is longer than the history window', () =>
  inCluster(async ({ db, raw, sleep }) => {
    const { disk, series, valuesAt, kinds } = store();
    const problems = async () => diagnose({ nodes: await db.status() }).map(({ id }) => id);
    const { kill, messages, backUpNow } = await startStream(raw, series);
    disk.onChange = (path) => sleep(path.endsWith('.changes') ? 300 : 2_000);
    const backingUp = backUpNow();
    await db.set('a', 1);
    await sleep(1_000);
    expect(await valuesAt()).toEqual([1]);
    await backingUp;
    expect(messages).toEqual([]);

    disk.onChange = () => Promise.reject(new Error('down'));
    const { version } = await db.set('a', 2);
    await db.set('a', 3);
    await sleep(25_000);
    expect(messages).toEqual([
      'Error: down',
      expect.stringMatching(/is 1.\d s behind/),
      expect.stringMatching(/is 6.\d s behind/),
    ]);
    expect(await problems()).toEqual(['backup-behind']);
    disk.onChange = () => {};
    await sleep(1_000);
    expect([await valuesAt(version), await kinds(), await problems()]).toEqual([[2], ['restorable'], []]);

    await kill();
    await sleep(11_000);
    expect(await problems()).toEqual(['backup-behind']);
    await reportLag(raw, null);
    expect(await problems()).toEqual([]);
  }, shortHistory));

it('closes a gap in the history with a backup, and names the moments around it', () =>
  inCluster(async ({ db, raw, sleep }) => {
    const { series, valuesAt, kinds } = store();
    const first = await startStream(raw, series);
    await db.set('a', 1);
    await first.stop();
    const { version } = await db.set('a', 2);
    await db.set('a', 3);
    await sleep(30_000);
    const { stop, messages } = await startStream(raw, series);
    await db.set('a', 4);
    await stop();
    expect(messages).toEqual([expect.stringContaining('has a gap')]);
    expect(await kinds()).toEqual(['restorable', 'gap', 'restorable']);
    const refusal = String(await valuesAt(version).catch(String));
    const nearest = [...refusal.matchAll(/--at (\d+)/g)].map(([, at]) => Number(at));
    expect(await Promise.all([...nearest, undefined].map(valuesAt))).toEqual([[1], [3], [4]]);
  }, shortHistory));

it('takes a backup after a bulk load, whose rows are in no change log', () =>
  inCluster(async ({ db, raw }) => {
    const { series, valuesAt } = store();
    const { stop, messages, stream } = await startStream(raw, series);
    await db.set('b', 1);
    await db.delete('b');
    await stream.writer.catchUp();
    const rows = [[{ key: encodeKey('a'), version: 0, value: Buffer.of(7) }]];
    const content = { id: 'import', time: null, prepare: async () => () => rows };
    expect(await bulkLoad(raw, content, { what: 'importing', total: 1 })).toMatchObject({ keys: 1 });
    await stop();
    expect([await valuesAt(), messages.join()]).toEqual([[7], expect.stringContaining('has a gap')]);
  }));

it('continues without a gap after the cluster was down for longer than a request waits', () =>
  inCluster(async ({ db, raw, cluster, sleep }) => {
    const { series, valuesAt, kinds } = store();
    const errors = [];
    const { stop } = await startStream(raw, series, { onError: (error) => errors.push(error) });
    await db.set('a', 1);
    cluster.crash('n1');
    await sleep(70_000);
    await cluster.restart('n1');
    await stop();
    expect([await valuesAt(), await kinds(), errors.map((error) => isTransient(error))]).toEqual([
      [1],
      ['restorable'],
      [true],
    ]);
  }));

it.each(['missing', 'corrupt', 'reordered', 'foreign'])('refuses the moments after a %s file', (damage) =>
  inCluster(async ({ db, raw }) => {
    const { disk, series, segments, valuesAt, kinds } = store();
    const { stream, kill } = await startStream(raw, series);
    const versions = [];
    for (const value of [1, 2, 3]) {
      versions.push((await db.set('a', value)).version);
      await stream.writer.catchUp();
    }
    await kill();
    const [path, next] = segments().slice(-2);
    const { value: segment } = await stream.writer.files.after(versions[1] - 1).next();
    if (damage === 'missing') disk.files.delete(path);
    if (damage === 'corrupt') disk.files.get(path)[40] ^= 1;
    if (damage === 'reordered') disk.files.set(path, disk.files.get(next));
    if (damage === 'foreign') await new StreamFiles(series, 'other').write(segment, { since: 0, rows: [] });
    expect(await valuesAt(versions[0])).toEqual([1]);
    for (const at of [versions[1], undefined]) await expect(valuesAt(at)).rejects.toMatchObject({ kind: 'damaged' });
    expect(await kinds()).toEqual(['restorable', 'damage']);

    const again = await startStream(raw, series);
    // The writer only lists its files, so the next scheduled backup closes the other gaps.
    if (damage !== 'missing') await again.backUpNow();
    await db.set('a', 4);
    await again.stop();
    expect([await valuesAt(), await kinds()]).toEqual([[4], ['restorable', 'damage', 'restorable']]);
  }),
);

it('tolerates two writers, and prunes only what the oldest backup does not need', () =>
  inCluster(async ({ db, raw, sleep }) => {
    const { series, segments, kinds } = store();
    const options = { keepForMs: 1_000, fullEvery: 1, chunkSegments: 2 };
    await db.set('first', 1);
    const other = await startStream(raw, series, options);
    await db.set('first', 2);
    await other.stream.writer.catchUp();
    const one = await startStream(raw, series, options);
    const [oldest] = segments();
    const states = [];
    for (let step = 0; step < 20; step++) {
      if (step % 5 === 0) await one.backUpNow();
      if (step === 4) await other.kill();
      await db.set(['k', step % 7], step);
      states.push(await stateOf(raw));
      await sleep(300);
    }
    await one.stop();
    expect(segments()).not.toContain(oldest);
    expect(await kinds()).toEqual(['restorable']);
    for (const { at, lines } of states.slice(10))
      expect(await linesOf((await pickMoment(series, at)).rows())).toEqual(lines);
    await sleep(500);
    await extendSeries(raw, series, { keep: 1 });
    await sleep(3_000);
    await extendSeries(raw, series, { keep: 1 });
    expect(segments()).toEqual([]);
  }));

it('has the users of each moment', () =>
  inCluster(
    async ({ db, raw, sleep, date }) => {
      const { series } = store();
      await db.set('a', 1);
      const { stop } = await startStream(raw, series);
      const records = [];
      for (const name of ['first', 'second']) {
        await db.access.setRole(name, { read: [[name]] });
        await sleep(1_000);
        records.push([date(), Buffer.from(await db.access.export())]);
        await sleep(100);
      }
      await stop();
      for (const [at, record] of records) expect(await (await pickMoment(series, at)).access()).toEqual(record);
    },
    { roles: { shop: { read: [[]] } }, users: { ann: ['shop'] } },
  ));

it('a stream that cannot include the users is refused at its start, and later goes on with an alert', () =>
  inCluster(
    async ({ db, cluster, sleep }) => {
      const { series } = store();
      const job = new RawCluster(routerOf(await cluster.connect({ user: 'job' })));
      const rights = { read: [[]], operate: true };
      const onError = (error: Error): never => {
        throw error;
      };
      await db.set('a', 1);
      await expect(startStream(job, series, { onError })).rejects.toThrow('--without-access');
      expect(await series.names()).toEqual([]);

      await db.access.setRole('backup', { ...rights, admin: true });
      const whole = await startStream(job, series);
      await db.access.setRole('backup', rights);
      await sleep(5_000);
      const { version } = await db.set('b', 1);
      await sleep(5_000);
      expect(whole.messages.join()).toContain('cannot store the users');
      expect((await db.status()).map(({ backup }) => backup.isBehind)).not.toContain(false);
      expect((await pickMoment(series)).manifest.instant).toBeGreaterThanOrEqual(version);
      await db.access.setRole('backup', { ...rights, admin: true });
      await sleep(5_000);
      expect((await db.status()).map(({ backup }) => backup.isBehind)).not.toContain(true);
      await whole.stop();
      expect(await (await pickMoment(series)).access()).toEqual(Buffer.from(await db.access.export()));

      const other = store().series;
      const narrow = await startStream(job, other, { withoutAccess: true, onError });
      await db.access.setRole('shop', { read: [['a']] });
      await narrow.stop();
      expect(await (await pickMoment(other)).access()).toBeNull();
    },
    { roles: { backup: { read: [[]], operate: true } }, users: { job: ['backup'] } },
  ));

it('a run that has only changed the users is passed over only by a database with those users', () =>
  inCluster(
    async ({ db, raw }) => {
      const { series } = store();
      await db.set('a', 1);
      const before = await db.access.export();
      const { stop } = await startStream(raw, series);
      await db.access.setRole('new', { read: [['a']] });
      await stop();
      const catalog = await Catalog.of(series);
      expect(await changesNothing(raw, catalog, await catalog.head())).toBe(true);
      await db.access.import(before);
      expect(await changesNothing(raw, catalog, await catalog.head())).toBe(false);
    },
    { roles: { backup: { read: [[]], operate: true } }, users: { job: ['backup'] } },
  ));

it('flushBackup needs no right, also on several nodes', () =>
  inCluster(
    async ({ raw, cluster, now }) => {
      const { series, valuesAt } = store();
      const { stop } = await startStream(raw, series, { intervalMs: 600_000 });
      const db = await cluster.connect({ user: 'shop' });
      const beganMs = now();
      for (const value of [1, 2, 3]) {
        await db.set(['paid', 0], value);
        await db.flushBackup();
        expect(await valuesAt()).toEqual([value]);
      }
      expect(now() - beganMs).toBeLessThan(2_000);
      await stop();
    },
    { nodes: 3, roles: { pay: { read: [['paid']], write: [['paid']] } }, users: { shop: ['pay'] } },
  ));

it('resumes an interrupted restore, and accepts only the newest moment as the successor', async () => {
  const { series } = store();
  const earlier = await inCluster(async ({ db, raw }) => {
    const { stop } = await startStream(raw, series);
    const { version } = await db.set('a', 1);
    await db.set('a', 2);
    await stop();
    return version;
  });
  for (const at of [earlier, undefined])
    await inCluster(
      async ({ db, raw }) => {
        const moment = await pickMoment(series, at);
        const onProgress = ({ what }) => {
          if (what === 'restoring') throw new Error('interrupted');
        };
        await expect(restoreCluster(raw, moment, { onProgress })).rejects.toThrow('interrupted');
        const { instant } = moment.manifest;
        await expect(restoreCluster(raw, await pickMoment(series, earlier - 1))).rejects.toThrow(`--at ${instant}`);
        await restoreCluster(raw, await pickMoment(series, instant));
        const [{ status }] = await Promise.allSettled([checkOwner(raw, await readStanding(raw, series))]);
        expect(await db.get('a')).toBe(at ? 1 : 2);
        expect(status).toBe(at ? 'rejected' : 'fulfilled');
      },
      { seed: 2 },
    );
});

it('needs a listing per chunk to resume, and reads in parallel to restore', () =>
  inCluster(async ({ raw, sleep, now }) => {
    const { series } = store();
    const { stop, stream } = await startStream(raw, series);
    await stop();
    const { files } = stream.writer;
    const { stored, since } = stream.writer.heartbeat;
    const count = effort('segments of a stream');
    for (let i = 0, from = stored; i < count; i++, from++) {
      const chunk = files.newChunk(from - (i % 990), 'ffffffff');
      const rows = [{ key: encodeKey(['k', i % 10]), version: from + 1, value: Buffer.of(i % 100) }];
      await files.write({ chunk, from, to: from + 1, timeMs: raw.wallMsAt(from) }, { since, rows });
    }
    let requests = 0;
    const roundTrip = () => (requests++, sleep(1));
    const remote = (folder: Folder): Folder => ({
      ...folder,
      folder: (path) => remote(folder.folder(path)),
      names: () => roundTrip().then(() => folder.names()),
      read: (...what) => roundTrip().then(() => folder.read(...what)),
    });
    const beganMs = now();
    const entries = await entriesIn((await pickMoment(remote(series))).rows());
    expect(entries.map(({ value }) => value)).toEqual([90, 91, 92, 93, 94, 95, 96, 97, 98, 99]);
    expect(now() - beganMs).toBeLessThan(count / 16);
    requests = 0;
    await (await startStream(raw, remote(series))).kill();
    expect(requests).toBeLessThan(60 + count / 990);
    expect(await namesInSeries(series)).toHaveLength(1);
  }));

it('two writers begin no further runs while the database is empty, and store its first key', () =>
  inCluster(async ({ db, raw, sleep }) => {
    const { series, valuesAt } = store();
    const first = await startStream(raw, series);
    await sleep(5_000);
    const second = await startStream(raw, series);
    await sleep(15_000);
    expect((await Catalog.of(series)).runs).toHaveLength(2);
    await db.set('a', 1);
    await db.flushBackup();
    await Promise.all([first.stop(), second.stop()]);
    expect(await valuesAt()).toEqual([1]);
  }));

it('a stream to the same path on another machine does not stop the retention of single backups', () =>
  inCluster(async ({ db, raw }) => {
    const here = store().series;
    const there = store().series;
    await db.set('a', 1);
    const { stop } = await startStream(raw, there);
    for (const value of [2, 3]) {
      await db.set('a', value);
      await backUp(jobFor(raw, here), { keep: 1, fullEvery: 1 });
    }
    expect(await namesInSeries(here)).toHaveLength(1);
    await stop();
  }));
