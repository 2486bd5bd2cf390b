/** Undoes the rewrites of compilers and minifiers. No rule changes what a function returns. */
import type { AnyNode, BinaryExpression, Function as FunctionNode, UnaryExpression, VariableDeclarator } from 'acorn';

export const isNode = (value: unknown): value is AnyNode => typeof (value as AnyNode | null)?.type === 'string';
export const childrenOf = (node: AnyNode): AnyNode[] => Object.values(node).flat().filter(isNode);
export const isFunction = (node: AnyNode): node is AnyNode & FunctionNode => node.type.includes('Function');

export function namesIn(pattern: AnyNode | null | undefined): string[] {
  if (!pattern) return [];
  if (pattern.type === 'Identifier') return [pattern.name];
  if (pattern.type === 'Property') return namesIn(pattern.value);
  return pattern.type === 'AssignmentPattern' ? namesIn(pattern.left) : childrenOf(pattern).flatMap(namesIn);
}

const make = (type: AnyNode['type'], parts: object): AnyNode => ({ ...parts, type }) as AnyNode;
const literal = (value: unknown): AnyNode => make('Literal', { value });
const nodesIn = (node: AnyNode): AnyNode[] => [...childrenOf(node).flatMap(nodesIn), node];
const isNamed = (node: AnyNode, name: string): boolean => node.type === 'Identifier' && node.name === name;
const statementsOf = (node?: AnyNode | null): AnyNode[] =>
  !node ? [] : node.type === 'BlockStatement' ? node.body : [node];

export function mapped(node: AnyNode, change: (child: AnyNode) => AnyNode): AnyNode {
  const part = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(part) : isNode(value) ? change(value) : value;
  return make(node.type, Object.fromEntries(Object.entries(node).map(([name, value]) => [name, part(value)])));
}

const mirrored: Record<string, string> = {
  '<': '>',
  '>': '<',
  '<=': '>=',
  '>=': '<=',
  '*': '*',
  '==': '==',
  '===': '===',
};

function binary(node: BinaryExpression): AnyNode {
  const { left, operator, right } = node;
  const changed = (parts: object): AnyNode => binary({ ...node, ...parts });
  if (operator.startsWith('!')) return not(changed({ operator: operator.replace('!', '=') }));
  if (right.type !== 'Literal')
    return left.type === 'Literal' && operator in mirrored
      ? changed({ left: right, operator: mirrored[operator], right: left })
      : node;
  if (operator === '*' && left.type === 'Literal' && typeof left.value === 'number' && typeof right.value === 'number')
    return literal(left.value * right.value);
  const isOfTexts = left.type === 'UnaryExpression' && left.operator === 'typeof' && typeof right.value === 'string';
  if (isOfTexts && right.value === 'u' && /^[<>]$/.test(operator))
    return changed({ operator: operator === '>' ? '===' : '!==', right: literal('undefined') });
  return isOfTexts && operator === '==' ? changed({ operator: '===' }) : node;
}

const not = (argument: AnyNode): AnyNode => make('UnaryExpression', { operator: '!', prefix: true, argument });
const isNot = (node: AnyNode): node is UnaryExpression => node.type === 'UnaryExpression' && node.operator === '!';
const isNegative = (test: AnyNode): boolean =>
  test.type === 'LogicalExpression' ? test.operator !== '??' && isNegative(test.left) : isNot(test);

/** Only for a condition, of which nothing but the truth counts. */
function negated(test: AnyNode): AnyNode {
  if (isNot(test)) return test.argument;
  if (test.type !== 'LogicalExpression' || test.operator === '??') return not(test);
  return make(test.type, {
    left: negated(test.left),
    operator: test.operator === '&&' ? '||' : '&&',
    right: negated(test.right),
  });
}

const conditional = (test: AnyNode, consequent: AnyNode, alternate: AnyNode): AnyNode =>
  isNegative(test)
    ? conditional(negated(test), alternate, consequent)
    : make('ConditionalExpression', { test, consequent, alternate });

/** Undefined if the value would become a method call, or if the tree may assign or declare a variable. */
function substituted(root: AnyNode, name: string, value: AnyNode): AnyNode | undefined {
  const isObstacle = (node: AnyNode): boolean =>
    /Assignment|Update|Declaration|Class|Try|For|Tagged/.test(node.type) ||
    (node.type === 'UnaryExpression' && node.operator === 'delete') ||
    (node.type === 'CallExpression' && isNamed(node.callee, name));
  const binds = (node: AnyNode): boolean =>
    isFunction(node) && [node.id, ...node.params].flatMap(namesIn).includes(name);
  const visit = (node: AnyNode): AnyNode =>
    isNamed(node, name) ? value : binds(node) ? node : rewritten(mapped(node, visit));
  return nodesIn(root).some(isObstacle) ? undefined : visit(root);
}

/** A variable may be replaced if it is used once, and is the first variable that is read, outside any condition or function. */
function inlined({ id, init }: VariableDeclarator, result: AnyNode): AnyNode | undefined {
  if (id.type !== 'Identifier' || !init || nodesIn(init).some((node) => isNamed(node, id.name))) return undefined;
  const firstIn = (node: AnyNode): AnyNode => {
    const [first] = isFunction(node) ? [] : childrenOf(node);
    return first === undefined ? node : firstIn(first);
  };
  const uses = nodesIn(result).filter((node) => isNamed(node, id.name));
  return uses.length === 1 && firstIn(result) === uses[0] ? substituted(result, id.name, init) : undefined;
}

/** The value that these statements return, if they consist of `if` and `return`. */
function resultOf([first, ...rest]: AnyNode[]): AnyNode | undefined {
  if (first === undefined) return literal(undefined);
  if (first.type === 'ReturnStatement') return rest.length === 0 ? (first.argument ?? literal(undefined)) : undefined;
  if (first.type !== 'IfStatement' || (rest.length > 0 && first.consequent.type !== 'ReturnStatement'))
    return undefined;
  const [yes, no] = [resultOf(statementsOf(first.consequent)), resultOf([...statementsOf(first.alternate), ...rest])];
  return yes && no && conditional(first.test, yes, no);
}

function bodyOf(body: AnyNode): AnyNode {
  if (body.type !== 'BlockStatement') return body;
  const head = body.body.slice(
    0,
    body.body.findLastIndex(({ type }) => type !== 'IfStatement' && type !== 'ReturnStatement') + 1,
  );
  let result = resultOf(body.body.slice(head.length));
  if (result === undefined) return body;
  for (let last = head.at(-1); last?.type === 'VariableDeclaration' && last.kind !== 'var'; last = head.at(-1)) {
    const [declarator] = last.declarations as [VariableDeclarator];
    const isUsedEarlier = head
      .slice(0, -1)
      .flatMap(nodesIn)
      .some((node) => namesIn(declarator.id).some((name) => isNamed(node, name)));
    const next: AnyNode | undefined = isUsedEarlier ? undefined : inlined(declarator, result);
    if (next === undefined) break;
    result = next;
    head.pop();
  }
  return head.length === 0
    ? result
    : make(body.type, { body: [...head, make('ReturnStatement', { argument: result })] });
}

/** For a node whose children are in normal form. The names of properties become literals, so that identifiers are variables. */
function rewritten(node: AnyNode): AnyNode {
  if (isFunction(node)) return make(node.type, { ...node, body: bodyOf(node.body) });
  if (node.type === 'BinaryExpression') return binary(node);
  if (node.type === 'ConditionalExpression') return conditional(node.test, node.consequent, node.alternate);
  if (node.type === 'LogicalExpression' && node.operator === '||' && node.right.type === 'Literal' && isNot(node.left))
    return conditional(node.left, literal(true), node.right);
  if (
    node.type === 'ExpressionStatement' &&
    node.expression.type === 'LogicalExpression' &&
    node.expression.operator === '&&'
  ) {
    const { left: test, right: expression } = node.expression;
    return make('IfStatement', { test, consequent: make(node.type, { expression }), alternate: null });
  }
  if (node.type === 'MemberExpression' && !node.computed && node.property.type === 'Identifier')
    return make(node.type, { ...node, property: literal(node.property.name), computed: true });
  if (node.type === 'Property' && !node.computed && node.key.type === 'Identifier')
    return make(node.type, { ...node, key: literal(node.key.name) });
  if (node.type === 'TemplateLiteral' && node.expressions.length === 0) return literal(node.quasis[0]?.value.cooked);
  if (node.type === 'UnaryExpression' && node.argument.type === 'Literal') {
    if (node.operator === 'void') return literal(undefined);
    if (node.operator === '!') return literal(!node.argument.value);
  }
  if (node.type === 'BlockStatement') {
    const split = (each: AnyNode): AnyNode[] =>
      each.type === 'VariableDeclaration' ? each.declarations.map((one) => ({ ...each, declarations: [one] })) : [each];
    return make(node.type, { body: node.body.flatMap(split).filter(({ type }) => type !== 'EmptyStatement') });
  }
  return /^(?:If|For\w*|While)Statement$/.test(node.type) ? mapped(node, withoutBraces) : node;
}

function withoutBraces(node: AnyNode): AnyNode {
  const [only, second] = statementsOf(node);
  return only === undefined || second !== undefined || only.type.endsWith('Declaration') ? node : only;
}

export function normalFormOf(node: AnyNode): AnyNode {
  if (isNamed(node, 'undefined')) return literal(undefined);
  const normal = rewritten(mapped(node, normalFormOf));
  if (node.type !== 'TaggedTemplateExpression') return normal;
  // A tag such as `String.raw` sees the backslashes.
  return make(node.type, { ...normal, raw: node.quasi.quasis.map(({ value }) => literal(value.raw)) });
}
