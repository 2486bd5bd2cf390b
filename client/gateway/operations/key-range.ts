/** Converts a key condition and an `ExclusiveStartKey` to the exact range of rows or index entries, so that no page skips anything. */
import type { Index } from '../../keys/indexes.ts';
import type { PlainPart } from '../../keys/key-parts.ts';
import { encodeKey } from '../../keys/keys.ts';
import { lookupBetween, type Parts } from '../../keys/space.ts';
import type { IndexDefinition, KeySchema } from '../../data/spaces/table-definition.ts';
import { rowKey } from '../../data/tables/rows.ts';
import { select, type Conditions, type Selector } from '../../ranges/selector.ts';
import { excerpt, invalidParameter, validationError } from '../api-error.ts';
import { matches, type Condition } from '../expressions/conditions.ts';
import type { Attribute, Item } from '../items/attributes.ts';
import { hasKey, partsOf, type Table } from '../tables/table.ts';

export interface KeyRange {
  readonly index: IndexDefinition | undefined;
  /** Undefined for a Scan. */
  readonly keyCondition: Condition | undefined;
  readonly startKey: Item | undefined;
  readonly reverse: boolean;
}

interface Restriction<Value> {
  readonly operator: string;
  readonly values: readonly Value[];
}

/** The operators with their operands swapped. */
const mirrored: Record<string, string> = { '=': '=', '<': '>', '<=': '>=', '>': '<', '>=': '<=' };

function collect(condition: Condition, found: Map<string, Restriction<Attribute>>): void {
  const { kind } = condition;
  if (kind === 'AND') return condition.conditions.forEach((each) => collect(each, found));
  if (!('operands' in condition) || !(kind in mirrored || kind === 'BETWEEN' || kind === 'begins_with'))
    throw validationError(`Invalid operator used in KeyConditionExpression: ${kind}`);
  const isSwapped = kind in mirrored && condition.operands[0]?.kind === 'value';
  const [subject, ...others] = isSwapped ? condition.operands.toReversed() : condition.operands;
  const values = others.flatMap((each) => (each.kind === 'value' ? [each.value] : []));
  if (subject?.kind !== 'path' || values.length < others.length)
    throw validationError(
      `Invalid condition in KeyConditionExpression: ${kind} must compare one key attribute with values`,
    );
  if (subject.path.length > 1)
    throw validationError('KeyConditionExpressions cannot have conditions on nested attributes');
  if (found.has(subject.path[0]))
    throw validationError('KeyConditionExpressions must only contain one condition per key');
  found.set(subject.path[0], { operator: isSwapped ? mirrored[kind]! : kind, values });
}

/** The conditions on the first key attributes, in their order. All but the last are equalities. */
function restrictionsOf(condition: Condition, { key, partitionLength }: KeySchema): Restriction<PlainPart[]>[] {
  const found = new Map<string, Restriction<Attribute>>();
  collect(condition, found);
  const length = Math.max(partitionLength, key.findLastIndex(({ name }) => found.has(name)) + 1);
  const restrictions = key.slice(0, length).map((attribute, i) => {
    const { name, type } = attribute;
    const { operator = '', values = [] } = found.get(name) ?? {};
    found.delete(name);
    if (i < partitionLength && operator === '')
      throw validationError(`Query condition missed key schema element: ${name}`);
    if (i < partitionLength && operator !== '=') throw validationError('Query key condition not supported');
    if (i < length - 1 && operator !== '=')
      throw validationError(
        `RANGE key attributes ${name} must have equality conditions specified in the query ` +
          `because a condition is present on key attribute ${key[length - 1]?.name}`,
      );
    if (values.some((value) => value[type] === undefined))
      throw invalidParameter('Condition parameter type does not match schema type');
    return { operator, values: values.map((value) => partsOf(attribute, value)) };
  });
  const [other] = found.keys();
  if (other === undefined) return restrictions;
  if (length < key.length) throw validationError(`Query condition missed key schema element: ${key[length]?.name}`);
  throw validationError(`Query key condition not supported: ${excerpt(other)} is not a key attribute`);
}

/** `first` and `last` give the inclusive bounds of the keys whose leading attributes have these values. */
function conditionsOf(
  restrictions: readonly Restriction<PlainPart[]>[],
  first: (values: PlainPart[][]) => Parts,
  last: (values: PlainPart[][]) => Parts,
): Conditions<Parts> {
  const fixed = restrictions.slice(0, -1).map(({ values }) => values[0]!);
  const { operator, values } = restrictions.at(-1)!;
  const low = [...fixed, values[0]!];
  if (operator === 'begins_with') return { startsWith: first(low) };
  if (operator === '<') return { start: first(fixed), end: first(low) };
  if (operator === '<=') return { start: first(fixed), through: last(low) };
  if (operator === '>') return { after: last(low), through: last(fixed) };
  if (operator === '>=') return { start: first(low), through: last(fixed) };
  return { start: first(low), through: last([...fixed, values.at(-1)!]) };
}

/** The rows of an index have passed the schema, and those of the table have not. */
export function selectorOf(table: Table, { index, keyCondition, startKey, reverse }: KeyRange): Selector {
  const restrictions = keyCondition && restrictionsOf(keyCondition, index ?? table.definition);
  if (startKey !== undefined) {
    if (
      Object.keys(startKey).length !== table.keyNamesIn(index).length ||
      !hasKey(startKey, [...table.definition.key, ...(index?.key ?? [])])
    )
      throw validationError('The provided starting key is invalid: The provided key element does not match the schema');
    if (!matches(keyCondition, startKey))
      throw validationError('The provided starting key is outside query boundaries based on provided conditions');
  }
  const startRow = startKey && [...table.keyOfItem(startKey)];
  const side = reverse ? 'end' : 'after';
  if (index === undefined) {
    const isWhole = (values: PlainPart[][]): boolean => values.length === table.keyNames.length;
    const first = (values: PlainPart[][]): Parts => rowKey(table.name, isWhole(values) ? values : [...values, []]);
    const last = (values: PlainPart[][]): Parts => (isWhole(values) ? first(values) : [...first(values), false]);
    return {
      ...(restrictions ? conditionsOf(restrictions, first, last) : table.rows),
      ...(startRow && { [side]: startRow }),
    };
  }
  const entries = table.space.indexes.find(({ name }) => name === index.name) as Index;
  const first = (values: PlainPart[][]): Parts => entries.keyOf(values.flat());
  // `false` sorts after the parts of further attributes, but before the `true` that continues a long number.
  const conditions = restrictions
    ? conditionsOf(restrictions, first, (values) => [...first(values), false])
    : { startsWith: first([]) };
  if (startKey !== undefined && startRow !== undefined) {
    const values = index.key.map((attribute) => partsOf(attribute, startKey[attribute.name]!));
    conditions[side] = [...first(values), Buffer.from(encodeKey(startRow), 'latin1')];
  }
  return lookupBetween(table.space, entries, select(conditions, 1).range);
}
