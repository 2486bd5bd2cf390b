import { describe, expect, it } from 'vitest';
import { allExamples, examplesIn, faultsOf, needsLibraries } from './examples.ts';

describe('the examples of the documentation', () => {
  const wrong = examplesIn(
    'docs/wrong.md',
    [
      '# A page',
      '```ts',
      `import { connect } from 'dtp-cluster';`,
      `const own = await connect({ nodes: [], timeout: 5 });`,
      `const account = await own.get('account');`,
      'console.log(account.balance);',
      '```',
      'More text.',
      '```ts',
      `const { value } = await db.entry('account');`,
      '```',
    ].join('\n'),
  );

  it('compile in strict TypeScript, and an error is reported with its location', () => {
    const examples = allExamples().filter((example) => !needsLibraries(example));
    expect(examples.length).toBeGreaterThan(5);
    const faults = faultsOf([...examples, ...wrong]);
    expect(faults.map((fault) => fault.slice(0, 60)).sort()).toEqual([
      expect.stringContaining(`docs/wrong.md:10: Property 'value' does not exist`),
      expect.stringContaining('docs/wrong.md:4: Object literal may only specify known'),
      expect.stringContaining(`docs/wrong.md:6: 'account' is of type 'unknown'`),
    ]);
  });
});
