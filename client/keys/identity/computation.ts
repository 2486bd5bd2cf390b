/**
 * The part of a function that is equal in all its processes: the code and the constants, without side effects, counters and caches.
 * An outer value is a constant if neither the function nor a helper can write it.
 */
import { types } from 'node:util';
import { Effects, withoutSideEffects, type Place } from './effects.ts';
import {
  actingBuiltIns,
  functionsMax,
  hashOf,
  textOf,
  builtInNameOf,
  isEnvironment,
  isNative,
  isObject,
  isStandardGlobal,
  scopesOf,
  sourceOf,
  type Variables,
} from './scopes.ts';
import { parsed, Syntax, type Reference } from './syntax.ts';

const methodsMax = 20;
const depthMax = 200;
const tableDepthMax = 4;
const sourcesMax = 2_000;

interface Source {
  readonly whole: Syntax;
  readonly cores: Syntax[];
  readonly effects: Effects;
}

const sources = new Map<string, Source | undefined>();

/** Undefined for native and bound functions. */
function sourceFor(fn: unknown): Source | undefined {
  const text = sourceOf(fn);
  if (sources.has(text)) return sources.get(text);
  if (sources.size === sourcesMax) sources.clear();
  const root = parsed(text, (tree) => tree);
  const source = root && { whole: new Syntax(text, false), cores: [], effects: new Effects(root) };
  sources.set(text, source);
  return source;
}

function coreOf(fn: unknown, helpersWrite: boolean, isCaught = false): Syntax {
  const cores = sourceFor(fn)?.cores ?? [];
  return (cores[Number(helpersWrite) + 2 * Number(isCaught)] ??= new Syntax(sourceOf(fn), false, (tree) =>
    withoutSideEffects(tree, { helpersWrite, isCaught }),
  ));
}

const shapeOf = ({ tokens }: Syntax): string =>
  JSON.stringify(tokens.map((each) => (typeof each === 'string' ? each : 'name' in each)));

let wrappers: Map<string, number> | undefined;

/** How many of its arguments a function passes on, if it only returns the result of another. */
function passedOnBy(core: Syntax): number | undefined {
  wrappers ??= new Map(
    Object.entries({ a: 1, 'a, b': 2, '...a': Infinity }).map(([list, count]) => [
      shapeOf(new Syntax(`(${list}) => f(${list})`, false)),
      count,
    ]),
  );
  return wrappers.get(shapeOf(core));
}

/** The names and values in plain data. Undefined for any other object, whose methods may change it. */
function contentOf(value: object): [unknown, unknown][] | undefined {
  if (types.isProxy(value) || isEnvironment(value) || types.isModuleNamespaceObject(value)) return undefined;
  if (types.isDate(value)) return [[0, value.getTime()]];
  if (Array.isArray(value) || types.isMap(value) || types.isSet(value)) return [...value.entries()];
  const prototype = Object.getPrototypeOf(value) as object | null;
  if ('__esModule' in value || Symbol.toStringTag in value || (prototype && Object.getPrototypeOf(prototype)))
    return undefined;
  return Object.entries(Object.getOwnPropertyDescriptors(value)).map(([name, each]) => [name, each.value]);
}

const isScalar = (value: unknown): boolean => !isObject(value) || types.isRegExp(value);

const isTable = (value: unknown, depth = 0): boolean =>
  typeof value === 'object' &&
  depth < tableDepthMax &&
  contentOf(value as object)?.every(([, each]) => isScalar(each) || isTable(each, depth + 1)) === true;

/** One step from a variable to a property. Variables have no owner. */
interface Step {
  readonly owner: unknown;
  readonly name: string;
  readonly value: unknown;
}

export class Computation {
  readonly code: string[] = [];
  /** The literals and the captured constants, in the order of the code. */
  readonly constants: unknown[] = [];
  readonly captured: unknown[] = [];
  readonly fields = new Set<string>();
  /** Compared literals and the keys of tables, which the function may treat as special cases. */
  readonly cases = new Set<unknown>();
  /** The helpers whose code or outer variables the runtime does not show. */
  readonly unreadable = new Set<unknown>();
  /** The tokens of the function without its helpers. */
  readonly own: unknown[];
  /** Nothing was left out, so equal code and constants give equal results. */
  isComplete = true;
  /** The outer names in the function behind which something was left out that can change a result, unlike a log or a counter. */
  readonly hidden = new Set<string>();
  /** The objects that contain what was left out. */
  readonly hiddenIn: unknown[] = [];
  #part: string | undefined;
  readonly #root: object;
  readonly #scopes = new Map<object, Variables[] | undefined>();
  readonly #written: Step[] = [];
  readonly #shared = new Set<unknown>();
  readonly #seen = new Set<unknown>();
  #hasUnknownWrites = false;
  #helpersWrite = false;
  /** From the first `catch` on, the conditions under which helpers throw are part of the code. */
  #isCaught = false;
  /** Then the writes of the helpers are not all known, and only the function itself is described. */
  #isTooLarge = false;

  constructor(fn: object) {
    this.#root = fn;
    this.#findWrites(fn, 0);
    this.#seen.clear();
    this.#add(this.#unwrapped(fn, 0), 0);
    this.own = coreOf(fn, false).tokens.map((each) =>
      typeof each === 'string' ? each : 'value' in each && String(each.value),
    );
  }

  /** A wrapper that only counts, logs or throws computes what the function within it does. */
  #unwrapped(fn: object, depth: number): object {
    if (this.#isTooLarge || depth > depthMax || sourceFor(fn) === undefined) return fn;
    const core = coreOf(fn, this.#helpersWrite);
    const passed = passedOnBy(core);
    if (passed === undefined) return fn;
    const callee = core.tokens.find((each) => typeof each === 'object') as Reference;
    const steps = this.#stepsTo(fn, callee);
    const inner = steps[callee.path.length]?.value;
    if (typeof inner !== 'function' || inner.length > passed || sourceFor(inner)?.whole.usesThis !== false) return fn;
    if (isLeftOut(steps) || steps.some((step) => this.#mayChange(step, false))) return fn;
    this.isComplete = false;
    return this.#unwrapped(inner, depth + 1);
  }

  /** Empty for a standard global, and if the variable cannot be read. */
  #stepsTo(fn: object, { name, path }: Place): Step[] {
    if (!this.#scopes.has(fn)) this.#scopes.set(fn, scopesOf(fn));
    const scopes = this.#scopes.get(fn) ?? [];
    const scope = scopes.find((each) => name in each) ?? scopes.at(-1);
    if (scope === undefined || (scope === scopes.at(-1) && isStandardGlobal(name))) return [];
    const steps: Step[] = [];
    try {
      steps.push({ owner: undefined, name, value: scope[name] });
      for (const each of path) {
        const owner = steps.at(-1)?.value;
        if (!isObject(owner) || (isNative(owner[each]) && !Object.hasOwn(owner, each))) break;
        steps.push({ owner, name: each, value: owner[each] });
      }
    } catch {
      // A getter of the application has thrown.
    }
    return steps;
  }

  #findWrites(value: unknown, depth: number): void {
    if (!isObject(value) || isScalar(value) || this.#seen.has(value) || builtInNameOf(value) !== undefined) return;
    this.#seen.add(value);
    if (typeof value !== 'function') {
      const content = depth < depthMax ? contentOf(value) : undefined;
      this.#hasUnknownWrites ||= content === undefined;
      for (const [, each] of content ?? []) this.#findWrites(each, depth + 1);
      return;
    }
    this.#isTooLarge ||= this.#scopes.size > functionsMax;
    const source = this.#isTooLarge ? undefined : sourceFor(value);
    if (source === undefined) return void (this.#hasUnknownWrites = this.#helpersWrite = true);
    const { written, shared, aliases, firstParameter } = source.effects;
    const isRow = (name: string): boolean => value === this.#root && firstParameter.includes(name);
    this.#hasUnknownWrites ||= source.whole.usesThis || ![...aliases].every(isRow);
    this.#helpersWrite ||= value !== this.#root && aliases.size > 0;
    for (const place of written) this.#written.push(...this.#stepsTo(value, place).slice(-1));
    for (const place of shared) this.#shared.add(this.#stepsTo(value, place).at(-1)?.value);
    for (const token of source.whole.tokens) {
      const steps = typeof token === 'object' && 'name' in token ? this.#stepsTo(value, token) : [];
      if (!steps.some((step) => this.#isWritten(step)) && !isLeftOut(steps))
        this.#findWrites(steps.at(-1)?.value, depth + 1);
    }
  }

  /** The runtime does not tell whether two functions see one variable, so its name and its value must do. */
  #isWritten({ owner, name, value }: Step): boolean {
    return this.#written.some(
      (each) => Object.is(each.value, value) && (isObject(value) || (each.owner === owner && each.name === name)),
    );
  }

  #mayChange(step: Step, isLast: boolean): boolean {
    const { value } = step;
    if (this.#isWritten(step)) return true;
    if (!this.#hasUnknownWrites || isScalar(value) || typeof value === 'function') return false;
    return this.#shared.has(value) || (isLast && !isTable(value));
  }

  #hide(...holders: unknown[]): void {
    this.hiddenIn.push(...holders);
    this.isComplete = false;
    this.hidden.add(this.#part ?? 'the function itself');
  }

  #add(value: unknown, depth: number): void {
    if (isScalar(value)) return void (this.constants.push(value), this.captured.push(value));
    if (this.#seen.has(value)) return void this.code.push(`again ${[...this.#seen].indexOf(value)}`);
    this.#seen.add(value);
    const builtIn = builtInNameOf(value as object);
    if (builtIn !== undefined) return void this.code.push(builtIn);
    if (typeof value === 'function') return this.#function(value, depth);
    const content = depth < depthMax ? contentOf(value as object) : undefined;
    if (content === undefined) this.#hide(value);
    for (const [name, each] of content ?? []) {
      if (this.#isWritten({ owner: value, name: name as string, value: each })) {
        this.#hide(value);
        continue;
      }
      this.cases.add(Array.isArray(value) ? each : name);
      this.#add(name, depth + 1);
      this.#add(each, depth + 1);
    }
  }

  #function(fn: object & { name: string }, depth: number): void {
    if (isNative(fn) && /^\w+$/.test(fn.name)) return void this.code.push(`native ${fn.name}`);
    const source = sourceFor(fn);
    if (isNative(fn)) this.unreadable.add(fn);
    if (source === undefined || (this.#isTooLarge && fn !== this.#root)) return this.#hide(fn);
    const [{ whole, effects }, core] = [source, coreOf(fn, this.#helpersWrite, this.#isCaught)];
    if (!this.#isCaught && core.tokens.includes('CatchClause')) {
      this.#isCaught = true;
      // The earlier helpers were described without their throws.
      this.#seen.clear();
    }
    this.isComplete &&= whole.tokens.length === core.tokens.length && this.#written.length === 0;
    if (whole.usesThis || whole.isOpaque || core.readsCaughtError) this.#hide(fn, this.#root);
    for (const each of effects.fields) this.fields.add(each);
    for (const each of effects.compared) this.cases.add(each);
    for (const token of core.tokens) {
      if (typeof token === 'string') this.code.push(token);
      else if ('name' in token) this.#reference(fn, token, depth);
      else {
        this.code.push('literal');
        this.constants.push(token.value);
      }
    }
  }

  #reference(fn: object, reference: Reference, depth: number): void {
    const { name, path } = reference;
    if (depth === 0) this.#part = [name, ...path].join('.');
    const steps = this.#stepsTo(fn, reference);
    const [value, rest] = [steps.at(-1)?.value, path.slice(Math.max(0, steps.length - 1)).map((each) => `.${each}`)];
    if (steps.length === 0 && isStandardGlobal(name)) return void this.code.push(`.${name}`, ...rest);
    if (steps.length === 0) this.unreadable.add(fn);
    if (
      steps.length === 0 ||
      isLeftOut(steps) ||
      steps.some((step, i) => this.#mayChange(step, i === steps.length - 1))
    ) {
      this.#hide(...(isObject(value) ? steps.map((step) => step.value) : [fn]));
      return void this.code.push(
        'variable',
        ...steps.filter(({ owner }) => isLargeClass(owner)).map((step) => `.${step.name}`),
      );
    }
    this.code.push(isScalar(value) ? 'literal' : 'captured', ...rest);
    this.#add(value, depth + 1);
  }
}

/** Such as that of a library for decimals or dates, which is slow to parse and differs in every bundle. */
const isLargeClass = (value: unknown): boolean =>
  typeof value === 'function' &&
  !isNative(value) &&
  Reflect.ownKeys(Object(value.prototype) as object).length > methodsMax;

const isLeftOut = (steps: Step[]): boolean =>
  steps[1]?.name !== 'env' && steps.some(({ value }) => actingBuiltIns().has(value) || isLargeClass(value));

/** Hashes the names, operators and constants without their order, which even a minifier that inlines helpers keeps. */
export function termsOf({ code, constants }: Computation): string {
  const words = code
    .filter((each) => /^(?:\.|[-+*/%<>]+=?$)/.test(each))
    .map((each) => each.replace(/^([-+*/%])=$/, '$1'));
  const values = constants.filter((each) => !/^(?:undefined|null|true|false|)$/.test(String(each)));
  return hashOf([...new Set([...words, ...values.map(textOf)])].sort());
}
