/** Translates the parameters that preceded expressions. Older mappers, such as Java's DynamoDBMapper, still send them. */
import { z } from 'zod';
import { invalidParameter } from '../api-error.ts';
import { typeOf } from '../items/attributes.ts';
import type { AttributeParser } from '../items/parse.ts';
import { anyObject, attributeName, entriesOf, listOf } from '../shapes.ts';
import type { Comparison, Condition, Operand } from './conditions.ts';
import { problemWith } from './parser.ts';
import { addPath, type PathTree } from './paths.ts';
import type { Update } from './updates.ts';

const operators = {
  EQ: ['=', 1],
  NE: ['<>', 1],
  LT: ['<', 1],
  LE: ['<=', 1],
  GT: ['>', 1],
  GE: ['>=', 1],
  BETWEEN: ['BETWEEN', 2],
  IN: ['IN', 1],
  NULL: ['attribute_not_exists', 0],
  NOT_NULL: ['attribute_exists', 0],
  BEGINS_WITH: ['begins_with', 1],
  CONTAINS: ['contains', 1],
  NOT_CONTAINS: ['contains', 1],
} as const satisfies Record<string, [kind: Comparison['kind'], values: number]>;

const comparison = z.strictObject({
  ComparisonOperator: z.enum(Object.keys(operators) as (keyof typeof operators)[]),
  AttributeValueList: listOf(anyObject, 0, 100).optional(),
});
const expectation = comparison.extend({ Value: anyObject, Exists: z.boolean() }).partial();
const change = z.strictObject({ Action: z.enum(['ADD', 'PUT', 'DELETE']), Value: anyObject }).partial();

export const legacy = {
  comparisons: entriesOf(attributeName, comparison, 300).optional(),
  expectations: entriesOf(attributeName, expectation, 300).optional(),
  changes: entriesOf(attributeName, change, 2_000).optional(),
  names: listOf(attributeName, 1, 2_000).optional(),
  junction: z.enum(['AND', 'OR']).optional(),
};

export type Legacy = { [Name in keyof typeof legacy]: z.output<(typeof legacy)[Name]> };

export function legacyCondition(
  entries: Legacy['expectations'],
  junction: Legacy['junction'],
  parser: AttributeParser,
): Condition | undefined {
  if (entries === undefined || entries.length === 0) return undefined;
  const conditions = entries.map(([name, { ComparisonOperator, AttributeValueList, Value, Exists }]): Condition => {
    if (ComparisonOperator === undefined ? AttributeValueList : Exists !== undefined || (Value && AttributeValueList))
      throw invalidParameter(
        `Give either Exists and Value, or ComparisonOperator and AttributeValueList, for the attribute ${name}`,
      );
    const operator = ComparisonOperator ?? (Exists === false ? 'NULL' : 'EQ');
    const [kind, count] = operators[operator];
    const given = AttributeValueList ?? (Value === undefined ? [] : [Value]);
    if (kind === 'IN' ? given.length < count : given.length !== count)
      throw invalidParameter(`Invalid number of argument(s) for the ${operator} ComparisonOperator`);
    const path: Operand = { kind: 'path', path: [name] };
    const operands = [path, ...given.map((each): Operand => ({ kind: 'value', value: parser.attribute(each) }))];
    const problem = problemWith(kind, operands);
    if (problem !== undefined) throw invalidParameter(problem);
    if (operator !== 'NOT_CONTAINS') return { kind, operands };
    return {
      kind: 'NOT',
      conditions: [
        { kind, operands },
        { kind: 'attribute_not_exists', operands: [path] },
      ],
    };
  });
  return { kind: junction ?? 'AND', conditions };
}

export function legacyUpdate(entries: NonNullable<Legacy['changes']>, parser: AttributeParser): Update {
  const update: Update = new Map();
  for (const [name, { Action: kind = 'PUT', Value }] of entries) {
    const value = Value && parser.attribute(Value);
    if (value === undefined) {
      if (kind !== 'DELETE') throw invalidParameter(`The ${kind} action for the attribute ${name} needs a Value`);
      addPath(update, [name], { kind: 'REMOVE' });
      continue;
    }
    const operand: Operand = { kind: 'value', value };
    if (problemWith(kind, [operand]) !== undefined && !(kind === 'ADD' && value.L !== undefined))
      throw invalidParameter(`${kind} action is not supported for the type ${typeOf(value)}`);
    addPath(update, [name], kind === 'PUT' ? { kind: 'SET', operand } : { kind, value });
  }
  return update;
}

export function legacyProjection(names: readonly string[]): PathTree {
  const tree: PathTree = new Map();
  for (const name of names)
    if (addPath(tree, [name], null) !== undefined) throw invalidParameter(`Duplicate value in attribute name: ${name}`);
  return tree;
}
