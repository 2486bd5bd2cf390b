/** Reads what a schema of zod, valibot or arktype does to the fields of an index. */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { tryOr } from '../wire/try-or.ts';
import { encodeValue } from '../wire/values/values.ts';
import { valueAt } from './field-paths.ts';
import type { FieldTraits } from './index-fields.ts';
import type { Schema } from './schema.ts';
import {
  depthMax,
  fieldsOf,
  innerOf,
  isPart,
  openTypes,
  optionsOf,
  partsOf,
  typeOf,
  variantOf,
  vendors,
  type Parts,
} from './schema-fields.ts';

type Path = readonly string[];

interface Findings {
  isTransformed: boolean;
  readonly defaults: (() => unknown)[];
}

const typesWithoutFields = 'string number bigint boolean date enum literal picklist set map null never'.split(' ');
/** Valibot calls these transformations, but they change only the type. */
const typeActions = ['brand', 'flavor', 'readonly'];
const changingChecks = ['overwrite', 'trim', 'toLowerCase', 'toUpperCase'];

/** `stripped` is the first of the paths at which the schema's output never has a value. */
export function traitsOf(schema: Schema, paths: readonly Path[]): FieldTraits & { readonly stripped?: string } {
  const findings: Findings[] = [];
  for (const path of paths) {
    const found: Findings = { isTransformed: false, defaults: [] };
    // A lazy part can name a schema that its module has not defined yet.
    const isKept = vendors.includes(schema['~standard'].vendor)
      ? tryOr(() => visit(schema as unknown as Parts, path, found, 0), undefined)
      : undefined;
    found.isTransformed ||= isKept === undefined;
    if (isKept === false && !found.isTransformed) return { isTransformed: false, stripped: path.join('.') };
    findings.push(found);
  }
  const isTransformed = findings.some((found) => found.isTransformed);
  if (isTransformed || findings.every(({ defaults }) => defaults.length === 0)) return { isTransformed };
  const describe = (): string =>
    hash('sha256', encodeValue(findings.map(({ defaults }) => defaults.map(describeDefault)))).slice(0, 16);
  let described: string | undefined;
  return { isTransformed, defaults: () => (described ??= tryOr(describe, '')) };
}

/** A generated default, such as a random id, has no value to compare. */
function describeDefault(produce: () => unknown): unknown {
  const value = produce();
  return isDeepStrictEqual(value, produce()) ? [value] : 'generated';
}

/** Returns whether the output can have a value at the path, unless it is transformed. */
function visit(schema: Parts, path: Path, found: Findings, depth: number): boolean {
  const parts = partsOf(schema);
  const isUnreadable = depth > depthMax || ((parts['getter'] as (() => unknown) | undefined)?.length ?? 0) > 0;
  found.isTransformed ||= isUnreadable || transforms(parts);
  if (found.isTransformed) return true;
  if (parts['kind'] === 'validation' || parts['kind'] === 'metadata' || parts['kind'] === 'transformation')
    return false;
  if ('defaultValue' in parts || parts['default'] !== undefined) {
    found.defaults.push(() => {
      const value = parts['defaultValue'] ?? parts['default'];
      return valueAt(typeof value === 'function' ? (value as () => unknown)() : value, path);
    });
  }
  const visitAll = (inner: readonly Parts[], rest: Path): boolean =>
    inner.map((each) => visit(each, rest, found, depth + 1)).includes(true);
  const { wrapped, elements } = innerOf(schema);
  const around = [...wrapped, ...optionsOf(schema)];
  const isInInner = visitAll(around, path);
  const [step, ...rest] = path;
  if (step === undefined) return visitAll(elements, []) || true;
  const type = typeOf(parts);
  const [object] = variantOf(schema, elements, () => []);
  const field = object && fieldsOf(parts).find(([name]) => name === step)?.[1];
  if (isPart(field)) return visitAll([field], rest) || isInInner;
  if (object !== undefined && object.each === undefined) return object.isLoose === true || isInInner;
  const isArray = type === 'array' || type.includes('tuple') || schema['kind'] === 'sequence';
  if (isArray && step === 'length') return true;
  if (typesWithoutFields.includes(type) || (isArray && !/^\d+$/.test(step))) return isInInner;
  if (elements.length > 0) return visitAll(elements, rest) || isInInner;
  return isInInner || around.length === 0 || openTypes.includes(type);
}

function transforms(parts: Parts): boolean {
  const type = typeOf(parts);
  const { checks = [], effect, kind } = parts as { checks?: Parts[]; effect?: Parts; kind?: string };
  return (
    type === 'transform' ||
    type === 'catch' ||
    parts['coerce'] === true ||
    (parts['morphs'] ?? parts['fallback'] ?? parts['reverseTransform']) !== undefined ||
    (effect !== undefined && effect['type'] !== 'refinement') ||
    (kind === 'transformation' && !typeActions.includes(type)) ||
    checks.some((check) => changingChecks.includes(String(partsOf(check)['check'] ?? check['kind'])))
  );
}
