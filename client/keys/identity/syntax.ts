/** Reduces the source of a function to what compilers keep, and finds the variables that it takes from outside. */
import { parse, type AnyNode, type Expression, type Function as FunctionNode } from 'acorn';
import { childrenOf, isFunction, isNode, namesIn, normalFormOf } from './normal-form.ts';

/** A variable and the properties that are read from it, as in `config.limits.age`. */
export interface Reference {
  readonly name: string;
  readonly path: readonly string[];
  readonly isCalled: boolean;
}

type Scope = ReadonlyMap<string, object>;

const opensScope = /^(?:BlockStatement|For\w*Statement|SwitchStatement|CatchClause)$/;
const layout = new Set(['start', 'end', 'shorthand', 'method']);
const mutators = new Set(['set', 'add', 'push', 'unshift', 'splice', 'assign']);

/** The names that `var` declares in a function, or that other declarations do in a block. */
function declaredIn(parent: AnyNode, isVar: boolean): string[] {
  return childrenOf(parent).flatMap((node) => {
    if (node.type === 'VariableDeclaration')
      return (node.kind === 'var') === isVar ? node.declarations.flatMap(({ id }) => namesIn(id)) : [];
    if (node.type === 'FunctionDeclaration' || node.type === 'ClassDeclaration') return isVar ? [] : namesIn(node.id);
    return isFunction(node) || (!isVar && opensScope.test(node.type)) ? [] : declaredIn(node, isVar);
  });
}

const within = (outer: Scope, names: string[]): Scope =>
  new Map([...outer, ...names.map((name) => [name, {}] as const)]);

function nameOf(key: AnyNode, isComputed: boolean): string | undefined {
  if (key.type === 'Literal') return String(key.value);
  return key.type === 'Identifier' && !isComputed ? key.name : undefined;
}

/** Undefined for native and bound functions. */
export function parsed(source: string, rewrite: (tree: AnyNode) => AnyNode): AnyNode | undefined {
  const first = (node: AnyNode): AnyNode | undefined =>
    isFunction(node) || node.type === 'ClassExpression' ? node : childrenOf(node).map(first).find(Boolean);
  for (const text of [`(${source})`, `({${source}})`]) {
    try {
      return first(rewrite(parse(text, { ecmaVersion: 'latest' })));
    } catch {
      // A method parses only within an object.
    }
  }
  return undefined;
}

export class Syntax {
  readonly tokens: (string | { readonly value: unknown } | Reference)[] = [];
  /** The parts of its first argument that the function uses. The empty path stands for all. */
  readonly fields: (readonly string[])[] = [];
  readonly ownName: string | undefined;
  /** It may fill a cache or count its calls. */
  mutates = false;
  usesThis = false;
  /** It depends on something that no variable shows. */
  isOpaque = false;
  readsCaughtError = false;
  /** It can read a property that it does not name, as in `row[row.kind]`. */
  computesNames = false;
  readonly #includesThrown: boolean;
  readonly #caught = new Set<object | undefined>();
  readonly #root: AnyNode | undefined;
  readonly #numbers = new Map<object, number>();
  /** Local variables that hold a new object, and so no cache. */
  readonly #fresh = new Set<object | undefined>();
  /** The `arguments` of each function, which has the same scope as its `this`. */
  readonly #functions: (object | undefined)[] = [];
  #argument: object | undefined;

  constructor(source: string, includesThrown: boolean, reduce = (tree: AnyNode): AnyNode => tree) {
    this.#includesThrown = includesThrown;
    const root = (this.#root = parsed(source, (tree) => normalFormOf(reduce(tree))));
    this.ownName = (root as FunctionNode | undefined)?.id?.name;
    if (root === undefined) this.tokens.push(source);
    else this.#visit(root, new Map());
    this.isOpaque ||= root === undefined || (this.usesThis && root.type === 'ArrowFunctionExpression');
  }

  #visit(node: AnyNode, scope: Scope, isCalled = false): void {
    if (node.type === 'Literal') return void this.tokens.push({ value: node.value });
    if (node.type === 'TemplateElement') return void this.tokens.push({ value: node.value.cooked });
    if (isFunction(node)) return this.#function(node, scope);
    if (
      node.type === 'Identifier' ||
      (node.type === 'MemberExpression' && nameOf(node.property, node.computed) !== undefined)
    )
      return this.#reference(node, scope, isCalled);
    // Compilers call an imported function as `(0, module.name)()`.
    if (node.type === 'SequenceExpression' && node.expressions.length === 2 && node.expressions[0]?.type === 'Literal')
      return this.#visit(node.expressions[1] as AnyNode, scope, isCalled);
    // The wording of an error gives no row another entry, unless the code catches and reads it.
    if (node.type === 'ThrowStatement' && !this.#includesThrown) return void this.tokens.push(node.type);
    if (node.type === 'VariableDeclarator' && node.init) return this.#declaration(node.id, node.init, scope);
    this.computesNames ||=
      node.type === 'ForInStatement' ||
      ('computed' in node && node.computed) ||
      ('operator' in node && node.operator === 'in');
    this.usesThis ||= node.type === 'ThisExpression' || node.type === 'Super';
    if (node.type === 'ThisExpression') this.tokens.push(`of ${this.#functions.indexOf(scope.get('arguments'))}`);
    const target =
      node.type === 'AssignmentExpression' ? node.left : node.type === 'UpdateExpression' ? node.argument : null;
    this.mutates ||= target !== null && !this.#isLocal(target, scope);
    const caught = node.type === 'CatchClause' ? namesIn(node.param) : [];
    const inner = opensScope.test(node.type) ? within(scope, [...caught, ...declaredIn(node, false)]) : scope;
    for (const name of caught) this.#caught.add(inner.get(name));
    this.#parts(node, inner);
  }

  #isLocal(target: AnyNode, scope: Scope): boolean {
    if (target.type === 'Identifier') return scope.has(target.name);
    return (
      target.type === 'MemberExpression' &&
      target.object.type === 'Identifier' &&
      this.#fresh.has(scope.get(target.object.name))
    );
  }

  #declaration(id: AnyNode, value: Expression, scope: Scope): void {
    if (id.type === 'Identifier' && /^(?:Array|Object|New)Expression$/.test(value.type))
      this.#fresh.add(scope.get(id.name));
    this.#visit(id, scope);
    this.tokens.push('=');
    if (id.type !== 'ObjectPattern') return this.#visit(value, scope);
    // `const { limit } = config` reads only `config.limit`.
    for (const each of id.properties) {
      if (each.type !== 'Property' || each.computed) this.#visit(value, scope);
      else
        this.#reference(
          { ...each, type: 'MemberExpression', object: value, property: each.key, optional: false },
          scope,
          false,
        );
    }
  }

  #parts(node: AnyNode, scope: Scope): void {
    for (const [name, part] of Object.entries(node).sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (layout.has(name) || (name === 'kind' && (part === 'let' || part === 'const'))) continue;
      this.tokens.push(name);
      const isName = name === 'label' || (name === 'key' && 'computed' in node && !node.computed);
      for (const each of [part].flat() as unknown[]) {
        if (!isNode(each)) this.tokens.push(String(each));
        else if (isName && each.type !== 'PrivateIdentifier') this.tokens.push(`.${nameOf(each, false)}`);
        else this.#visit(each, scope, name === 'callee');
      }
    }
    this.tokens.push('end');
  }

  #function(node: AnyNode & FunctionNode, outer: Scope): void {
    const { id, params, body } = node;
    const isRoot = node === this.#root;
    const own = !isRoot && node.type === 'FunctionExpression' ? namesIn(id) : [];
    const implicit = node.type === 'ArrowFunctionExpression' ? [] : ['arguments'];
    const scope = within(outer, [...own, ...implicit, ...params.flatMap(namesIn), ...declaredIn(node, true)]);
    this.tokens.push(`${node.async ? 'async ' : ''}function${node.generator ? '*' : ''}`);
    this.#functions.push(scope.get('arguments'));
    if (node.type === 'FunctionDeclaration' && id) this.#visit(id, outer);
    for (const each of params) this.#visit(each, scope);
    if (isRoot) this.#noteArgument(params[0], scope);
    this.tokens.push('body');
    this.#visit(body, scope);
    this.tokens.push('end');
  }

  #noteArgument(pattern: AnyNode | undefined, scope: Scope): void {
    if (pattern?.type === 'Identifier') return void (this.#argument = scope.get(pattern.name));
    for (const each of pattern?.type === 'ObjectPattern' ? pattern.properties : [undefined]) {
      const name = each?.type === 'Property' ? nameOf(each.key, each.computed) : undefined;
      this.fields.push(name === undefined ? [] : [name]);
    }
  }

  #reference(node: AnyNode, scope: Scope, isCalled: boolean): void {
    const path: string[] = [];
    let base = node;
    for (; base.type === 'MemberExpression'; base = base.object) {
      const name = nameOf(base.property, base.computed);
      if (name === undefined) break;
      if (base.optional) this.tokens.push(`optional ${path.length}`);
      path.unshift(name);
    }
    this.mutates ||= isCalled && mutators.has(path.at(-1) ?? '') && !this.#isLocal(node, scope);
    if (base.type === 'Identifier') {
      const local = scope.get(base.name);
      this.isOpaque ||= base.name === 'eval';
      if (local === undefined) return void this.tokens.push({ name: base.name, path, isCalled });
      if (local === this.#argument) this.fields.push(isCalled ? path.slice(0, -1) : path);
      // Its declaration is one mention, so the second shows a use.
      this.readsCaughtError ||= this.#caught.has(local) && this.#numbers.has(local);
      if (!this.#numbers.has(local)) this.#numbers.set(local, this.#numbers.size);
      this.tokens.push(`local ${this.#numbers.get(local)}`);
    } else this.#visit(base, scope);
    this.tokens.push(...path.map((name) => `.${name}`));
  }
}
