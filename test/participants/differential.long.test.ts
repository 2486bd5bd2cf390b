import { compareWithPools, useOrms } from './differential.ts';

compareWithPools(
  useOrms(),
  Array.from({ length: 60 }, (_, i) => 100 + i),
  [
    ['postgres', { isolation: 'repeatable read' }],
    ['mysql', { isolation: 'read committed' }],
  ],
);
