/**
 * Hashes an index function with all that it depends on: its helpers, the constants that they capture, and the schema's conversions
 * of its fields. The hashes are stored, so a change of these rules makes every program count as another build.
 */
import { hash } from 'node:crypto';
import { types } from 'node:util';
import type { SourceHashes } from '../../formats/space-record.ts';
import { conversionsIn } from './conversions.ts';
import {
  functionsMax,
  hashOf,
  isNative,
  isObject,
  textOf,
  builtInNameOf,
  isEnvironment,
  isStandardGlobal,
  scopesOf,
  sourceOf,
  type Variables,
} from './scopes.ts';
import { Syntax, type Reference } from './syntax.ts';
import { Computation, termsOf } from './computation.ts';

const valuesMax = 1_000_000;

/** The built-ins that can read fields without their names. */
const enumerations = /^(?:Object|Reflect|JSON|URLSearchParams|url|util|querystring|native|\.hasOwnProperty)\b/;

/** A program may call `space()` again for each request. */
const syntaxes = new Map<string, Syntax>();
const syntaxesMax = 2_000;

function syntaxOf(fn: unknown, includesThrown = false): Syntax {
  const source = sourceOf(fn);
  const key = `${includesThrown} ${source}`;
  if (syntaxes.size === syntaxesMax) syntaxes.clear();
  if (!syntaxes.has(key)) syntaxes.set(key, new Syntax(source, includesThrown));
  return syntaxes.get(key) as Syntax;
}

class Description {
  readonly code: unknown[] = [];
  /** With their positions in the code. */
  readonly literals: [number, string][] = [];
  /** Includes the literals, because a bundler can put a constant in the place of its name. */
  readonly captured: string[] = [];
  /** What depends on the machine, or on the release of the runtime. */
  readonly settings: unknown[] = [];
  /** The captured values may differ between two runs of one program. */
  hasState = false;
  isPartial = false;
  /** Leaves out all captured values but functions. */
  isOutline = false;
  includesThrown = false;
  readsCaughtError = false;
  #computesNames = false;
  readonly #seen = new Map<unknown, number>();
  #functions = 0;

  get stable(): unknown[] {
    return [this.code, this.hasState || this.isPartial ? this.literals : this.captured];
  }

  /** Whether the code names the field, or can read fields that it does not name. */
  mayRead(name: string): boolean {
    const isRead = (token: unknown): boolean => token === `.${name}` || enumerations.test(String(token));
    return this.#computesNames || this.code.some(isRead) || this.captured.includes(textOf(name));
  }

  skip(value: unknown): void {
    this.#seen.set(value, this.#seen.size);
  }

  add(value: unknown): void {
    if (this.isOutline && typeof value !== 'function') return;
    if (this.captured.length > valuesMax) throw new RangeError('The function captures too many values.');
    if (!isObject(value) || types.isRegExp(value)) return void this.captured.push(textOf(value));
    if (this.#seen.has(value)) return void this.captured.push(`again ${this.#seen.get(value)}`);
    const isRoot = this.#seen.size === 0;
    this.#seen.set(value, this.#seen.size);
    const builtIn = isRoot ? undefined : builtInNameOf(value);
    if (builtIn !== undefined) this.code.push(builtIn);
    else if (types.isProxy(value) || isEnvironment(value)) this.isPartial = true;
    else if (typeof value === 'function') this.#function(value);
    else this.#object(value);
  }

  #function(fn: () => unknown): void {
    if (++this.#functions > functionsMax) throw new RangeError('The function has too many helpers.');
    if (isNative(fn) && /^\w+$/.test(fn.name)) return void this.code.push(`native ${fn.name}`);
    const { tokens, ownName, mutates, isOpaque, usesThis, readsCaughtError, computesNames } = syntaxOf(
      fn,
      this.includesThrown,
    );
    this.readsCaughtError ||= readsCaughtError;
    this.#computesNames ||= computesNames;
    this.hasState ||= mutates;
    this.isPartial ||= isOpaque;
    let scopes: Variables[] | undefined;
    for (const token of tokens) {
      if (typeof token === 'string') this.code.push(token);
      else if ('value' in token) {
        this.code.push('literal');
        this.literals.push([this.code.length, textOf(token.value)]);
        this.captured.push(textOf(token.value));
      } else if (token.name === ownName) this.#follow(fn, token);
      else this.#variable(token, (scopes ??= scopesOf(fn) ?? []));
    }
    this.#properties(fn, Object.keys(fn));
    const base: unknown = Object.getPrototypeOf(fn);
    if (typeof base === 'function' && !isNative(base)) this.add(base);
    if (usesThis) this.add(fn.prototype);
  }

  #variable(reference: Reference, scopes: Variables[]): void {
    const { name, path } = reference;
    const scope = scopes.find((each) => name in each) ?? scopes.at(-1);
    if (scope === scopes.at(-1) && isStandardGlobal(name)) {
      // Whether a function logs depends on settings that change no entry.
      this.hasState ||= name === 'console';
      this.code.push([name, ...path]);
    } else if (scope === undefined) this.isPartial = true;
    else this.#follow(scope[name], reference);
  }

  /** Only the property that is read counts, because a module or a configuration has many others. */
  #follow(variable: unknown, { path, isCalled }: Reference): void {
    let [value, steps] = [variable, 0];
    for (; steps < path.length && isObject(value); steps++) {
      const next = value[path[steps] as string];
      const isMethod = isCalled && steps === path.length - 1 && typeof next === 'function';
      if (isMethod && builtInNameOf(next) === undefined && (isNative(next) || syntaxOf(next).usesThis)) break;
      value = next;
    }
    this.code.push(
      this.isOutline || (isObject(value) && !types.isRegExp(value)) ? 'captured' : 'literal',
      ...path.slice(steps).map((name) => `.${name}`),
    );
    this.add(value);
  }

  #object(value: object): void {
    const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
    const prototype = Object.getPrototypeOf(value) as object | null;
    this.captured.push(tag);
    // Each compiler has its own form of a module.
    this.hasState ||= tag === 'Module' || '__esModule' in value;
    if (types.isDate(value)) this.add(value.getTime());
    else if (ArrayBuffer.isView(value))
      this.add(hash('sha256', Buffer.from(value.buffer, value.byteOffset, value.byteLength)));
    else if (tag.startsWith('Intl.') && 'resolvedOptions' in value) {
      const { timeZone, ...others } = (value as Intl.DateTimeFormat).resolvedOptions();
      this.add(timeZone);
      this.settings.push(others);
    } else if (tag !== 'TextEncoder') {
      if (Array.isArray(value) || types.isMap(value) || types.isSet(value)) for (const each of value) this.add(each);
      else if (tag === 'Object' || tag === 'Module') this.#properties(value, Reflect.ownKeys(value));
      else this.isPartial = true;
      if (prototype !== null && !(Object.hasOwn(prototype, 'constructor') && isNative(prototype.constructor))) {
        this.hasState = true;
        this.add(prototype);
      }
    }
    this.captured.push('end');
  }

  #properties(object: object, names: readonly PropertyKey[]): void {
    for (const name of names) {
      const { get, value } = Object.getOwnPropertyDescriptor(object, name) as { get?: unknown; value?: unknown };
      this.add(name);
      this.add(get ?? value);
    }
  }
}

function describe(fill: (description: Description) => void, isOutline = false, includesThrown = false): Description {
  const description = Object.assign(new Description(), { isOutline, isPartial: isOutline, includesThrown });
  try {
    fill(description);
  } catch {
    // A limit was reached, or a getter of the application has thrown.
    // Where that happens depends on the contents of caches, but a statement must cover all processes.
    if (!isOutline) return describe(fill, true);
  }
  return description.readsCaughtError && !includesThrown && !isOutline ? describe(fill, false, true) : description;
}

/** `warmUp` calls the function, because libraries initialize themselves at their first use, and because that shows a cache. */
export function identify(
  fn: unknown,
  schema: unknown,
  warmUp: () => unknown,
): { source: SourceHashes; variesByProcess: boolean } {
  const cold = describe((each) => each.add(fn));
  warmUp();
  const warm = cold.hasState && !cold.isOutline ? describe((each) => each.add(fn)) : cold;
  const source = sourceHashesOf(fn, schema, warm);
  const hasCache =
    warm !== cold && hashOf(warm.code) === hashOf(cold.code) && hashOf(warm.captured) !== hashOf(cold.captured);
  return { source, variesByProcess: hasCache || source.isPartial === true };
}

export function sourceHashesOf(
  fn: unknown,
  schema?: unknown,
  description = describe((each) => each.add(fn)),
): SourceHashes {
  const { tokens, fields } = syntaxOf(fn);
  const { code, literals, captured, settings, hasState, isPartial } = description;
  // A schema hides the fields that it does not declare. Without one, the function sees all that it reads.
  const visible = new Set(
    schema === undefined ? fields.flatMap((path) => path.map((_, i) => path.slice(0, i + 1).join())) : [],
  );
  const onField = (path: string[]): void => {
    if (description.mayRead(path.at(-1) as string)) visible.add(path.join());
  };
  const conversions = describe((each) => {
    for (const { path, how, owner } of conversionsIn(schema, fields, onField)) {
      // `z.stringbool()` names itself in its errors, which would lead through the whole library.
      each.skip(owner);
      each.add(path);
      each.add(how);
    }
  });
  const mayVary = hasState || isPartial;
  const computation = new Computation(fn as object);
  const unwritten = mayVary ? computation.captured.map(textOf) : [];
  return {
    own: hashOf(tokens.map((each) => (typeof each === 'string' ? each : 'value' in each && textOf(each.value)))),
    code: hashOf([code, mayVary && literals.map(([position]) => position)]),
    constants: hashOf(mayVary ? [literals, unwritten] : captured),
    state: hashOf([
      captured,
      settings,
      conversions.code,
      conversions.captured,
      conversions.settings,
      [...visible].sort(),
    ]),
    stable: `${termsOf(computation)}.${hashOf([description.stable, unwritten, conversions.stable])}`,
    ...((isPartial || conversions.isPartial) && { isPartial: true }),
  };
}

/** No compiler changes only a constant, so the program was edited. */
export const isEditedSource = (a: SourceHashes, b: SourceHashes): boolean =>
  a.code === b.code && a.constants !== b.constants;

/** Whether no function, helper or constant is known to differ. The rows decide on the rest. */
export const isKeptSource = (a: SourceHashes, b: SourceHashes): boolean =>
  a.code === b.code ? a.constants === b.constants : a.own === b.own && (a.isPartial === true || b.isPartial === true);
