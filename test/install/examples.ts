/**
 * Compiles the documentation's examples as in a reader's project: in strict mode, against the package's published
 * types.
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { root } from '../tidy/sources.ts';

export interface Example {
  /** Relative to the repository root. */
  readonly document: string;
  /** The number of its first line in the document. */
  readonly line: number;
  readonly code: string;
  /** What the page says that it prints. Empty if the page does not say, or the block is marked `no-run`. */
  readonly output: string;
  /** The block is marked `cluster`: its `db` must have three nodes. */
  readonly needsCluster: boolean;
}

export function documents(): string[] {
  return [
    'README.md',
    ...readdirSync(path.join(root, 'docs'))
      .filter((file) => file.endsWith('.md'))
      .map((file) => `docs/${file}`),
  ];
}

/** The blocks that are marked as TypeScript or JavaScript, except generated signatures and excerpts of files. */
export function examplesIn(document: string, text: string): Example[] {
  const blocks =
    /^```(?:ts|typescript|mts|js|javascript|mjs)\b(?! signature| excerpt)(.*)\n([^]*?)^```(?:\n\n```text output\n([^]*?)^```)?/gm;
  return [...text.matchAll(blocks)].map(({ 1: mark, 2: code = '', 3: outputBlock, index }) => {
    const comments = [...code.matchAll(/console\.log\(.*\); +\/\/ (.*\n)/g)].map(([, line]) => line).join('');
    const output = mark === ' no-run' ? '' : (outputBlock ?? comments);
    const line = text.slice(0, index).split('\n').length + 1;
    return { document, line, code, output, needsCluster: mark === ' cluster' };
  });
}

export const hasDatabase = (code: string): boolean => /\b(const|let) (db|\{.*\bdb\b.*\})\b/.test(code);

/** The packages of .ci/libraries, which only the integration tests have. */
const libraries = ['@prisma/adapter-pg', '@prisma/client', 'knex', 'sequelize', 'typeorm'];

export const needsLibraries = ({ code }: Example): boolean => libraries.some((name) => code.includes(`from '${name}'`));

const options: ts.CompilerOptions = {
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  target: ts.ScriptTarget.ES2022,
  lib: ['lib.es2022.d.ts'],
  module: ts.ModuleKind.NodeNext,
  types: ['node'],
};

/** Returns the compiler's errors, with their locations in the documents. */
export function faultsOf(examples: readonly Example[]): string[] {
  const files = new Map(
    examples.map((example) => [path.join(root, `${example.document}.${example.line}.mts`), example]),
  );
  const host = ts.createCompilerHost(options);
  const cache = ts.createModuleResolutionCache(root, (file) => file, options);
  const { getSourceFile, fileExists } = host;
  host.fileExists = (file) => files.has(file) || fileExists(file);
  host.getSourceFile = (file, ...rest) => {
    const example = files.get(file);
    return example === undefined
      ? getSourceFile(file, ...rest)
      : ts.createSourceFile(file, moduleOf(example.code), ts.ScriptTarget.ES2022);
  };
  host.resolveModuleNameLiterals = (literals, file, _, settings, source) =>
    literals.map((literal) => {
      const from = libraries.includes(literal.text) ? path.join(root, '.ci/libraries/index.mts') : file;
      const mode = ts.getModeForUsageLocation(source, literal, settings);
      return ts.resolveModuleName(literal.text, from, settings, host, cache, undefined, mode);
    });
  return ts
    .getPreEmitDiagnostics(ts.createProgram([...files.keys()], options, host))
    .map(({ file, start = 0, messageText }) => {
      const example = files.get(file?.fileName ?? '');
      const line = file?.getLineAndCharacterOfPosition(start).line ?? 0;
      const place = example === undefined ? file?.fileName : `${example.document}:${example.line + line}`;
      return `${place}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`;
    });
}

/**
 * A fragment uses the `db` of earlier examples. It is declared on the first line, so that line numbers do not change.
 */
function moduleOf(code: string): string {
  return `${hasDatabase(code) ? '' : `declare const db: import('dtp-cluster').Database; `}export {}; ${code}`;
}

export function allExamples(): Example[] {
  return documents().flatMap((document) => examplesIn(document, readFileSync(path.join(root, document), 'utf8')));
}
