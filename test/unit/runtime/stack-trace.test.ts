import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { mappedStack } from '../../../node/runtime/stack-trace.ts';

const root = path.join(import.meta.dirname, '../../..');
const lineOf = (file: string, text: string) =>
  readFileSync(file, 'utf8')
    .split('\n')
    .findIndex((line) => line.includes(text)) + 1;

describe('the stack of an uncaught exception', () => {
  it('names source files instead of the bundle, and keeps other frames', () => {
    const source = path.join(root, 'node/invariant.ts');
    const program = readdirSync(path.join(root, 'dist/cjs'))
      .map((name) => path.join(root, 'dist/cjs', name))
      .find((file) => lineOf(file, 'function invariant(') > 0) as string;
    const other = '    at emit (file:///library/index.js:12:3)';
    const stack = `Error: x\n    at invariant (${program}:${lineOf(program, 'function invariant(')}:10)\n${other}`;
    const [, first, second] = mappedStack({ stack } as Error).split('\n');
    expect(first).toContain(`at invariant (${source}:${lineOf(source, 'function invariant(')}:`);
    expect(second).toBe(other);
  });

  it('is unchanged without a source map', () => {
    const stack = `Error: x\n    at ${root}/absent.cjs:1:1`;
    expect(mappedStack({ stack } as Error)).toBe(stack);
  });
});
