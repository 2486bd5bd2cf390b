/**
 * Recognizes schemas that only limit a number to a range, which a node can enforce as bounds.
 * Standard Schema does not describe checks, and JSON Schema silently drops refinements, so this reads the definitions of zod 4.
 */

export interface NumberRange {
  readonly type: 'number' | 'bigint';
  /** For the type `number`. */
  isInteger: boolean;
  /** Inclusive, and of the range's type. */
  min?: number | bigint;
  max?: number | bigint;
}

interface ZodNode {
  readonly _zod?: { readonly def?: Definition };
}

interface Definition {
  readonly type?: string;
  readonly innerType?: ZodNode;
  readonly checks?: readonly ZodNode[];
  readonly check?: string;
  readonly format?: string;
  readonly value?: unknown;
  readonly inclusive?: boolean;
}

const integerFormats = new Map([
  ['safeint', [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]],
  ['int32', [-(2 ** 31), 2 ** 31 - 1]],
  ['uint32', [0, 2 ** 32 - 1]],
]);

/** Undefined for any schema with a part that is not known here. */
export function rangeOf(schema: unknown): NumberRange | undefined {
  const definition = (schema as ZodNode | undefined)?._zod?.def;
  if (definition === undefined) return undefined;
  const { type, innerType, checks = [] } = definition;
  if (type === 'default' || type === 'optional' || type === 'nullable')
    return checks.length === 0 ? rangeOf(innerType) : undefined;
  if (type !== 'number' && type !== 'bigint') return undefined;
  const range: NumberRange = { type, isInteger: false };
  // A format such as z.int() is its own first check.
  const all = [...(definition.check === undefined ? [] : [definition]), ...checks.map((check) => check._zod?.def)];
  return all.every((check) => check !== undefined && narrow(range, check)) ? range : undefined;
}

/** False if the check is not a bound or an integer format. */
function narrow(range: NumberRange, { check, format = '', value, inclusive }: Definition): boolean {
  const atLeast = (min: number | bigint): void =>
    void (range.min = (range.min ?? min) > min ? (range.min ?? min) : min);
  const atMost = (max: number | bigint): void => void (range.max = (range.max ?? max) < max ? (range.max ?? max) : max);
  const [min, max] = integerFormats.get(format) ?? [];
  if (check === 'number_format' && min !== undefined && max !== undefined) {
    range.isInteger = true;
    atLeast(min);
    atMost(max);
    return true;
  }
  if (typeof value !== range.type || (typeof value === 'number' && !Number.isFinite(value))) return false;
  const bound = value as number | bigint;
  if (check === 'greater_than') atLeast(inclusive === true ? bound : neighbour(bound, 1));
  else if (check === 'less_than') atMost(inclusive === true ? bound : neighbour(bound, -1));
  else return false;
  return true;
}

/** The next greater or smaller value of the same type. */
function neighbour(value: number | bigint, direction: 1 | -1): number | bigint {
  if (typeof value === 'bigint') return value + BigInt(direction);
  if (value === 0) return direction * Number.MIN_VALUE;
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  view.setBigInt64(0, view.getBigInt64(0) + BigInt(direction * Math.sign(value)));
  return view.getFloat64(0);
}

/** Whether bounds suffice to keep a value in the range when this operand is applied to it. */
export function fitsRange(range: NumberRange | undefined, operand: unknown): boolean {
  return range !== undefined && typeof operand === range.type && (!range.isInteger || Number.isSafeInteger(operand));
}
