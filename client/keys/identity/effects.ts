/** Finds what a function does beside computing its result: what it writes, and the statements that only count, log or throw. */
import type { AnyNode, BlockStatement, CallExpression, VariableDeclarator } from 'acorn';
import { childrenOf, isFunction, mapped, namesIn } from './normal-form.ts';
import { isStandardGlobal } from './scopes.ts';

/** A variable, and the names of the properties after it up to the first computed one. */
export interface Place {
  readonly name: string;
  readonly path: readonly string[];
}

type Locals = ReadonlySet<string>;

export interface Context {
  /** A called function may change its arguments. */
  readonly helpersWrite: boolean;
  /** A throw may select another result. */
  readonly isCaught: boolean;
}

const writingMethods = /^(?:set|add|push|unshift|splice|delete|clear|pop|shift|fill|sort|reverse)$/;
const writingFunctions = /^(?:Object|Reflect)\.(?:assign|set|definePropert\w+)$/;
const loggingMethods = /^(?:log|trace|debug|info|warn|error|write|send|emit|exit|kill)$/;
const loggingFunctions = /^(?:appendFile|writeFile|write)Sync$/;
const readingMethods = /^(?:has|get|includes|test)$/;

function placeOf(node: AnyNode): Place & { isComputed?: boolean } {
  if (node.type === 'ChainExpression') return placeOf(node.expression);
  if (node.type !== 'MemberExpression') return { name: node.type === 'Identifier' ? node.name : '', path: [] };
  const outer = placeOf(node.object);
  if (outer.isComputed === true || node.computed || !('name' in node.property)) return { ...outer, isComputed: true };
  return { ...outer, path: [...outer.path, node.property.name] };
}

const methodOf = ({ callee }: CallExpression): string =>
  callee.type === 'MemberExpression' && !callee.computed && 'name' in callee.property ? callee.property.name : '';

function isLog(call: CallExpression): boolean {
  // Compilers call an imported function as `(0, module.name)()`.
  const { name, path } = placeOf(
    call.callee.type === 'SequenceExpression' ? (call.callee.expressions.at(-1) as AnyNode) : call.callee,
  );
  return loggingMethods.test(methodOf(call)) || loggingFunctions.test(path.at(-1) ?? name);
}

function declaredIn(node: AnyNode): string[] {
  if (isFunction(node)) return namesIn(node.id);
  const own = node.type === 'VariableDeclarator' ? node.id : node.type === 'CatchClause' ? node.param : null;
  return [...namesIn(own), ...childrenOf(node).flatMap(declaredIn)];
}

const localsIn = (node: AnyNode, outer: Locals): Locals =>
  isFunction(node) ? new Set([...outer, ...node.params.flatMap(namesIn), ...declaredIn(node.body)]) : outer;

function targetOf(node: AnyNode): AnyNode | undefined {
  if (node.type === 'AssignmentExpression') return node.left;
  if (node.type === 'UpdateExpression' || (node.type === 'UnaryExpression' && node.operator === 'delete'))
    return node.argument;
  if (node.type !== 'CallExpression' || node.callee.type !== 'MemberExpression') return undefined;
  if (writingFunctions.test(`${placeOf(node.callee).name}.${methodOf(node)}`)) return node.arguments[0];
  return writingMethods.test(methodOf(node)) ? node.callee.object : undefined;
}

const isNew = (node?: AnyNode | null): boolean => /^(?:Array|Object|New)Expression$/.test(node?.type ?? '');

/** For a tree as the parser gives it. */
export class Effects {
  /** The outer variables and their properties that it assigns or fills. */
  readonly written: Place[] = [];
  /** The outer variables that it hands on, so that other code can write them. */
  readonly shared: Place[] = [];
  /** The local variables through which it writes an object that may be older than the call. */
  readonly aliases = new Set<string>();
  readonly firstParameter: readonly string[];
  /** The names that it reads from local values, and the literals that it compares. */
  readonly fields = new Set<string>();
  readonly compared = new Set<unknown>();
  readonly #fresh = new Set<string>();

  constructor(root: AnyNode) {
    this.firstParameter = isFunction(root) ? namesIn(root.params[0]) : [];
    this.#visit(root, root, new Set(['']));
  }

  #visit(node: AnyNode, parent: AnyNode, outer: Locals): void {
    const [locals, target] = [localsIn(node, outer), targetOf(node)];
    if (node.type === 'VariableDeclarator' && node.id.type === 'Identifier' && isNew(node.init))
      this.#fresh.add(node.id.name);
    if (target !== undefined && !isNew(target)) this.#write(target, locals, node.type === 'CallExpression');
    const isCompared =
      parent.type === 'SwitchCase' || (parent.type === 'BinaryExpression' && /[=<>]/.test(parent.operator));
    if (node.type === 'Literal' && isCompared) this.compared.add(node.value);
    if (node.type === 'Property' && parent.type === 'ObjectPattern') this.#field(node.key, node.computed);
    if (node.type === 'Identifier' || node.type === 'MemberExpression') this.#read(node, parent, locals);
    for (const child of childrenOf(node)) if (!isName(child, node)) this.#visit(child, node, locals);
  }

  #write(target: AnyNode, locals: Locals, isCall: boolean): void {
    const place = placeOf(target);
    if (target.type.endsWith('Pattern')) this.written.push(...namesIn(target).map((name) => ({ name, path: [] })));
    else if (!locals.has(place.name)) this.written.push(place);
    else if ((isCall || target.type !== 'Identifier') && !this.#fresh.has(place.name)) this.aliases.add(place.name);
  }

  #read(node: AnyNode, parent: AnyNode, locals: Locals): void {
    if (parent.type === 'CallExpression' && parent.callee === node) return;
    if (parent.type === 'AssignmentExpression' && parent.operator === '=' && parent.left === node) return;
    const place = placeOf(node);
    if (locals.has(place.name) && node.type === 'MemberExpression') this.#field(node.property, node.computed);
    const isOnlyRead =
      /Member|Binary|Spread|ForOf|ForIn/.test(parent.type) ||
      (parent.type === 'CallExpression' && placeOf(parent.callee).name === 'Object');
    if (!locals.has(place.name) && place.isComputed !== true && !isOnlyRead) this.shared.push(place);
  }

  #field(key: AnyNode, isComputed: boolean): void {
    if (key.type === 'Identifier' && !isComputed) this.fields.add(key.name);
    if (key.type === 'Literal' && typeof key.value === 'string') this.fields.add(key.value);
  }
}

function isName(child: AnyNode, parent: AnyNode): boolean {
  if (parent.type === 'MemberExpression') return !parent.computed && child === parent.property;
  return parent.type === 'Property' && !parent.computed && child === parent.key && child !== parent.value;
}

/** Whether the value may contain an object of the caller, which a called function could change. */
function holdsLocal(node: AnyNode, locals: Locals): boolean {
  if (node.type === 'Identifier') return locals.has(node.name);
  if (/Template|Binary|Unary/.test(node.type)) return false;
  return childrenOf(node).some((child) => !isName(child, node) && holdsLocal(child, locals));
}

function passesLocalToHelper(node: AnyNode, locals: Locals): boolean {
  if (node.type !== 'CallExpression' || targetOf(node) !== undefined || isLog(node)) return false;
  if (readingMethods.test(methodOf(node)) || isStandardGlobal(placeOf(node.callee).name)) return false;
  return node.arguments.some((each) => holdsLocal(each, locals));
}

function keepsLocals(node: AnyNode, locals: Locals, context: Context): boolean {
  // As in `if (repair(row)) repaired++`.
  if ((context.helpersWrite || context.isCaught) && passesLocalToHelper(node, locals)) return false;
  const target = targetOf(node);
  if (target !== undefined && locals.has(placeOf(target).name)) return false;
  return childrenOf(node).every((each) => keepsLocals(each, locals, context));
}

/** For a statement, or an expression whose value is unused: whether it leaves all local values as they are. */
function isSideEffect(node: AnyNode, locals: Locals, context: Context): boolean {
  const all = (nodes: AnyNode[]): boolean => nodes.every((each) => isSideEffect(each, locals, context));
  if (node.type === 'ThrowStatement') return !context.isCaught;
  if (node.type === 'VariableDeclaration') return node.declarations.length === 0;
  if (/^(?:Expression|Block|Empty)Statement$|^(?:Sequence|Chain)Expression$/.test(node.type))
    return all(childrenOf(node));
  const test = node.type === 'LogicalExpression' ? node.left : 'test' in node ? node.test : undefined;
  if (test !== undefined)
    return (
      (test === null || keepsLocals(test, locals, context)) && all(childrenOf(node).filter((each) => each !== test))
    );
  if (targetOf(node) !== undefined) return keepsLocals(node, locals, context);
  if (node.type !== 'CallExpression' || holdsLocal(node.callee, locals) || !keepsLocals(node, locals, context))
    return false;
  if (isLog(node)) return true;
  return !context.isCaught && (!context.helpersWrite || !node.arguments.some((each) => holdsLocal(each, locals)));
}

const mentions = (node: AnyNode, name: string): number =>
  childrenOf(node).reduce(
    (sum, each) => sum + (isName(each, node) ? 0 : mentions(each, name)),
    Number(node.type === 'Identifier' && node.name === name),
  );

/** Removes the variables that only side effects have used. */
function withoutUnused(block: BlockStatement, locals: Locals, context: Context): BlockStatement {
  const isUsed = (each: VariableDeclarator): boolean =>
    each.id.type !== 'Identifier' || mentions(block, each.id.name) > 1 || !keepsLocals(each, locals, context);
  const body = block.body.map((each) =>
    each.type === 'VariableDeclaration' && each.kind !== 'var' && !each.declarations.every(isUsed)
      ? { ...each, declarations: each.declarations.filter(isUsed) }
      : each,
  );
  return body.every((each, i) => each === block.body[i]) ? block : withoutUnused({ ...block, body }, locals, context);
}

/** A function can also pass a part of its result through an outer variable, so equal trees do not prove equal results. */
export function withoutSideEffects(node: AnyNode, context: Context, outer: Locals = new Set([''])): AnyNode {
  const locals = localsIn(node, outer);
  const isKept = (each: AnyNode): boolean => !isSideEffect(each, locals, context);
  const rest = mapped(node, (child) => {
    const isTried = node.type === 'TryStatement' && child === node.block;
    return withoutSideEffects(child, isTried ? { ...context, isCaught: true } : context, locals);
  });
  if (rest.type === 'SwitchCase') return { ...rest, consequent: rest.consequent.filter(isKept) };
  if (rest.type === 'BlockStatement') {
    const block = { ...rest, body: rest.body.filter(isKept) };
    return context.isCaught ? block : withoutUnused(block, locals, context);
  }
  if (isFunction(rest)) {
    // Often only a log has used the key.
    const isUsed = (parameter: AnyNode): boolean =>
      namesIn(parameter).some((name) => mentions(rest, name) > mentions(parameter, name));
    return { ...rest, params: rest.params.slice(0, rest.params.findLastIndex(isUsed) + 1) } as AnyNode;
  }
  if (rest.type !== 'SequenceExpression') return rest;
  const expressions = rest.expressions.filter((each, i, all) => i === all.length - 1 || isKept(each));
  return expressions.length === 1 ? (expressions[0] as AnyNode) : { ...rest, expressions };
}
