/**
 * Compares index functions by their source, which shows what made-up rows do not (fingerprint.ts), such as another threshold.
 * Layout, comments, quotes and the names of parameters do not count. The hashes are stored, so these rules must never change.
 */
import { hash } from 'node:crypto';

export interface SourceHashes {
  /** Of everything but numbers and simple strings. Two builds of one function can differ here. */
  readonly code: string;
  readonly literals: string;
}

const token = /\/\/.*|\/\*[^]*?\*\/|(['"`])(?:\\[^]|(?!\1)[^\\])*\1|\.?\d(?:e[+-]|[\w.])*|\.{3}|\.?[\w$]+|=>|\S/g;
const layout = /^(?:\/[/*]|(?:[(){};,]|return)$)/;
/** Compilers differ in which characters they escape. */
const simpleString = /^['"`][\w .,:@#/+-]*['"`]$/;

const hashOf = (parts: unknown[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 12);

export function sourceHashesOf(source: string): SourceHashes {
  // esbuild, and so tsx, writes `void 0` even if it does not minify.
  const tokens: string[] = source.replaceAll(/\bvoid 0\b/g, 'undefined').match(token) ?? [];
  const headEnd = tokens.findIndex((each, i) => each === '=>' || (each === ')' && tokens[i + 1] === '{'));
  const parameters = tokens.slice(0, headEnd).filter((each) => /^[a-z_$]/i.test(each));
  const code: string[] = [];
  const literals: unknown[] = [];
  for (const [i, each] of tokens.entries()) {
    const literal = simpleString.test(each) ? each.slice(1, -1) : numberOf(each);
    if (literal !== undefined) {
      literals.push(literal);
      code.push('literal');
    } else if (i > headEnd && !layout.test(each)) code.push(parameters.includes(each) ? 'parameter' : each);
  }
  return { code: hashOf(code), literals: hashOf(literals) };
}

const numberOf = (text: string): number | undefined =>
  /^\.?\d/.test(text) ? Number(text.replaceAll(/[_n]/g, '')) : undefined;

export const isSameSource = (a: SourceHashes, b: SourceHashes): boolean =>
  a.code === b.code && a.literals === b.literals;

/** No compiler changes only a literal, so the function was edited. */
export const isEditedSource = (a: SourceHashes, b: SourceHashes): boolean =>
  a.code === b.code && a.literals !== b.literals;
