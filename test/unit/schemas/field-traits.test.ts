/** What `space` reads from a schema about the fields of a declared index. */
import { describe, expect, it } from 'vitest';
import { z as z4 } from 'zod';
import { z as z3 } from 'zod/v3';
import { space } from '../../../client/index.ts';
import { spaceOf } from '../../../client/keys/space.ts';

function traitsOf(schema, index) {
  const { isTransformed, defaults } = spaceOf(space('row', schema, { by: { index } })(1)).indexes[0].traits;
  return isTransformed ? 'transformed' : (defaults?.() ?? 'plain');
}

describe.each([
  ['zod', z4],
  ['zod 3', z3],
])('%s', (_, z) => {
  const text = z.string();
  const Row = z.object({
    name: text.min(1).refine(Boolean),
    lower: text.toLowerCase(),
    day: z.coerce.date(),
    tags: z.array(text.trim()),
    lines: z.array(z.object({ sku: text })),
    home: z.object({ city: text }).optional(),
    loose: z.object({}).passthrough(),
    labels: z.record(text, text),
    any: z.unknown(),
    either: z.union([z.object({ a: text }), z.object({ b: text.catch('') })]),
    later: z.lazy(() => z.object({ c: text })),
    made: z.object({}).transform(() => ({ d: 1 })),
  });

  it.each([
    'name',
    'home.city',
    'lines.0.sku',
    'lines.length',
    'loose.x',
    'labels.x',
    'any.x.y',
    'either.a',
    'later.c',
  ])('stores %s as it is', (path) => expect(traitsOf(Row, path)).toBe('plain'));

  it.each(['lower', 'day', { each: 'tags' }, 'either.b', 'made.d', { lowerCase: 'lower' }])(
    'may transform %j',
    (index) => expect(traitsOf(Row, index)).toBe('transformed'),
  );

  it.each(['nmae', 'name.first', 'home.town', 'lines.sku', 'lines.*.sku', 'either.c', 'later.d'])('strips %s', (path) =>
    expect(() => traitsOf(Row, ['name', path])).toThrow(`has the path '${path}'`),
  );

  it('describes the default of the field alone', () => {
    const withHome = (home) =>
      traitsOf(z.object({ home: z.object({ city: text, zip: text }).default(home) }), 'home.city');
    expect(withHome({ city: 'Oslo', zip: '1' })).toBe(withHome({ city: 'Oslo', zip: '2' }));
    expect(withHome({ city: 'Oslo', zip: '1' })).not.toBe(withHome({ city: 'Rome', zip: '1' }));
  });
});

it('takes a schema that it cannot read for a transformation', () => {
  const other = { '~standard': { version: 1, vendor: 'other', validate: (value) => ({ value }) } };
  const early = z4.lazy(() => {
    throw new ReferenceError('It is not defined yet.');
  });
  expect([traitsOf(other, 'a'), traitsOf(early, 'a')]).toEqual(['transformed', 'transformed']);
});
