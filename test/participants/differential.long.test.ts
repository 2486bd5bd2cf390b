import { compareWithReferences } from './differential.ts';
import { useOrms } from './orm-servers.ts';

compareWithReferences(
  useOrms(),
  Array.from({ length: 60 }, (_, i) => 100 + i),
  [
    ['postgres', {}],
    ['postgres', { prepare: false }],
    ['postgres', { isolation: 'repeatable read' }],
    ['postgres', { isolation: 'serializable', prepare: false }],
    ['mysql', {}],
    ['mysql', { isolation: 'read committed' }],
  ],
);
