/** Evaluates conditions and filters. */
import {
  bytesOf,
  canonicalText,
  compare,
  contentOf,
  identityOf,
  isEqual,
  membersOf,
  remembered,
  scalarOf,
  typeOf,
} from '../items/attributes.ts';
import type { Attribute, Item } from '../items/attributes.ts';
import { resolve, type Path } from './paths.ts';

export type Operand =
  | { readonly kind: 'path'; readonly path: Path }
  | { readonly kind: 'value'; readonly value: Attribute }
  | { readonly kind: 'size' | 'if_not_exists' | 'list_append' | '+' | '-'; readonly operands: readonly Operand[] };

export interface Comparison {
  readonly kind: keyof typeof tests;
  readonly operands: readonly Operand[];
}

export type Condition = Comparison | { readonly kind: 'AND' | 'OR' | 'NOT'; readonly conditions: readonly Condition[] };

type Found = Attribute | undefined;

const tests = {
  '=': ([a, b]) => isEqual(a, b),
  '<>': ([a, b]) => !isEqual(a, b),
  '<': ([a, b]) => compare(a, b) < 0,
  '<=': ([a, b]) => compare(a, b) <= 0,
  '>': ([a, b]) => compare(a, b) > 0,
  '>=': ([a, b]) => compare(a, b) >= 0,
  BETWEEN: ([a, low, high]) => compare(a, low) >= 0 && compare(a, high) <= 0,
  IN: ([a, ...others]) => others.some((other) => isEqual(other, a)),
  attribute_exists: ([a]) => a !== undefined,
  attribute_not_exists: ([a]) => a === undefined,
  attribute_type: ([a, type]) => a !== undefined && typeOf(a) === type?.S,
  begins_with: ([a, b]) => beginsWith(a, b),
  contains: ([a, b]) => a !== undefined && b !== undefined && contains(a, b),
} satisfies Record<string, (operands: Found[]) => boolean>;

export function matches(condition: Condition | undefined, item: Item): boolean {
  if (condition === undefined) return true;
  if ('operands' in condition) return tests[condition.kind](condition.operands.map((each) => valueOf(each, item)));
  if (condition.kind === 'AND') return condition.conditions.every((each) => matches(each, item));
  return condition.conditions.some((each) => matches(each, item)) === (condition.kind === 'OR');
}

/** The most characters that `contains` would search. */
export function searchedLength(condition: Condition, item: Item): number {
  if ('conditions' in condition) return condition.conditions.reduce((sum, each) => sum + searchedLength(each, item), 0);
  const whole = condition.kind === 'contains' ? valueOf(condition.operands[0]!, item) : undefined;
  return (whole?.S ?? whole?.B ?? '').length;
}

/** The top-level attributes that a condition reads. */
export function namesIn(node: Condition | Operand | undefined): string[] {
  if (node === undefined || node.kind === 'value') return [];
  if (node.kind === 'path') return [node.path[0]];
  return 'operands' in node ? node.operands.flatMap(namesIn) : node.conditions.flatMap(namesIn);
}

function valueOf(operand: Operand, item: Item): Found {
  if (operand.kind === 'value') return operand.value;
  if (operand.kind === 'path') return resolve(item, operand.path);
  // `size` is the only function that the parser allows here.
  const found = valueOf(operand.operands[0]!, item);
  return found && lengthOf(found);
}

const elementsOf = remembered((of) => new Set(membersOf(of) ?? of.L?.map(canonicalText)));
const lengthOf = remembered((of): Found => {
  const content = of.S ?? of.L ?? membersOf(of) ?? (of.M && Object.keys(of.M)) ?? (of.B && bytesOf(of.B));
  return content === undefined ? undefined : { N: String(content.length) };
});

function beginsWith(whole: Found, start: Found): boolean {
  if (whole?.S !== undefined && start?.S !== undefined) return whole.S.startsWith(start.S);
  return whole?.B !== undefined && start?.B !== undefined && contentOf(whole).startsWith(contentOf(start));
}

function contains(whole: Attribute, part: Attribute): boolean {
  if (whole.L !== undefined) return elementsOf(whole).has(identityOf(part));
  if (`${typeOf(part)}S` in whole) return elementsOf(whole).has(scalarOf(part)!);
  if (whole.S !== undefined && part.S !== undefined) return includes(whole.S, part.S);
  return whole.B !== undefined && part.B !== undefined && includes(contentOf(whole), contentOf(part));
}

/** V8's search is linear only for parts of up to 250 characters, so longer ones use that of Knuth, Morris and Pratt. */
function includes(whole: string, part: string): boolean {
  if (part.length <= 250 || part.length > whole.length) return whole.includes(part);
  const borders = new Int32Array(part.length);
  const extend = (matched: number, code: number): number => {
    while (matched > 0 && part.charCodeAt(matched) !== code) matched = borders[matched - 1]!;
    return part.charCodeAt(matched) === code ? matched + 1 : 0;
  };
  for (let at = 1; at < part.length; at++) borders[at] = extend(borders[at - 1]!, part.charCodeAt(at));
  let matched = 0;
  for (let at = 0; at < whole.length && matched < part.length; at++) matched = extend(matched, whole.charCodeAt(at));
  return matched === part.length;
}
