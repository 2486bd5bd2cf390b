/**
 * A planted bug: a mistake that somebody could make, written down as a change of the sources.
 *
 * A simulation that has never failed proves nothing: perhaps it can't. So mistakes are planted, one at a time, in a copy
 * of the tree, and the simulation has to find each of them (mutation testing, DeMillo, Lipton and Sayward 1978, with
 * mutants chosen by hand: those that a protocol of this kind is ruined by). Production code has no seams for this.
 *
 * The changes are patterns (pattern.ts), in which whatever a module keeps to itself is a hole, `$name`: its variables,
 * parameters, private members and functions may get other names, another order and another layout, and the bug still fits.
 */
import ts from 'typescript';
import type { Mixture } from '../../../node/testing/plan/releases.ts';
import type { Trial } from './hunt-run.ts';
import { findPlaces, holesIn, parse, type Names, type Place } from './pattern.ts';
import type { Scenario } from './scenarios.ts';

export interface Patch {
  /** From the root of the project. */
  readonly module: string;
  /** The function or the member of a class that `find` is looked for in, by a name that other modules know. */
  readonly in?: string;
  /** Fits one place exactly, or the patch is refused: a catalogue that no longer fits its sources is worth nothing. */
  readonly find: string;
  /** Patterns that are somewhere else in the module, and say what further holes stand for or which of several places is meant. */
  readonly where?: readonly string[];
  readonly replace: string;
}

/** Variables that `replace` declares begin with `planted`, so that they are in the way of none that the module has. */
export interface PlantedBug {
  readonly name: string;
  /** The releases of the nodes and clients in its runs; `present` by default. */
  readonly releases?: Mixture;
  /** The classes of faults that its runs have, all of them; each draws its own, unless told. */
  readonly faults?: readonly string[];
  /** Likewise. */
  readonly workload?: string;
  /** Where it harms no history, it is looked for by this trial (hunt-run.ts) instead of in drawn runs. */
  readonly trial?: Trial;
  /** Words from the name of the trial's script that catches it. */
  readonly script?: string;
  /** The search tries this plan before random ones. */
  readonly scenario?: Scenario;
  /** It shows only while the cluster heals or in the final comparison of disks, so its runs are not cut short. */
  readonly needsHealing?: boolean;
  /** What it does wrong, in a sentence. */
  readonly wrong: string;
  readonly patches: readonly Patch[];
}

/** Consecutive patches often change the same module. */
let parsed: ts.SourceFile | undefined;

/** The module's source with the patch applied. Throws if the patch doesn't fit. */
export function applyPatch(source: string, patch: Patch, bug: string): string {
  const { module, find, where = [], replace } = patch;
  const refuse = (why: string): never => {
    throw new Error(`the planted bug ${bug} doesn't fit ${module} any more: ${why}`);
  };
  if (parsed?.text !== source) parsed = parse(source);
  const file = parsed;
  const areas = patch.in === undefined ? [file] : functionsCalled(file, patch.in);
  if (areas.length === 0) return refuse(`it has no ${patch.in}; if that has another name now, write it in the bug's \`in\``);
  const wanted = new Set([...holesIn(find), ...holesIn(replace)]);
  let places = areas.flatMap((area) => findPlaces(find, area));
  if (places.length === 0) return refuse(`nothing there is like this; write in \`find\` what the place is like now:\n${find}`);
  for (const context of where) {
    places = places.flatMap((place) => inContext(place, context, file, wanted));
    if (places.length > 0) continue;
    return refuse(`nothing that can be seen from the place is like this; write in \`where\` what it is like now:\n${context}`);
  }
  const changes = new Map(places.map(({ node, names }) => [`${node.getStart()} ${fill(replace, names, refuse)}`, node]));
  if (changes.size > 1) {
    const lines = new Set([...changes.values()].map((node) => file.getLineAndCharacterOfPosition(node.getStart()).line + 1));
    const ways = `${changes.size} ways (lines ${[...lines].join(', ')})`;
    return refuse(`it can be understood in ${ways}; say more in \`find\`, \`in\` or \`where\`:\n${find}`);
  }
  const { node, names } = places[0] as Place;
  return `${source.slice(0, node.getStart())}${fitting(fill(replace, names, refuse), node)}${source.slice(node.end)}`;
}

/** The functions and the members of classes that have this name. */
function functionsCalled(file: ts.SourceFile, name: string): ts.Node[] {
  const inside = (statement: ts.Statement): readonly ts.Node[] => (ts.isClassDeclaration(statement) ? statement.members : [statement]);
  return file.statements.flatMap(inside).filter((node) => (node as Partial<ts.NamedDeclaration>).name?.getText() === name);
}

/** The place with what the context's holes stand for, once for each place that has the context and can be seen from this one. */
function inContext({ node, names }: Place, context: string, file: ts.SourceFile, wanted: ReadonlySet<string>): Place[] {
  const shared = [...holesIn(context)].filter((hole) => wanted.has(hole));
  return findPlaces(context, file, names).flatMap((place) => {
    const seen = shared.length === 0 ? [place.node] : shared.map((hole) => place.names.get(hole) as ts.Node);
    const scopes = seen.map((name) => scopeOf(name, place.node));
    return scopes.every(({ pos, end }) => pos <= node.pos && node.end <= end) ? [{ node, names: place.names }] : [];
  });
}

/** Where the name means the same as at this place. */
function scopeOf(name: ts.Node, place: ts.Node): ts.Node {
  const { parent } = name;
  if (ts.isPropertyAssignment(parent) && parent.name === name) return name.getSourceFile();
  if (ts.isPropertyAccessExpression(parent) && parent.name === name && !ts.isPrivateIdentifier(name)) return name.getSourceFile();
  const isScope = (node: ts.Node): boolean => (ts.isPrivateIdentifier(name)
    ? ts.isClassLike(node)
    : ts.isBlock(node) || ts.isFunctionLike(node) || ts.isCaseBlock(node) || ts.isClassLike(node) || ts.isSourceFile(node));
  let scope = place.parent;
  while (!isScope(scope)) scope = scope.parent;
  return scope;
}

/** The text with what stands for its holes. */
function fill(text: string, names: Names, refuse: (why: string) => never): string {
  return text.replace(/(\$\w+)(;?)/g, (_all, hole: string, end: string) => {
    const node = names.get(hole) ?? refuse(`nothing says what ${hole} is in \`replace\`; have it in \`find\` or \`where\``);
    if (ts.isStatement(node)) return node.getText();
    return `${isCompound(node) ? `(${node.getText()})` : node.getText()}${end}`;
  });
}

const isCompound = (node: ts.Node): boolean => ts.isBinaryExpression(node) || ts.isConditionalExpression(node) || ts.isArrowFunction(node);

/** The text so that it can stand in the place of the node. */
function fitting(text: string, node: ts.Node): string {
  const { parent } = node;
  const isAmongOthers = ts.isBlock(parent) || ts.isSourceFile(parent) || ts.isCaseOrDefaultClause(parent);
  if (ts.isStatement(node)) return isAmongOthers ? text : `{ ${text} }`;
  return ts.isExpression(node) && !ts.isExpressionStatement(parent) ? `(${text})` : text;
}
