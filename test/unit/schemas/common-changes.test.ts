/** Added fields without a higher version, and the migration of several spaces at the start of a program. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { space } from '../../../client/index.ts';
import { run, warningsOf } from './programs.ts';

it('keeps an added optional field through a rollback, without a warning', () =>
  run(async ({ db, cluster }) => {
    const define = (more, inner) =>
      space('user', z.object({ name: z.string(), at: z.object(inner), ...more }), { version: 1, by: { name: 'name' } });
    const older = define({}, {});
    const newer = define({ phone: z.string().optional() }, { zip: z.string().optional() });
    await db.set(older(1), { name: 'Ann', at: {} });
    await db.migrate(newer);
    await db.set(newer(1), { name: 'Ann', phone: '555', at: { zip: '0150' } });

    const rolledBack = await cluster.connect();
    const warnings = warningsOf(rolledBack);
    await rolledBack.migrate(older);
    await rolledBack.set(older(1), { name: 'Anne', at: {} });
    expect(await db.get(newer(1))).toEqual({ name: 'Anne', phone: '555', at: { zip: '0150' } });
    expect(warnings).toEqual([]);
    const { droppedFields } = await rolledBack.migrate(older, { dryRun: true });
    expect(droppedFields.map(({ field }) => field).sort()).toEqual(['at.zip', 'phone']);
  }));

it('has room for many releases of a wide schema that each add a field', () =>
  run(async ({ db, cluster }) => {
    const release = (count) => {
      const names = Array.from({ length: 300 + count }, (_, i) => `a field with a long name ${i}`);
      const schema = z.object(Object.fromEntries(names.map((name) => [name, z.number().optional()])));
      return { row: space('wide', schema, { version: 1 })(1), newest: names.at(-1) };
    };
    const expected = {};
    for (let count = 0; count < 12; count++) {
      const { row, newest } = release(count);
      expected[newest] = count;
      await (await cluster.connect()).set(row, expected);
    }
    const { row, newest } = release(10);
    await (await cluster.connect()).set(row, { [newest]: -1 });
    expect(await db.get(['wide', 1])).toEqual({ [newest]: -1, [release(11).newest]: 11 });
  }));

const number = (name, version, schema = z.number()) => space(name, schema, { version });

it('migrates a list of spaces, and gives their results in order', () =>
  run(async ({ db }) => {
    await db.set(number('a', 1)(1), 1);
    await db.set(number('b', 3)(1), 1);
    const spaces = [number('a', 2), number('b', 3), number('c', 1)];
    const named = new Set();
    const results = await db.migrate(spaces, { onProgress: (progress) => named.add(progress.space) });
    expect(results).toMatchObject([{ version: 2, rows: 1 }, { version: 3, rows: 0 }, { version: 1 }]);
    expect(named).toContain('a');
    expect(await db.migrate(spaces, { dryRun: true })).toMatchObject(spaces.map(() => ({ canMigrate: true })));
    expect(await db.migrate([])).toEqual([]);
  }));

it('changes no space of a list if a later one has an obstacle', () =>
  run(async ({ db }) => {
    await db.set(number('a', 1)(1), 1);
    await db.set(number('b', 1)(1), 1.5);
    const refused = db.migrate([number('a', 2), number('b', 2, z.int())]);
    await expect(refused).rejects.toMatchObject({ code: 'value-invalid', definite: true, details: { space: 'b' } });
    await expect(db.migrate([number('a', 2), space('c')])).rejects.toMatchObject({ code: 'invalid-argument' });
    await db.set(number('a', 1)(1), 2);
  }));
