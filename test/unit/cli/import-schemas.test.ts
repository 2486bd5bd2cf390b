/** `dtp import --definitions` takes types and the spelling of fields from the schema. */
import { expect, it } from 'vitest';
import { project } from './project.ts';

const says = (text) => ({ code: 65, stderr: expect.stringContaining(text) });
const day = new Date('2025-01-31');

/** Each schema has its own space. */
async function importer(schemas: Record<string, string>) {
  const spaces = Object.entries(schemas).map(([name, schema]) => `export const ${name} = space('${name}', ${schema});`);
  const { db, app, write, defined } = await project(spaces.join('\n'));
  const run = (name, text, ...words) => {
    const file = write(text.startsWith('{') ? 'in.jsonl' : 'in.csv', text);
    return defined('import', file, '--key', 'id', '--prefix', name, ...words);
  };
  const rows = async (name, text, ...words) => {
    await db.deleteAll(app[name].all);
    expect(await run(name, text, ...words)).toMatchObject({ code: 0 });
    return (await db.list([name]).toArray()).map(({ key, value }) => [key[1], value]);
  };
  return { db, run, rows };
}

it('reads CSV cells as the schema asks', async () => {
  const { rows, run } = await importer({
    a: `z.object({ id: z.string(), zip: z.string(), since: z.date(), day: z.iso.date(), total: z.bigint(), ok: z.boolean(),
      level: z.enum(['1', '2']), note: z.string().nullable(), name: z.string(), age: z.int().optional(),
      address: z.object({ city: z.string(), no: z.string() }).nullable(), seen: z.array(z.date()).default([]) })`,
    b: `z.object({ id: z.int(), version: z.number(), code: z.string() })`,
    c: `z.discriminatedUnion('kind', [z.object({ id: z.int(), kind: z.literal('1'), v: z.string() }),
      z.object({ id: z.int(), kind: z.literal('2'), v: z.number() })])`,
  });
  const csv = `ID,ZIP,Since,day,total,ok,level,note,name,age,Address.City,address.no,seen
17,80331,2025-01-31,2025-01-31,12,1,1,,Bo,,Oslo,4,"[""2025-01-31""]"
18,10115,31.01.2025,2025-01-31,12345678901234567890,no,2,true,Ann,41,,,`;
  const both = { since: day, day: '2025-01-31' };
  const first = { id: '17', zip: '80331', total: 12n, ok: true, level: '1', note: null, name: 'Bo', seen: [day] };
  const second = { id: '18', zip: '10115', total: 12345678901234567890n, ok: false, level: '2', note: 'true' };
  expect(await rows('a', csv)).toEqual([
    ['17', { ...both, ...first, address: { city: 'Oslo', no: '4' } }],
    ['18', { ...both, ...second, name: 'Ann', age: 41, address: null, seen: [] }],
  ]);
  expect(await run('a', csv.replace('Bo', ''))).toMatchObject(says('column 9 (name)'));
  const grouped = csv.replace(',12,', ',"1,200",');
  expect(await run('a', grouped)).toMatchObject(says('column 5 (total)'));
  expect((await rows('a', grouped, '--decimal', 'point'))[0][1].total).toBe(1_200n);
  const unclear = 'id,version,code\n007,3.9,1.234\n8,3.10,n/a';
  expect(await rows('b', unclear)).toEqual([
    [7, { id: 7, version: 3.9, code: '1.234' }],
    [8, { id: 8, version: 3.1, code: 'n/a' }],
  ]);
  expect((await run('b', unclear)).stdout).toContain('id (number), version (number), code (text)');
  expect((await rows('c', 'id,kind,v\n1,1,5\n2,2,5')).map(([, { v }]) => v)).toEqual(['5', 5]);
});

it('does not guess where the schema leaves a cell unclear, and obeys --type', async () => {
  const { rows, run } = await importer({
    a: `z.object({ id: z.int(), n: z.number().optional(), d: z.date().optional(), zip: z.string().length(5).optional() })`,
    b: `z.object({ id: z.int(), n: z.coerce.number(), d: z.coerce.date().optional() })`,
    c: `z.object({ id: z.int(), any: z.union([z.string(), z.number()]) })`,
  });
  expect(await run('a', 'id,n,d\n1,1.234,01/02/2025')).toMatchObject({
    stderr: expect.stringMatching(/--decimal point.*\n.*--date-order dmy/),
  });
  expect(await run('a', 'id,n\n1,2\n2,3\n3,n/a')).toMatchObject(says('--empty "n/a"'));
  expect(await run('a', 'id,d\n1,2025-01-31 12:00')).toMatchObject(says('--zone'));
  expect(await run('a', 'id,Zip\n1,8033')).toMatchObject({
    stderr: expect.stringMatching(/column 2 \(Zip\).*Too small/),
  });
  expect(await run('a', 'id,zip\n1,80331', '--type', 'zip=number')).toMatchObject(says('expected string'));
  expect(await run('a', 'id,other\n1,01/02/2025')).toMatchObject(says('--date-order'));
  for (const cell of ['', 'no']) expect(await run('b', `id,n\n1,${cell}`)).toMatchObject(says('column 2 (n)'));
  expect(await run('b', 'id,n,d\n1,1,01/02/2025')).toMatchObject(says('--date-order'));
  expect(await rows('c', 'id,any\n1,5')).toEqual([[1, { id: 1, any: 5 }]]);
  expect(await rows('c', 'id,any\n1,5', '--type', 'any=text')).toEqual([[1, { id: 1, any: '5' }]]);
});

it('matches headings in any letter case, unless that is ambiguous', async () => {
  const { rows, run } = await importer({
    a: `z.object({ id: z.int(), url: z.string().optional(), URL: z.string().optional(), mail: z.string().optional() })`,
    b: `z.looseObject({ id: z.int(), mail: z.string().optional() })`,
  });
  expect(await rows('a', 'id,URL,url\n1,a,b')).toEqual([[1, { id: 1, URL: 'a', url: 'b' }]]);
  expect(await run('a', 'id,Url\n1,a')).toMatchObject(says('may mean the field "URL" or "url"'));
  expect(await run('a', 'id,Mail,MAIL\n1,a,b')).toMatchObject(says('both name the field "mail"'));
  expect(await run('a', 'id,Mail,mail\n1,a,b')).toMatchObject(says('would drop "Mail"'));
  expect(await rows('a', 'id,Mail,mail\n1,a,b', '--drop-field', 'Mail')).toEqual([[1, { id: 1, mail: 'b' }]]);
  expect(await rows('b', 'id,Mail\n1,a')).toEqual([[1, { id: 1, Mail: 'a' }]]);
  expect(await rows('b', 'Id,Mail\n1,a')).toEqual([[1, { id: 1, mail: 'a' }]]);
});

it('reads the dates and bigints of JSON, except in records that a function converts', async () => {
  const { rows, run } = await importer({
    a: `z.object({ id: z.bigint(), text: z.string(), lines: z.array(z.object({ at: z.date().nullable(), sum: z.bigint() })) })`,
    b: `z.object({ id: z.int(), at: z.date() }), { version: 2,
      migrations: { 2: (old) => ({ ...old, at: new Date(old.at.slice(0, 10)) }) } }`,
  });
  const value = { id: 1n, text: day.toISOString(), lines: [day, null].map((at) => ({ at, sum: 5n })) };
  const json = JSON.stringify({ ...value, id: 1 }, (_, each) => (typeof each === 'bigint' ? String(each) : each));
  expect(await rows('a', json)).toEqual([[1n, value]]);
  const local = '{"id":1,"at":"2025-01-31T01:00:00"}';
  expect(await run('b', local)).toMatchObject(says('--zone'));
  expect(await run('b', local, '--schema-version', '1')).toMatchObject({ code: 0 });
  expect((await run('b', local, '--zone', 'Europe/Berlin')).stdout).toContain('1 there already');
});

it('drops no column or field unless it is named, or is in the key', async () => {
  const { rows, run } = await importer({
    a: `z.object({ firstName: z.string(), address: z.object({ postCode: z.string() }).optional(),
      lines: z.array(z.object({ n: z.int() })).optional() })`,
    b: `z.object({ id: z.int(), price: z.number() })`,
  });
  const csv = 'ID,First Name,address_post-code,Fax No\n1,Ann,80331,\n2,Bo,10115,555';
  expect(await run('a', csv)).toMatchObject(says('line 3, column 4 (Fax No): the schema of a would drop "Fax No"'));
  expect((await rows('a', csv, '--drop-field', 'Fax No'))[1]).toEqual([
    2,
    { firstName: 'Bo', address: { postCode: '10115' } },
  ]);
  const json = '{"id":1,"firstName":"Ann","lines":[{"n":1,"note":"x"}]}';
  expect(await run('a', json)).toMatchObject(says('--drop-field "lines.*.note"'));
  expect(await rows('a', json, '--drop-field', 'lines.*.note')).toEqual([[1, { firstName: 'Ann', lines: [{ n: 1 }] }]]);
  expect(await run('b', 'id,Price ($),Price (€)\n1,2,3')).toMatchObject(says('both name the field "price"'));
});

it('refuses a line of totals, also if the schema takes any text as a key', async () => {
  const { rows, run } = await importer({ a: `z.object({ id: z.string(), n: z.int() })` });
  const csv = 'id,n\n1,2\n2,3\nTotal,5';
  expect(await run('a', csv)).toMatchObject(says('--to-line 3'));
  expect(await rows('a', csv, '--type', 'id=text')).toHaveLength(3);
});

it('resumes without changing the defaults that its schema has generated', async () => {
  const { db, rows, run } = await importer({
    a: `z.object({ id: z.int(), cents: z.int(), off: z.int().default(0), token: z.string().default(() => crypto.randomUUID()) })`,
  });
  const stored = async () => (await db.list(['a']).toArray()).map(({ value }) => value);
  const [[, first]] = await rows('a', 'id,cents\n1,500');
  const whole = 'id,cents,off,token\n1,500,,\n2,700,5,mine';
  for (const words of [[], ['--overwrite']]) {
    expect(await run('a', whole, ...words)).toMatchObject({ code: 0 });
    expect(await stored()).toEqual([first, { id: 2, cents: 700, off: 5, token: 'mine' }]);
  }
  for (const other of [whole.replace('500', '600'), whole.replace('mine', 'yours')])
    expect((await run('a', other)).stderr).toContain('has another value');
  await run('a', whole.replace(',5,', ',,'), '--overwrite');
  expect(await stored()).toEqual([first, { id: 2, cents: 700, off: 0, token: 'mine' }]);
});
