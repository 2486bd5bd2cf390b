import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parse } from 'csv-parse/sync';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { CsvReader, type CsvOptions } from '../../../client/cli/interchange/csv-read.ts';
import { writeCsv } from '../../../client/cli/interchange/csv-write.ts';
import { entryOf, rowOf, type Entry } from '../../../client/cli/interchange/entry.ts';
import { readJsonLines, writeJsonLines } from '../../../client/cli/interchange/json-lines.ts';
import type { TextFile } from '../../../client/cli/interchange/text-file.ts';
import { inputsFor } from '../../effort.ts';
import { entriesIn } from './scene.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
afterAll(() => rmSync(directory, { recursive: true }));

type Options = CsvOptions & { encoding?: string };

function fileOf(content: string | Buffer, encoding?: string): TextFile {
  writeFileSync(path.join(directory, 'f'), content);
  return { path: path.join(directory, 'f'), name: 'f', encoding };
}

async function csv(content: string | Buffer, options: Options = {}): Promise<Entry[]> {
  return entriesIn((await CsvReader.open(fileOf(content, options.encoding), { key: ['id'], ...options })).rows());
}

async function joined(texts: AsyncIterable<string>): Promise<string> {
  let all = '';
  for await (const text of texts) all += text;
  return all;
}

describe('CSV as other programs save it', () => {
  const plain = 'id,name\n1,Zoë €\n2,"a ""b"""\n';
  it.each<[string, string | Buffer, Options?]>([
    ...[';', '\t', '|', ', '].map((separator): [string, string] => [
      `with "${separator}"`,
      plain.replaceAll(',', separator),
    ]),
    ...['\r\n', '\r', '\r\r\n', '\n\n,\n', ',,\n'].map((end): [string, string] => [
      JSON.stringify(end),
      plain.replaceAll('\n', end),
    ]),
    ['a byte order mark', `\ufeff${plain}`, { encoding: 'windows-1252' }],
    ['UTF-16', Buffer.from(`\ufeff${plain}`, 'utf16le')],
    ['big-endian UTF-16', Buffer.from(`\ufeff${plain}`, 'utf16le').swap16()],
    ['UTF-16 without a mark', Buffer.from(plain, 'utf16le'), { encoding: 'UTF16LE' }],
    ['a code page', Buffer.from(plain.replace('€', '\x80'), 'latin1'), { encoding: 'windows-1252' }],
    ['titles', `ID\nAll "good" people; 2025\nPrinted,Monday\n\n${plain}`],
    ['a title that names the key', `Sorted by;id\n${plain}`, { fromLine: 2 }],
    ['a hint', `sep=:\n${plain.replaceAll(',', ':')}`],
    ['no header', plain.slice(8, -1), { columns: ['id', 'name'] }],
    ['totals', `${plain}Total "2\n`, { toLine: 3 }],
  ])('%s', async (_name, content, options = {}) => {
    expect(await csv(content, options)).toEqual([
      { key: [1], value: { id: 1, name: 'Zoë €' } },
      { key: [2], value: { id: 2, name: 'a "b"' } },
    ]);
  });

  const column = (cells: string[]): string => `id;x\n${cells.map((cell, index) => `${index};${cell}\n`).join('')}`;
  const dates = (...texts: string[]): Date[] => texts.map((text) => new Date(text));
  it.each<[string[], unknown[], Options?]>([
    [
      ['1.234', '2,5', ''],
      [1_234, 2.5, undefined],
    ],
    [
      ['1.234', '1,000.5', '-1E+3'],
      [1.234, 1_000.5, -1_000],
    ],
    [['1.234'], [1_234], { decimal: 'comma' }],
    [
      ['003.10', '250.01'],
      ['003.10', '250.01'],
    ],
    [['12345678901234567.89'], ['12345678901234567.89']],
    [
      ['10115', '01067'],
      ['10115', '01067'],
    ],
    [['12345678901234567890'], [12345678901234567890n], { type: new Map([['x', 'bigint']]) }],
    [['de', 'en|id|fr', 'a|b|c'], ['de', 'en|id|fr', 'a|b|c'], { fromLine: 1 }],
    [
      ['TRUE', 'false'],
      [true, false],
    ],
    [['01/02/2025', '31/01/2025'], dates('2025-02-01', '2025-01-31')],
    [['25-Mar-05', '6 Mar 2025'], dates('2025-03-05', '2025-03-06'), { dateOrder: 'ymd', firstYear: 1950 }],
    [['1/2/2025 12:05 AM'], dates('2025-01-02T05:05Z'), { dateOrder: 'mdy', zone: 'America/New_York' }],
    [
      ['5-Mar-68', 'March 5, 2025', '2025-03-05T10:00+01:00'],
      dates('1968-03-05', '2025-03-05', '2025-03-05T09:00Z'),
      { firstYear: 1950 },
    ],
  ])('has the cells %j', async (cells, values, options = {}) => {
    expect((await csv(column(cells), options)).map(({ value }) => (value as { x: unknown }).x)).toEqual(values);
  });

  it.each<[string | Buffer, RegExp, Options?]>([
    [column(['7', '1.234']), /line 3, column 2 \(x\): "1.234".*--decimal point or --decimal comma/],
    [column(['01/02/2025']), /line 2, column 2.*--date-order dmy or --date-order mdy/],
    [column(['2025-01-02 10:00']), /line 2, column 2.*--zone/],
    [column(['2025-10-26 02:30']), /occurs twice/, { zone: 'Europe/Berlin' }],
    [column(['2025-03-30 02:30']), /does not exist/, { zone: 'Europe/Berlin' }],
    [column(['31.12.99']), /--first-year/],
    [column(['2025-02-28', '2025-02-30']), /line 3.*is not a date/],
    [column(['1', '2', 'n/a']), /line 4, column 2.*is not a number.*--empty "n\/a".*--type "x=text"/],
    [column(['"a\r\nb"', '"open', 'c']), /line 4, column 2.*closing quote/],
    [column(['5" disk', '"a;b"']), /line 2, column 2: a quote.*--quotes relaxed/],
    [column(['a;b']), /line 2, column 3.*without a name/],
    ['id,x\n1\n', /line 2, column 2.*--short-rows/],
    ['id,x\n,1\n', /line 2, column 1.*key is empty/],
    ['id,x\n1,2\nTotal,2\n', /line 3, column 1.*--to-line 2/],
    [column(['de', 'en|id|fr', 'a|b|c']), /line 1.*--from-line 1 or --from-line 3/],
    [',id,land\n0,1,DE\n1,2,id\n2,3,FR\n', /line 1.*--from-line 1 or --from-line 3/],
    ['id,x,x\n', /line 1, column 3.*two columns/],
    ['a,b\n1,2\n', /no column "id" among \["a","b"\].*--key/],
    [Buffer.from(plain, 'latin1'), /line 2, column 5.*--encoding/],
    ['PK\x03\x04', /workbook/],
  ])('is refused with a question if it is ambiguous: %j', async (content, words, options = {}) => {
    await expect(csv(content, options)).rejects.toThrow(words);
  });
});

it.each([
  ['{"key":"a","value":1}\r\n\r\n{"key":"b","value":}', /line 3: this is not valid JSON \(Unexpected token '}'/],
  ['{"key":"a"}', /line 1: there is no field "value"/],
  ['{"key":"a","value":1,"ttl":5}', /"ttl" would be lost/],
  ['{"key":[null],"value":1}', /line 1: Part 0/],
])('JSON Lines errors name their cause: %j', async (content, words) => {
  await expect(entriesIn(readJsonLines(fileOf(content), {}))).rejects.toThrow(words);
});

it('an export round-trips unchanged, and contains nothing that a spreadsheet would run as a formula', async () => {
  const tricky = [
    '=1+1',
    '+a',
    '-a',
    '@a',
    "'=a",
    "'",
    '',
    ' ',
    '\t=a',
    'a;=b',
    "a;'=b",
    'a, "+b',
    'a\n- b\r@c|=d',
    '192.168.178.101',
    '1.0E10',
    'a\r\nb',
    '007',
    '1.234',
    '1/2/2025',
    'TRUE',
    '["a"]',
  ];
  const text = fc.oneof(fc.constantFrom(...tricky), fc.string(), fc.string({ unit: 'binary' }));
  const name = fc.oneof(text, fc.constantFrom('key', 'Key', 'value', 'value.key', '$expiresAt', 'a:text'));
  const day = fc.date({ min: new Date(1), max: new Date('2100'), noInvalidDate: true });
  const number = fc.oneof(fc.double(), fc.constantFrom(1.234, 1e20, -5));
  const nothing = fc.constantFrom(null, undefined);
  const any = fc.oneof(
    text,
    number,
    fc.bigInt(),
    fc.boolean(),
    fc.date({ noInvalidDate: true }),
    nothing,
    fc.uint8Array(),
    fc.array(fc.oneof(text, number)),
  );
  const table = fc.record(
    { text: fc.option(text), number, day, big: fc.bigInt() },
    { requiredKeys: ['text'], noNullPrototype: true },
  );
  const key = fc.oneof(text, fc.tuple(text, fc.integer()), fc.tuple(fc.tuple(text), fc.bigInt()));
  const kinds: fc.Arbitrary<unknown>[] = [
    text,
    table,
    fc.oneof(any, fc.dictionary(name, any, { noNullPrototype: true })),
  ];
  const files = fc.oneof(
    ...kinds.map((value) => fc.array(fc.record({ key, value, expiresAt: fc.option(day, { nil: undefined }) }))),
  );
  await fc.assert(
    fc.property(files, fc.constantFrom(',', ';', '\t'), async (given, separator) => {
      const entries = given.map((entry) => entryOf(rowOf(entry, 1, {})));
      const written = await joined(
        writeCsv(() => [entries], { separator, decimal: separator === ';' ? 'comma' : 'point' }),
      );
      expect(await csv(written, { key: undefined })).toStrictEqual(entries);
      const cells = parse(written, { delimiter: separator }).flat();
      expect(cells.filter((cell) => /^\s*[=+\-@]/.test(cell) && !/^-[\d.,]+(e[+-]\d+)?$/.test(cell))).toEqual([]);
      // A spreadsheet that assumes another separator honours a quote only at the start of one of its own cells.
      for (const assumed of [',', ';', '\t', '|'].filter((each) => each !== separator)) {
        const form = new RegExp(`(?:"((?:[^"]|"")*)")?([^${assumed}\r\n]*)`, 'g');
        const split = [...written.slice(1).matchAll(form)].map(([, quoted = '', rest]) => quoted + rest);
        expect(split.filter((cell) => /^ *[=+\-@]/.test(cell) && !/^ -\d/.test(cell))).toEqual([]);
      }
      expect(await entriesIn(readJsonLines(fileOf(await joined(writeJsonLines([entries]))), {}))).toStrictEqual(
        entries,
      );
    }),
    inputsFor('exports'),
  );
});

it.each(['x\nkey,a,b\n1,2,3\n', 'x\nkey;a\n'])(
  'an export round-trips a text value that looks like a table: %j',
  async (value) => {
    const entries = [{ key: 'template', value }];
    expect(await csv(await joined(writeCsv(() => [entries], {})), { key: undefined })).toEqual(entries);
  },
);
