/** Whether planted sources still fit the types around them: a replacement that names what is gone would be caught for the wrong reason. */
import path from 'node:path';
import ts from 'typescript';
import type { PlantedBug } from './bug.ts';
import { project } from './known-runs.ts';
import { plantedSources, readModule } from './tree.ts';

/** Checks many bugs at the cost of a few compilations: as many as fit are planted in the same sources. */
export class TypeChecker {
  readonly #overlay = new Map<string, { text: string; version: number }>();
  readonly #service: ts.LanguageService;
  #version = 0;

  constructor() {
    const config = ts.getParsedCommandLineOfConfigFile(
      path.join(project, 'tsconfig.json'),
      { noUnusedLocals: false, noUnusedParameters: false },
      { ...ts.sys, onUnRecoverableConfigFileDiagnostic: () => {} },
    );
    if (config === undefined) throw new Error('tsconfig.json can’t be read');
    this.#service = ts.createLanguageService({
      getCompilationSettings: () => config.options,
      getScriptFileNames: () => [path.join(project, 'test/sim/run.ts'), ...this.#overlay.keys()],
      getScriptVersion: (file) => String(this.#overlay.get(file)?.version ?? 0),
      getScriptSnapshot: (file) => {
        const text = this.#overlay.get(file)?.text ?? ts.sys.readFile(file);
        return text === undefined ? undefined : ts.ScriptSnapshot.fromString(text);
      },
      getCurrentDirectory: () => project,
      getDefaultLibFileName: ts.getDefaultLibFilePath,
      fileExists: ts.sys.fileExists,
      readFile: ts.sys.readFile,
      readDirectory: ts.sys.readDirectory,
      directoryExists: ts.sys.directoryExists,
      getDirectories: ts.sys.getDirectories,
    });
  }

  /** What is wrong with the modules that the bugs change, each in the compiler's words behind the bug's name. */
  faultsOf(bugs: readonly PlantedBug[]): string[] {
    return groupsOf(bugs).flatMap((group) => {
      const faults = this.#check(group.sources);
      // They may be in one another's way: each is checked by itself before it is blamed.
      const suspects = group.bugs.filter(({ patches }) => patches.some(({ module }) => faults.some((fault) => fault.module === module)));
      return suspects.flatMap((bug) => this.#check(plantedSources(bug)).map(({ text }) => `${bug.name}: ${text}`));
    });
  }

  #check(sources: ReadonlyMap<string, string>): { module: string; text: string }[] {
    const planted = new Map([...sources].map(([module, text]) => [path.join(project, module), text]));
    for (const file of new Set([...this.#overlay.keys(), ...planted.keys()])) {
      const text = planted.get(file) ?? ts.sys.readFile(file) ?? '';
      if (this.#overlay.get(file)?.text !== text) this.#overlay.set(file, { text, version: ++this.#version });
    }
    return [...sources.keys()].flatMap((module) => this.#service.getSemanticDiagnostics(path.join(project, module))
      .map(({ messageText }) => ({ module, text: ts.flattenDiagnosticMessageText(messageText, '\n') })));
  }
}

interface Group {
  readonly bugs: PlantedBug[];
  /** The modules with all of these bugs. */
  readonly sources: Map<string, string>;
}

/** Puts bugs together that fit the same sources one after another. */
function groupsOf(bugs: readonly PlantedBug[]): Group[] {
  const groups: Group[] = [];
  for (const bug of bugs) {
    if (groups.some((group) => joins(bug, group))) continue;
    groups.push({ bugs: [bug], sources: plantedSources(bug) });
  }
  return groups;
}

function joins(bug: PlantedBug, { bugs, sources }: Group): boolean {
  try {
    for (const [module, source] of plantedSources(bug, (name) => sources.get(name) ?? readModule(name))) sources.set(module, source);
    return bugs.push(bug) > 0;
  } catch {
    return false;
  }
}
