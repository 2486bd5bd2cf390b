/** Random items and expressions over a few names, so that paths often exist. */
import * as fc from 'fast-check';

type Text = fc.Arbitrary<string>;

const text = (strings: TemplateStringsArray, ...parts: Text[]): Text =>
  fc.tuple(...parts).map((values) => String.raw(strings, ...values));
const listOf = (part: Text): Text => fc.array(part, { minLength: 1, maxLength: 2 }).map((parts) => parts.join(', '));

export function attributeOf(names: Text, scalars: Record<'S' | 'N' | 'B', Text>) {
  return fc.letrec((tie) => ({
    attribute: fc.oneof(
      { maxDepth: 3 },
      ...Object.entries(scalars).flatMap(([type, scalar]) => [
        { arbitrary: scalar.map((each) => ({ [type]: each })), weight: 2 },
        fc.uniqueArray(scalar, { minLength: 1, maxLength: 3 }).map((members) => ({ [`${type}S`]: members })),
      ]),
      fc.constantFrom({ BOOL: true }, { BOOL: false }, { NULL: true }),
      { arbitrary: fc.array(tie('attribute'), { maxLength: 3 }).map((L) => ({ L })), weight: 2 },
      {
        arbitrary: fc
          .array(fc.tuple(names, tie('attribute')), { maxLength: 2 })
          .map((entries) => ({ M: Object.fromEntries(entries) })),
        weight: 3,
      },
    ),
  })).attribute;
}

const scalars = {
  S: fc.constantFrom('a', 'ab', 'N'),
  N: fc.constantFrom('-1', '0.1', '2', '10'),
  B: fc.constantFrom('YQ==', 'YWI='),
};
const attribute = attributeOf(fc.constantFrom('a', 'b'), scalars);
const S = fc.record({ S: scalars.S });
const N = fc.record({ N: scalars.N });
const L = fc.record({ L: fc.array(attribute, { maxLength: 3 }) });
const SS = fc.record({ SS: fc.uniqueArray(scalars.S, { minLength: 1, maxLength: 3 }) });

export const item = fc.record({
  a: attribute,
  s: S,
  n: N,
  l: L,
  t: SS,
  m: fc.record({ M: fc.record({ a: attribute, n: N }) }),
});
export const values = fc.record({ ':a': attribute, ':s': S, ':n': N, ':l': L, ':t': SS });

const path = fc.constantFrom('a', 's', 'n', 'l', 't', 'm', 'x', 'a.b', 'a[0]', 'l[0]', 'l[1]', 'm.a', 'm.n', 'm.x');
const scalar = fc.constantFrom(':s', ':n');
const value = fc.constantFrom(':a', ':s', ':n', ':l', ':t');
const comparator = fc.constantFrom('=', '<>', '<', '<=', '>', '>=');
const comparison = fc.oneof(
  text`${path} ${comparator} ${scalar}`,
  text`n ${comparator} m.n`,
  text`size(${path}) ${comparator} :n`,
  text`${path} between :n and m.n`,
  text`${path} IN (${listOf(scalar)})`,
  text`attribute_exists(${path})`,
  text`attribute_not_exists(${path})`,
  text`attribute_type(${path}, :s)`,
  text`begins_with(${path}, :s)`,
  text`contains(${path}, ${scalar})`,
);

function conditionOf(depth: number): Text {
  if (depth === 0) return fc.oneof(comparison, text`NOT ${comparison}`);
  const inner = conditionOf(depth - 1);
  return fc.oneof(inner, text`${inner} AND ${inner}`, text`${inner} OR ${inner}`, text`(${inner} or ${inner})`);
}

const assigned = fc.oneof(
  value,
  path,
  text`if_not_exists(${path}, ${value})`,
  text`${path} + :n`,
  text`:n - n`,
  text`list_append(:l, l)`,
);
const clause = fc.oneof(
  text`SET ${path} = ${assigned}`,
  text`REMOVE ${path}`,
  text`ADD ${path} ${fc.constantFrom(':n', ':t')}`,
  text`DELETE ${path} :t`,
);

export const expressions = {
  ConditionExpression: conditionOf(2),
  UpdateExpression: fc.oneof(clause, text`${clause} ${clause}`),
  ProjectionExpression: listOf(path),
};

/** The parameters for an expression, with only the values that it uses. */
export function parametersOf(parameter: string, expression: string, all: object) {
  const used = Object.entries(all).filter(([name]) => expression.includes(name));
  return {
    [parameter]: expression,
    ExpressionAttributeValues: used.length === 0 ? undefined : Object.fromEntries(used),
  };
}

export const withSortedSets = (value: unknown) =>
  JSON.parse(JSON.stringify(value), (name, each) => (/^[SNB]S$/.test(name) ? each.sort() : each));
