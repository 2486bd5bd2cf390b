import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { CsvReader } from '../../../client/cli/interchange/csv-read.ts';
import { readJsonLines } from '../../../client/cli/interchange/json-lines.ts';
import { entriesIn } from './scene.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
afterAll(() => rmSync(directory, { recursive: true }));

function fileOf(content: string) {
  writeFileSync(path.join(directory, 'f'), content);
  return { path: path.join(directory, 'f'), name: 'f' };
}

async function csv(content: string, options = {}) {
  const reader = await CsvReader.open(fileOf(content), { key: ['id'], ...options });
  const entries = await entriesIn(reader.rows());
  const keys = entries.map(({ key }) => key);
  const values = entries.map(({ value }) => value);
  return { keys, values, warnings: reader.warnings.join('\n') };
}

async function column(name: string, cells: string[], options = {}) {
  const { values } = await csv(`id;${name}\n${cells.map((cell, index) => `${index};${cell}\n`).join('')}`, options);
  return values.map((value) => value[name]);
}

const typed = (name: string, type: string) => ({ type: new Map([[name, type]]) });

describe('a CSV column', () => {
  it.each([
    ['x', ['192.168.178.101', '192.168.178.120']],
    ['x', ['192.168.178.101', '10.0.0.1']],
    ['x', ['192.168.178.101'], { decimal: 'comma' }],
    ['x', ['+49', '+1']],
    ['x', ['+1.2125551234']],
    ['x', ['-007', '12']],
    ['x', ['0.1234567890123456789', '1.5']],
    ['x', ['1e-400']],
    ['x', ['12E-3', '14E-7']],
    ['x', ['12E3', '1E5']],
    ['x', ['NaN', 'inf']],
    ['x', ["'-5", "'=a", "'"]],
    ['x', ['2025-01-31T10:00:00.123456Z']],
    ['x', ['2025-01-31 10:00:00.123456']],
    ['x', ['Wedding 5 May 2025']],
    ['appVersion', ['3.10', '3.11']],
    ['version', ['1.0', '2.0']],
    ['version', ['1.2.10', '2024.1.15'], { firstYear: 1950 }],
    ['Phone number', ['912 345 678']],
  ])('%s with %j stays text', async (name, cells, options = {}) => {
    expect(await column(name, cells, options)).toEqual(cells);
  });

  it.each([
    ['x', ['19.90', '5.25', '7'], [19.9, 5.25, 7]],
    ['x', ['1.0', '2.25'], [1, 2.25]],
    ['price', ['3.9', '3.10'], [3.9, 3.1]],
    ['x', ['3.9', '3.10'], [3.9, 3.1], typed('x', 'number')],
    ['x', ['+5', '-3'], [5, -3]],
    ['x', ['1.234.567', '800'], [1_234_567, 800]],
    ['x', ['1.234.567'], [1_234_567], { decimal: 'comma' }],
    ['x', ['1,234,567'], [1_234_567]],
    ['x', ['1 234,5', '2 345,25'], [1_234.5, 2_345.25]],
    ['x', ['0.10000000000000001', '1.000000000000000056e-01'], [0.1, 0.1]],
    ['x', ['1.0E10', '1.0E-5', 'NaN', '-Infinity'], [1e10, 1e-5, NaN, -Infinity]],
    ['x', ['1e+05', 'Inf', '-inf'], [1e5, Infinity, -Infinity]],
    ['x', ['12E3'], [12_000], typed('x', 'number')],
    ['x', ['2025-01-31T10:00:00.123000Z'], [new Date('2025-01-31T10:00:00.123Z')]],
    ['x', ['"Fri, 31 Jan 2025"'], [new Date('2025-01-31')], { zone: 'Asia/Tokyo' }],
    [
      'x',
      ['2025-01-31', '2025-01-31 01:00'],
      ['2025-01-30T23:00Z', '2025-01-31T00:00Z'].map((each) => new Date(each)),
      { zone: 'Europe/Berlin' },
    ],
  ])('%s with %j is converted', async (name, cells, values, options = {}) => {
    expect(await column(name, cells, options)).toEqual(values);
  });

  it.each([
    [['3.9', '3.10'], /line 3.*may be a version.*--type "x=number".*--type "x=text"/],
    [['912 345 678', '601 234 567'], /may be an identifier/],
    [['555.123.456'], /may be an identifier/, { decimal: 'comma' }],
    [['100,200,300'], /may be an identifier/],
    [['192.168.178.101', '0'], /IP address/],
    [['2024.1.15'], /may be a version or a date/],
    [['2025-07-01 10:00'], /--zone takes UTC.*not BST/, { zone: 'BST' }],
    [['1', '2', 'NA'], /--empty "NA"/],
  ])('with %j is refused', async (cells, message, options = {}) => {
    await expect(column('x', cells, options)).rejects.toThrow(message);
  });

  it('says why it stays text', async () => {
    expect((await csv('id,x\n1,192.168.178.101\n')).warnings).toMatch(/line 2.*IP address.*--type "x=number"/);
  });

  it('of a 0.2.0 export keeps its meaning', async () => {
    const { values } = await csv(`key,version,build,note\r\na,1.5,1.0E10,"'=f(x, '-')"\r\n`, { key: undefined });
    expect(values).toEqual([{ version: 1.5, build: '1.0E10', note: "=f(x, '-')" }]);
  });
});

describe('a key from CSV', () => {
  const file = (cells: string[]) => `id;n\n${cells.map((cell) => `${cell};1\n`).join('')}`;

  it.each(['3.10', '1.0', '1e+05', '1,234,567', 'TRUE', '2025-01-31', '2025-01-31T10:00+01:00', "'-a"])(
    'is the cell %j',
    async (cell) => {
      expect(await csv(file([cell]))).toMatchObject({ keys: [cell], values: [{ id: cell }], warnings: '' });
    },
  );

  it.each([
    [['1', '2', 'Total']],
    [['007', '008', 'Total']],
    [['1.0', '1.10', 'Sum']],
    [['2025-01-30', '2025-01-31', 'Total']],
    [['12345678901234567890', '12345678901234567891', 'Total']],
    [['a', 'b', '']],
  ])('%j may end with totals, which are neither skipped nor imported unasked', async (cells) => {
    await expect(csv(file(cells))).rejects.toThrow(/line 4.*--to-line 3/);
    expect((await csv(file(cells), { toLine: 3 })).keys).toHaveLength(2);
  });

  it.each([
    [
      ['17', ' 18 '],
      [[17], [18]],
    ],
    [['007'], ['007']],
    [['01/02/2025'], ['01/02/2025']],
    [['3.10'], [[3.1]], typed('id', 'number')],
    [['NA'], ['NA'], { empty: ['NA'] }],
    [['a '], ['a'], { spaces: 'trim' }],
  ])('%j needs no warning', async (cells, keys, options = {}) => {
    expect(await csv(file(cells), options)).toMatchObject({ keys, warnings: '' });
  });

  it('with spaces around it needs a decision', async () => {
    await expect(csv(file(['a ']))).rejects.toThrow('--spaces trim or --spaces keep');
    expect((await csv(file(['a ', 'a']), { spaces: 'keep' })).keys).toEqual(['a ', 'a']);
  });
});

describe('CSV from other programs', () => {
  it.each([
    [
      'pandas',
      ',id,x\n0,1,DE\n1,2,ID\n',
      [
        { index: 0, id: 1, x: 'DE' },
        { index: 1, id: 2, x: 'ID' },
      ],
    ],
    [
      'pandas, filtered',
      ',id\n4,1\n9,2\n',
      [
        { index: 4, id: 1 },
        { index: 9, id: 2 },
      ],
    ],
    ['pandas, by its index', ',x\n0,a\n', [{ index: 0, x: 'a' }], { key: ['index'] }],
    [
      'R',
      '"","id","x"\n"1",1,NA\n"2",2,"NA"\n',
      [{ id: 1 }, { id: 2, x: 'NA' }],
      { empty: ['NA'], dropField: ['index'] },
    ],
    [
      'R, write.table',
      '"id" "x"\n"a" 1 "my\\temp \\"b\\""\n',
      [{ index: 'a', id: 1, x: 'my\\temp "b"' }],
      { separator: ' ', rowNames: true, quotes: 'backslash' },
    ],
    ['all cells quoted', '"id","x"\n"1","null"\n"2","1.0E7"\n', [{ id: 1 }, { id: 2, x: 1e7 }], { empty: ['null'] }],
    ['a marker for one column', 'id,x,y\n1,-,-\n', [{ id: 1, y: '-' }], { empty: ['x=-'] }],
    [
      'inch marks',
      'id\tsize "\n1\t27" black\n2\t"Best" screen\n',
      [
        { id: 1, 'size "': '27" black' },
        { id: 2, 'size "': '"Best" screen' },
      ],
    ],
    [
      'an inch mark on the first line',
      '1\t27"\n2\tb\n',
      [
        { id: 1, x: '27"' },
        { id: 2, x: 'b' },
      ],
      { columns: ['id', 'x'] },
    ],
    [
      'no quoting',
      'id\tx\n1\t"a\n2\tb"\n',
      [
        { id: 1, x: '"a' },
        { id: 2, x: 'b"' },
      ],
      { quotes: 'none' },
    ],
    [
      'mixed quoting',
      'id,x\n1,"a,b"\n2,5" disk\n',
      [
        { id: 1, x: 'a,b' },
        { id: 2, x: '5" disk' },
      ],
      { quotes: 'relaxed' },
    ],
    ['a quoted line break', 'id\tx\n1\t"a\nb"\n', [{ id: 1, x: 'a\nb' }]],
  ])('%s', async (_name, content, values, options = {}) => {
    expect((await csv(content, options)).values).toEqual(values);
  });

  it.each([
    ['id\tx\n1\t"a\n2\tb"\n', /line 2: a quote joins lines.*--quotes none/],
    ['id\tx\n1\t"a"\n2\t27" b\n', /line 3.*--quotes none/],
    ['id,x\n1,"a \\"b\\" c"\n', /line 2.*--quotes backslash/],
    ['"id"\t"x"\n"1"\t1\t"a"\n', /line 2.*--row-names/],
  ])('%j is refused with the option that reads it', async (content, message) => {
    await expect(csv(content)).rejects.toThrow(message);
  });
});

describe('JSON from other programs', () => {
  const json = (content: string, options = {}) =>
    entriesIn(readJsonLines(fileOf(content), { key: ['_id'], ...options }));
  const id = '0123456789abcdef01234567';

  it.each([
    ['relaxed', `{"_id":{"$oid":"${id}"},"n":5,"x":1.5,"big":9007199254740993,"at":{"$date":"2025-01-31T00:00:00Z"}}`],
    [
      'canonical',
      `{"_id":{"$oid":"${id}"},"n":{"$numberInt":"5"},"x":{"$numberDouble":"1.5"},` +
        `"big":{"$numberLong":"9007199254740993"},"at":{"$date":{"$numberLong":"1738281600000"}}}`,
    ],
  ])('%s Extended JSON', async (_name, line) => {
    const value = { _id: id, n: 5, x: 1.5, big: 9_007_199_254_740_993n, at: new Date('2025-01-31') };
    expect(await json(line)).toEqual([{ key: id, value }]);
  });

  it.each([
    ['{"$numberDecimal":"19.90"}', '19.90'],
    ['{"$binary":{"base64":"AQI=","subType":"00"}}', new Uint8Array([1, 2])],
    ['{"$binary":{"base64":"ASNFZ4mrze8BI0VniavN7w==","subType":"04"}}', '01234567-89ab-cdef-0123-456789abcdef'],
    ['{"$timestamp":{"t":1,"i":2}}', { $timestamp: { t: 1, i: 2 } }],
    ['{"$ref":"#/a"}', { $ref: '#/a' }],
    ['{"$set":{"a":{"$numberInt":"1"}}}', { $set: { a: 1 } }],
    ['{"$bigint":"1"}', 1n],
    ['{"$bigint":"1"}', { $bigint: '1' }, { plainJson: true }],
    ['{"$date":"2025-01-31T00:00:00.000001Z"}', { $date: '2025-01-31T00:00:00.000001Z' }],
    ['[NaN,-Infinity,"NaN"]', [NaN, -Infinity, 'NaN']],
    ['12345678901234567.89', '12345678901234567.89', { longDecimals: 'text' }],
    ['0.1234567890123456789', 0.12345678901234568, { longDecimals: 'round' }],
  ])('%s', async (text, x, options = {}) => {
    expect(await json(`{"_id":"a","x":${text}}`, options)).toEqual([{ key: 'a', value: { _id: 'a', x } }]);
  });

  const records = Array.from({ length: 3_000 }, (_, index) => ({ _id: index, text: '"}],\\'.repeat(index % 9) }));
  it.each([
    ['an array on one line', JSON.stringify(records)],
    ['an indented array', JSON.stringify(records, null, 2).replaceAll('\n', '\r\n')],
    ['indented objects', records.map((record) => JSON.stringify(record, null, 2)).join('\n')],
  ])('%s, in several chunks', async (_name, content) => {
    expect((await json(content)).map(({ value }) => value)).toEqual(records);
  });

  it.each(['', '[]'])('%j has no records', async (content) => expect(await json(content)).toEqual([]));

  it('takes a nested key, also a large one', async () => {
    const [{ key }] = await json('{"a":{"b":1152921504606847000}}', { key: ['a.b'] });
    expect(key).toEqual([1_152_921_504_606_847_000n]);
  });

  it.each([
    ['[{"_id":1},\n{"_id":2}', /line 2: the array is not closed/],
    ['{"_id":1}\n{"_id":2\n{"_id":3}\n', /line 2, column 1: this object is not closed/],
    ['{"_id":"a\n{"_id":"b"}', /line 1.*not valid JSON/],
    ['[{"_id":1},{"id":2}]', /line 1: element 2: there is no field "_id"/],
    ['[1]', /line 1, column 2: expected a JSON object/],
    ['{"_id":1,"x":12345678901234567.89}', /--long-decimals text/],
    ['{"_id":1,"x":{"x":1},"x":2}', /"x" twice/],
    [`{"_id":{"$oid":"${id}"}}`, /--key NAME/, { key: undefined }],
  ])('%j is refused', async (content, message, options = {}) => {
    await expect(json(content, options)).rejects.toThrow(message);
  });
});

describe('a CSV file', () => {
  it('names its columns regardless of case, spaces and punctuation, unless that is ambiguous', async () => {
    expect((await csv('Order-ID;;\n7;;\n', { key: ['order id'] })).keys).toEqual([[7]]);
    await expect(csv('order_id,Order ID\n7,8\n', { key: ['orderId'] })).rejects.toThrow('may mean the column');
  });

  it('loses a column only if that is named', async () => {
    expect((await csv(',id,fax\n0,a,5\n')).values).toEqual([{ index: 0, id: 'a', fax: 5 }]);
    expect((await csv(',id,fax\n0,a,1.234\n', { dropField: ['index', 'Fax'] })).values).toEqual([{ id: 'a' }]);
  });

  it('is refused at its line if a row has no end, or the header is too long', async () => {
    await expect(csv(`id,note\n1,a${','.repeat(9e6)}\n`)).rejects.toThrow(/line 2.*far larger/);
    const wide = Array.from({ length: 50_000 }, (_, i) => `column${i}`).join();
    await expect(csv(`id,${wide}\n1,${wide}\n`)).rejects.toThrow(/line 1: a header must end within/);
  });
});

it.each([
  ['far larger', `{"id":2,"readings":[${'7,'.repeat(2e6)}]}`],
  ['nested too deeply', `{"id":2,"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}`],
])('a JSON object is refused as %s, before it is parsed', async (cause, record) => {
  const rows = readJsonLines(fileOf(`{"id":1}\n${record}`), { key: ['id'] });
  await expect(entriesIn(rows)).rejects.toThrow(`line 2, column 1: this object is not closed, or is ${cause}`);
});
