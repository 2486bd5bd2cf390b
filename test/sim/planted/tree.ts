/**
 * A temporary copy of the built project that contains all the given bugs, each behind a switch (mutant schemata: Untch, Offutt
 * and Harrold 1993). One process can then try every bug, and a warm process runs a seed twice as fast as a new one.
 */
import { copyFileSync, cpSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import ts from 'typescript';
import { getOrAdd } from '../../../node/testing/monitor/get-or-add.ts';
import { applyPatch, type PlantedBug } from './bug.ts';
import { project } from './known-runs.ts';
import { parse } from './pattern.ts';

export function readModule(module: string): string {
  return readFileSync(path.join(project, module), 'utf8');
}

/** The sources that a bug changes, with the bug. Throws if a patch doesn't fit. */
export function plantedSources({ name, patches }: PlantedBug, read: (module: string) => string = readModule): Map<string, string> {
  const sources = new Map<string, string>();
  for (const patch of patches) {
    const { module } = patch;
    if (!existsSync(path.join(project, module))) {
      throw new Error(`the planted bug ${name} changes ${module}, which is not there; if it has moved, change the bug's \`module\``);
    }
    sources.set(module, applyPatch(sources.get(module) ?? read(module), patch, name));
  }
  return sources;
}

/** The parts of a module that can be switched: outermost function bodies, and the initializers of fields and top-level variables. */
function unitsOf(node: ts.Node, units: ts.Node[] = []): ts.Node[] {
  const { body, initializer } = node as { readonly body?: ts.Node; readonly initializer?: ts.Node };
  if (ts.isFunctionLike(node) && body !== undefined) units.push(body);
  else if (initializer !== undefined && !ts.isFunctionLike(initializer)) units.push(initializer);
  else ts.forEachChild(node, (child) => void unitsOf(child, units));
  return units;
}

function rewrite(source: string, units: readonly ts.Node[], textOf: (unit: ts.Node, index: number) => string): string {
  const pieces = units.map((unit, i) => source.slice(units[i - 1]?.end ?? 0, unit.getStart()) + textOf(unit, i));
  return pieces.join('') + source.slice(units.at(-1)?.end ?? 0);
}

/** The module with all its variants, of which `globalThis.plantedBug` selects one. Adds to `actsAtLoad`. */
export function withSwitches(source: string, variants: ReadonlyMap<string, string>, actsAtLoad: Set<string>): string {
  const units = unitsOf(parse(source));
  const texts = units.map((unit) => unit.getText());
  const skeleton = rewrite(source, units, () => '');
  for (const [bug, variant] of variants) {
    const changed = unitsOf(parse(variant));
    if (rewrite(variant, changed, () => '') !== skeleton) {
      throw new Error(`the planted bug ${bug} changes something outside of function bodies and initializers`);
    }
    const isOn = `globalThis.plantedBug === ${JSON.stringify(bug)}`;
    units.forEach((unit, i) => {
      const text = changed[i]?.getText();
      if (text === unit.getText()) return;
      texts[i] = ts.isBlock(unit) ? `{ if (${isOn}) ${text} else ${texts[i]} }` : `(${isOn} ? (${text}) : (${texts[i]}))`;
      if (ts.isVariableDeclaration(unit.parent)) actsAtLoad.add(bug);
    });
  }
  return rewrite(source, units, (_unit, i) => texts[i] as string);
}

const compilerOptions: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext, verbatimModuleSyntax: true,
  allowImportingTsExtensions: true, rewriteRelativeImportExtensions: true,
};

export class Tree {
  readonly directory: string;
  /** The bugs that change a top-level variable, and so need a process of their own. */
  readonly actsAtLoad = new Set<string>();

  /** Precondition: `dist` is built from the present sources. */
  constructor(bugs: readonly PlantedBug[]) {
    const variants = new Map<string, Map<string, string>>();
    for (const bug of bugs) {
      for (const [module, source] of plantedSources(bug)) getOrAdd(variants, module, () => new Map()).set(bug.name, source);
    }
    // vitest loads modules unchanged only from a folder named dist.
    this.directory = path.join(mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-planted-')), 'dist');
    for (const root of ['client', 'node', 'bench/order-entry', 'test/sim', 'test/unit/backup']) {
      const filter = (file: string): boolean => !file.endsWith('.map');
      cpSync(path.join(project, 'dist', root), path.join(this.directory, root), { recursive: true, filter });
    }
    copyFileSync(path.join(project, 'package.json'), path.join(this.directory, 'package.json'));
    symlinkSync(path.join(project, 'node_modules'), path.join(this.directory, 'node_modules'), 'dir');
    // `open` loads the embedded node from the bundles, which have no planted bugs.
    symlinkSync(path.join(project, 'dist'), path.join(this.directory, 'dist'), 'dir');
    for (const [module, sources] of variants) this.compile(module, withSwitches(readModule(module), sources, this.actsAtLoad));
  }

  remove(): void {
    rmSync(path.dirname(this.directory), { recursive: true, force: true });
  }

  compile(module: string, source: string): void {
    const { outputText, diagnostics } = ts.transpileModule(source, { compilerOptions, fileName: module, reportDiagnostics: true });
    const [fault] = diagnostics ?? [];
    if (fault !== undefined) throw new Error(`${module} can't be compiled: ${ts.flattenDiagnosticMessageText(fault.messageText, '\n')}`);
    writeFileSync(path.join(this.directory, module.replace(/\.ts$/, '.js')), outputText);
  }
}
