import { expect, it } from 'vitest';
import { allExamples, faultsOf, needsLibraries } from './examples.ts';

it('the examples that import an ORM of .ci/libraries compile in strict TypeScript', () => {
  const examples = allExamples().filter(needsLibraries);
  expect(examples.length).toBeGreaterThan(1);
  expect(faultsOf(examples)).toEqual([]);
});
