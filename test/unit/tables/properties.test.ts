import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ApiError } from '../../../client/gateway/api-error.ts';
import { matches } from '../../../client/gateway/expressions/conditions.ts';
import { project } from '../../../client/gateway/expressions/paths.ts';
import { parseExpressions } from '../../../client/gateway/expressions/request.ts';
import { applyUpdate } from '../../../client/gateway/expressions/updates.ts';
import { sizeOf } from '../../../client/gateway/items/attributes.ts';
import { AttributeParser, parseItem, parseNumber } from '../../../client/gateway/items/parse.ts';
import { toAttribute, toItem, toValue } from '../../../client/gateway/items/values.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { Big, decimalOfParts, numberParts } from '../../../client/data/tables/numbers.ts';
import { decodeValue, encodeValue } from '../../../client/wire/values/values.ts';
import { attributeOf, expressions, item, parametersOf, values, withSortedSets } from './arbitraries.ts';

const runs = { seed: 1, numRuns: 1_500 };
const digits = fc.oneof(
  fc.bigInt(-(10n ** 37n), 10n ** 37n),
  fc.bigInt(-999n, 999n).map((n) => n * 10n ** 30n),
);
const exponent = fc.integer({ min: -130, max: 88 });

function run(request, before) {
  const { condition, update, projection } = parseExpressions(request, 'ConditionExpression');
  return matches(condition, before) && project(update ? applyUpdate(update, before).item : before, projection);
}

test('numeric keys keep every digit and their order, whatever part follows', async () => {
  const property = fc.property(digits, fc.oneof(fc.bigInt(-9n, 9n), digits), exponent, (base, distance, e) => {
    const a = parseNumber(`${base}e${e}`);
    const b = parseNumber(`${base + distance}e${e}`);
    expect(decimalOfParts(numberParts(b))).toBe(b);
    expect(encodeKey([...numberParts(a), Infinity]) < encodeKey([...numberParts(b), ''])).toBe(Big(a).lt(b));
  });
  await fc.assert(property, runs);
});

test('every attribute is read as it was written, whatever it replaces', async () => {
  const attribute = attributeOf(fc.constantFrom('a', '__proto__', '$decimal', '$object', '$set', '$map'), {
    S: fc.oneof(fc.string({ unit: 'binary' }), fc.constant('1.5')),
    N: fc.tuple(digits, exponent).map(([n, e]) => parseNumber(`${n}e${e}`)),
    B: fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('base64')),
  });
  const property = fc.property(attribute, attribute, (given, old) => {
    const parser = new AttributeParser();
    const stored = encodeValue(toValue(parser.attribute(given), toValue(old)));
    expect(JSON.stringify(withSortedSets(toAttribute(decodeValue(stored))))).toBe(
      JSON.stringify(withSortedSets(given)),
    );
    expect(parser.size).toBe(sizeOf(given));
  });
  await fc.assert(property, runs);
});

test('a value that is read and written back keeps its types', async () => {
  const leaves = [
    fc.string(),
    fc.bigInt(),
    fc.double().map((n) => n + 0),
    fc.date({ noInvalidDate: true }),
    fc.uint8Array(),
    fc.constant(null),
  ];
  const property = fc.property(fc.anything({ values: leaves, withMap: true, withSet: true, maxDepth: 2 }), (value) => {
    expect(encodeValue(toValue(toAttribute(value), value)).join()).toBe(encodeValue(value).join());
  });
  await fc.assert(property, runs);
});

test.each(Object.entries(expressions))(
  'a damaged %s is evaluated or refused, and never changes its input',
  async (parameter, expression) => {
    const insertion = fc.oneof(
      fc.constantFrom(...'()[].,#:=<+- ', '', ' NOT ', 'size(', 'constructor(', ' SET ', ':a'),
      fc.string({ unit: 'binary', maxLength: 2 }),
    );
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(4), insertion), { minLength: 1, maxLength: 2 });
    const outcomes = new Set();
    for (const [valid, changes, before, all] of await fc.sample(fc.tuple(expression, edits, item, values), runs)) {
      const text = changes.reduce(
        (s, [at, cut, added]) => s.slice(0, at % s.length) + added + s.slice((at % s.length) + cut),
        valid,
      );
      const original = JSON.stringify([before, all]);
      try {
        parseItem(run(parametersOf(parameter, text, all), before) || {});
        outcomes.add('evaluated');
      } catch (error) {
        outcomes.add(error instanceof ApiError ? error.type : `${text}: ${error}`);
      }
      expect(JSON.stringify([before, all])).toBe(original);
    }
    expect(outcomes).toEqual(new Set(['evaluated', 'ValidationException']));
  },
);

test('operands and list positions refer to the item before the update', () => {
  const UpdateExpression = 'REMOVE l[0], l[2] SET a = b, b = a, l[9] = a, l[1] = l[0], l[7] = b';
  expect(run({ UpdateExpression }, toItem({ a: 'a', b: 'b', l: [0, 1, 2, 3] }))).toEqual(
    toItem({ a: 'b', b: 'a', l: [0, 3, 'b', 'a'] }),
  );
});

test('sets are written in ascending order', () => {
  const before = parseItem({ s: { SS: ['b', ''] }, n: { NS: ['10', '-1'] } });
  const request = parametersOf('UpdateExpression', 'ADD n :n', { ':n': { NS: ['9'] } });
  expect(run(request, before)).toEqual({ s: { SS: ['', 'b'] }, n: { NS: ['-1', '9', '10'] } });
});

test('lists, maps and sets are compared by content', () => {
  const isEqual = (a, b) => run({ ConditionExpression: 'a = b' }, toItem({ a, b })) !== false;
  expect(isEqual([{ x: new Set([1, 2]), y: null }], [{ y: null, x: new Set([2, 1]) }])).toBe(true);
  for (const [a, b] of [
    [[1], [1, 2]],
    [{ x: 1 }, { x: 1, y: 1 }],
    [new Set([1]), new Set(['1'])],
    [new Set([1, 2]), new Set([1, 3])],
  ])
    expect([isEqual(a, b), isEqual(b, a)]).toEqual([false, false]);
});

test('a condition goes through an attribute once, however often it names it', () => {
  const passes = (times: number) => {
    let count = 0;
    const M = new Proxy({}, { ownKeys: () => (count++, []) });
    const ConditionExpression = Array(times).fill('a = b OR size(a) = b OR contains(l, b)').join(' OR ');
    run({ ConditionExpression }, { a: { M }, l: { L: [{ M }] }, ...toItem({ b: { x: 1 } }) });
    return count;
  };
  expect([passes(1), passes(50)]).toEqual([3, 3]);
});

test('input beyond a limit is refused', () => {
  const nested = (depth: number) => JSON.parse(`${'{"L":['.repeat(depth)}{"S":""}${']}'.repeat(depth)}`);
  const before = parseItem({
    deep: nested(31),
    m: { M: {} },
    big: { S: 'x'.repeat(300_000) },
    n: { N: '1e38' },
    one: { N: '1' },
  });
  expect(() => parseItem({ a: nested(100_000) })).toThrow('Nesting');
  expect(() => parseItem({ a: { L: Array(1e6) } })).toThrow('Item size');
  expect(() => parseItem({ a: { N: `1e${'9'.repeat(400)}` } })).toThrow('overflow');
  for (const [parameter, text, message] of [
    ['ConditionExpression', '('.repeat(4_096), 'nested more'],
    ['ConditionExpression', '('.repeat(4_097), 'Expression size'],
    ['ConditionExpression', `a IN (${Array(9).fill(':v')})`, '2 MB'],
    ['UpdateExpression', 'SET m.a = deep', 'Nesting'],
    ['UpdateExpression', 'SET a = big', 'Item size'],
    ['UpdateExpression', 'SET n = n + one', '38 significant'],
  ])
    expect(() => run(parametersOf(parameter, text, { ':v': before.big }), before)).toThrow(message);
});
