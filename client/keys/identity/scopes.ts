/** Asks the runtime for the variables that a function captures. The inspector's session is within the process, and opens no port. */
import { hash, randomBytes } from 'node:crypto';
import type * as Inspector from 'node:inspector';
import Module from 'node:module';
import type * as Vm from 'node:vm';

export type Variables = Readonly<Record<string, unknown>>;

/** Bounds the work for a function that reaches a large part of its program. */
export const functionsMax = 300;

/** An import would fail in a runtime that lacks the module. */
export const load = (name: string): unknown => Module.createRequire(process.execPath)(`node:${name}`);

/** A function may have a `toString` of its own. */
export const sourceOf = (fn: unknown): string => Function.prototype.toString.call(fn);

export const hashOf = (parts: unknown[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 12);
export const textOf = (value: unknown): string => `${typeof value} ${String(value)}`;
export const isNative = (fn: unknown): boolean =>
  typeof fn === 'function' && /\[native code\]\s*\}$/.test(sourceOf(fn));
export const isObject = (value: unknown): value is Variables => Object(value) === value;

const slotName = 'dtp-cluster inspected function';
const slot = `globalThis[Symbol.for('${slotName}')]`;

/** From the innermost scope to the global object. Undefined without V8's inspector, as on Bun or under the permission model. */
export function scopesOf(fn: object): Variables[] | undefined {
  try {
    return inspectScopes(fn);
  } catch {
    return undefined;
  }
}

function inspectScopes(fn: object): Variables[] | undefined {
  const session = new (load('inspector') as typeof Inspector).Session();
  // The inspector evaluates in the main context, and Jest runs this module in another.
  const main = (load('vm') as typeof Vm).runInThisContext('globalThis') as object;
  const exchange: { fn: object; scopes?: ArrayLike<{ object: Variables }> } = { fn };
  // A session on its own thread answers synchronously.
  const ask = <R>(method: string, parameters: object): R => {
    let answer: unknown;
    session.post(method, parameters, (_error, result) => (answer = result));
    return answer as R;
  };
  session.connect();
  try {
    Reflect.set(main, Symbol.for(slotName), exchange);
    const { objectId } = ask<Inspector.Runtime.EvaluateReturnType>('Runtime.evaluate', {
      expression: `${slot}.fn`,
    }).result;
    const properties = ask<Inspector.Runtime.GetPropertiesReturnType>('Runtime.getProperties', {
      objectId,
      ownProperties: true,
    });
    ask('Runtime.callFunctionOn', {
      objectId: properties.internalProperties?.find(({ name }) => name === '[[Scopes]]')?.value?.objectId,
      functionDeclaration: `function () { ${slot}.scopes = this; }`,
    });
    return exchange.scopes && Array.from(exchange.scopes, ({ object }) => object);
  } finally {
    Reflect.deleteProperty(main, Symbol.for(slotName));
    session.disconnect();
  }
}

/** The globals of the language are not enumerable, unlike an application's. Settings are read through the two exceptions. */
export function isStandardGlobal(name: string): boolean {
  if (name === 'process' || name === 'globalThis') return false;
  const isOfWeb = ['atob', 'btoa', 'structuredClone', 'crypto', 'Buffer'].includes(name);
  return isOfWeb || Object.getOwnPropertyDescriptor(globalThis, name)?.enumerable === false;
}

/** Most of it differs between machines. */
export const isEnvironment = (value: object): boolean => value === process.env;

const tokens = new WeakMap<object, string>();

/** Names an object among those of all processes. Only the equality of tokens matters, so a simulation replays with any. */
export function tokenOf(value: unknown): string {
  if (Object(value) !== value) return '';
  if (!tokens.has(value as object)) tokens.set(value as object, randomBytes(6).toString('hex'));
  return tokens.get(value as object) as string;
}

let builtIns: Map<unknown, string> | undefined;

/** The name of a function or module of Node.js, whose source differs between releases. */
export function builtInNameOf(value: object): string | undefined {
  builtIns ??= new Map(
    ['buffer', 'crypto', 'net', 'path', 'querystring', 'url', 'util', 'zlib'].flatMap((module) => [
      [load(module), module] as const,
      ...Object.entries(Object.getOwnPropertyDescriptors(load(module))).map(
        ([name, each]) => [each.value as unknown, `${module}.${name}`] as const,
      ),
    ]),
  );
  return builtIns.get(value);
}

/** The object, and the values of its properties. */
export const membersOf = (value: unknown): unknown[] =>
  isObject(value)
    ? [value, ...Object.values(Object.getOwnPropertyDescriptors(value)).map((each) => each.value as unknown)]
    : [];

let acting: Set<unknown> | undefined;

/** The parts of Node.js with which a function logs, checks or stops. */
export function actingBuiltIns(): ReadonlySet<unknown> {
  const modules = (): unknown[] => ['assert', 'assert/strict', 'child_process', 'fs', 'timers'].map(load);
  return (acting ??= new Set(
    [console, process, queueMicrotask, ...modules()]
      .flatMap(membersOf)
      .filter((each) => isObject(each) && !isEnvironment(each)),
  ));
}
