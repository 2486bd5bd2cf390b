/** The files that `npm pack` puts into the package, and their references to each other and to other packages. */
import { readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import path from 'node:path';

/** By their paths in the package. */
export type Files = ReadonlyMap<string, string>;

export function filesOf(directory: string): Files {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return new Map(
    entries.map(({ name, parentPath }) => {
      const file = path.join(parentPath, name);
      return [path.relative(directory, file), readFileSync(file, 'utf8')];
    }),
  );
}

/** Relative references of a file to others. */
function* referencesOf(file: string, text: string): Generator<string> {
  const all = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found = '']) => found);
  // Links to source files may refer to tests, which only the repository has.
  if (file.endsWith('.md')) yield* all(/\]\(([^)#\s:]+)(?<!\.ts)(?:#[^)]*)?\)/g);
  else if (file.endsWith('.map')) {
    const { sources, sourcesContent } = JSON.parse(text) as { sources: string[]; sourcesContent: (string | null)[] };
    yield* sources.filter((_, i) => sourcesContent[i] === null);
  } else if (/\.(c?js|d\.ts)$/.test(file))
    yield* [
      ...all(/(?:\bfrom|\bimport|\brequire)\s*\(?\s*["'](\.[^"']+)["']/g),
      ...all(/^\/\/# sourceMappingURL=(\S+)/gm),
    ];
}

/** References to files that the package lacks. */
export function missingIn(files: Files): string[] {
  return [...files].flatMap(([file, text]) =>
    [...referencesOf(file, text)]
      .filter((reference) => {
        const target = path.join(path.dirname(file), reference);
        // A declaration file refers to a module by its source name, so its `.d.ts` file counts too.
        return ![target, target.replace(/\.[jt]s$/, '.d.ts')].some((name) => files.has(name));
      })
      .map((reference) => `${file} -> ${reference}`),
  );
}

/** The other packages that its programs load. */
export function packagesOf(files: Files): string[] {
  const loaded = [...files]
    .filter(([file]) => /^dist\/.*\.c?js$/.test(file))
    // It names native builds for file tracers, and never runs.
    .filter(([file]) => file !== 'dist/embedded/traced.cjs')
    .flatMap(([, text]) => {
      return [
        ...text.matchAll(/^(?:import (?:.*?from )?|.*\bcreateRequire\b.*\)\(|.*\brequire\()["']([^."'][^"']*)["']/gm),
      ].map(([, name = '']) => name);
    });
  const packages = loaded.map((name) => name.split('/', name.startsWith('@') ? 2 : 1).join('/'));
  return [...new Set(packages.filter((name) => !isBuiltin(name) && !name.startsWith('bun:')))].sort();
}
