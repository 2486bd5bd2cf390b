/**
 * Copies a function of this process with all that it captures, so that trying it on made-up rows counts, logs and stops nothing.
 * This is no protection against hostile code, and no code ever comes from the database.
 */
import { types } from 'node:util';
import type * as Vm from 'node:vm';
import {
  actingBuiltIns,
  membersOf,
  builtInNameOf,
  isNative,
  isObject,
  load,
  scopesOf,
  sourceOf,
  type Variables,
} from '../../keys/identity/scopes.ts';

const pureGlobals = new RegExp(
  '^(?:Object|\\w*Array|ArrayBuffer|DataView|String|Number|Boolean|BigInt|Symbol|RegExp|(?:Weak)?(?:Map|Set)|\\w*Error|JSON|Reflect|' +
    'Intl|Math|Date|Buffer|URL|URLSearchParams|Text(?:En|De)coder|parse\\w+|isNaN|isFinite|\\w+codeURI\\w*|atob|btoa|structuredClone)$',
);
/** For all copies of one function together. */
const propertiesMax = 300_000;
/** A larger function, such as one with a library, is copied only once. */
const renewedFunctionsMax = 10;

/** Takes any call, and does nothing. */
const idle: object = new Proxy(() => {}, { get: (_, name) => (name === Symbol.toPrimitive ? () => NaN : idle) });

const clockReadsMax = 50;
let clockReads = 0;

/** Stands still for a timestamp, and then runs, so that a function that waits for it ends. */
const copiedNowMs = (): number => Math.max(0, ++clockReads - clockReadsMax) * 1_000;

let replacements: Map<unknown, unknown> | undefined;

function replacementsOfBuiltIns(): Map<unknown, unknown> {
  const names = Object.getOwnPropertyNames(globalThis).filter((name) => pureGlobals.test(name));
  const globals = names.map((name) => (globalThis as Variables)[name]);
  const pure = [...globals.flatMap(membersOf), Function.prototype].flatMap(membersOf);
  const acting = [...actingBuiltIns(), ...membersOf(load('net'))];
  // A function must not read the clock. One that does, as for a field `migratedAt`, should still equal itself.
  const stoppedDate = new Proxy(Date, {
    construct: (_, given: [number]) => (given.length > 0 ? new Date(...given) : new Date(copiedNowMs())),
    get: (_, name) => (name === 'now' ? copiedNowMs : (Reflect.get(Date, name) as unknown)),
  });
  const env = new Proxy(process.env, { set: () => true, deleteProperty: () => true });
  return new Map<unknown, unknown>([
    ...acting.map((each) => [each, idle] as const),
    ...pure.map((each) => [each, each] as const),
    [process, Object.create(idle, { env: { value: env } })],
    [process.env, env],
    [Date, stoppedDate],
  ]);
}

function unavailable(): never {
  throw new Error('The function uses something that cannot be copied.');
}

type Factory = (variables: object) => object;

function factoryOf(fn: object): Factory {
  const compile = (text: string): Factory =>
    (load('vm') as typeof Vm).compileFunction(
      `with (arguments[0]) return function () { 'use strict'; return ${text}; }();`,
    ) as Factory;
  try {
    return compile(`(${sourceOf(fn)})`);
  } catch {
    // A method or a getter compiles only within an object.
    const inObject = compile(`{${sourceOf(fn)}}`);
    return (variables) => {
      const object = inObject(variables);
      const property = Object.getOwnPropertyDescriptor(object, Reflect.ownKeys(object)[0] as PropertyKey) as object;
      return Object.values(property).find((each) => typeof each === 'function') as object;
    };
  }
}

export class Copier {
  readonly #originals: ReadonlySet<unknown>;
  readonly #compiled = new Map<object, readonly [Factory, Variables[]]>();
  readonly #copies = new Map<unknown, unknown>();
  #properties = 0;

  /** The `originals` cannot be read, so the copy calls them. */
  constructor(originals: ReadonlySet<unknown>) {
    this.#originals = originals;
  }

  /** Each copy starts with the original's counters, and replaces the last one. Most parts are copied at their first use. */
  freshCopy<T>(value: T): T {
    clockReads = 0;
    if (this.#compiled.size <= renewedFunctionsMax) this.#copies.clear();
    return this.#copy(value) as T;
  }

  #copy(value: unknown): unknown {
    if (!isObject(value) || this.#originals.has(value)) return value;
    const known = this.#copies.get(value) ?? (replacements ??= replacementsOfBuiltIns()).get(value);
    if (known !== undefined) return known;
    if (builtInNameOf(value) !== undefined) return value;
    if (types.isProxy(value) || isNative(value) || types.isPromise(value)) return unavailable;
    if (types.isAsyncFunction(value)) return idle;
    if (Object.prototype.toString.call(value).startsWith('[object Intl.')) return value;
    const copy = typeof value === 'function' ? this.#function(value) : this.#object(value);
    this.#copies.set(value, copy);
    return copy;
  }

  #function(fn: object & { prototype?: unknown }): object {
    const [factory, scopes] = this.#compiled.get(fn) ?? [factoryOf(fn), scopesOf(fn)?.slice(0, -1) ?? []];
    this.#compiled.set(fn, [factory, scopes]);
    const read = (name: string): unknown =>
      this.#copy((scopes.find((each) => name in each) ?? (globalThis as Variables))[name]);
    const variables = new Proxy(Object.create(null) as Variables, {
      has: () => true,
      get: (assigned, name) => (typeof name === 'symbol' ? undefined : name in assigned ? assigned[name] : read(name)),
    });
    const copy: typeof fn = factory(variables);
    this.#copies.set(fn, copy);
    if (isObject(fn.prototype) && !types.isGeneratorFunction(fn))
      Reflect.set(copy, 'prototype', this.#copy(fn.prototype));
    return this.#withProperties(copy, fn, Object.keys(fn));
  }

  #object(value: object): object {
    if (Buffer.isBuffer(value)) return Buffer.from(value);
    if (types.isDate(value) || types.isRegExp(value) || ArrayBuffer.isView(value)) return structuredClone(value);
    if (types.isWeakMap(value)) return new WeakMap();
    if (types.isSet(value)) return new Set(this.#object([...value]) as unknown[]);
    if (types.isMap(value)) return new Map(this.#object([...value]) as [unknown, unknown][]);
    if (Array.isArray(value)) return this.#withProperties([], value, Object.keys(value));
    return this.#withProperties(
      Object.create(this.#copy(Object.getPrototypeOf(value)) as object) as object,
      value,
      Reflect.ownKeys(value),
    );
  }

  #withProperties(copy: object, original: object, names: readonly PropertyKey[]): object {
    if ((this.#properties += names.length) > propertiesMax) unavailable();
    const copied = (value: unknown): unknown => this.#copy(value);
    for (const name of names) {
      const { get, value, enumerable } = Object.getOwnPropertyDescriptor(original, name) as Variables;
      const flags = { enumerable: enumerable === true, configurable: true };
      Reflect.defineProperty(copy, name, {
        ...flags,
        get(): unknown {
          return get === undefined ? copied(value) : (copied(get) as () => unknown).call(this);
        },
        set(this: object, given: unknown): void {
          Object.defineProperty(this, name, { ...flags, value: given, writable: true });
        },
      });
    }
    return copy;
  }
}

const trialMsMax = 5_000;

/** Undefined if the work fails, or if a function loops for ever on a made-up row. */
export function unlessEndless<R>(work: () => R): R | undefined {
  try {
    return (load('vm') as typeof Vm).runInNewContext('work()', { work }, { timeout: trialMsMax }) as R;
  } catch {
    return undefined;
  }
}
