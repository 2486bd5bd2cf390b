/** The planted bugs type-check. */
import { describe, expect, it } from 'vitest';
import { catalogue } from './catalogue.ts';
import { TypeChecker } from './types.ts';

describe('the catalogue', () => {
  it('type-checks against the sources, and a patch with a type error is detected', () => {
    const types = new TypeChecker();
    expect.soft(types.faultsOf(catalogue)).toEqual([]);
    const wrongName = { find: 'this.locks.holderOf($key, true)', replace: 'this.locks.ownerOf($key)' };
    const slip = { name: 'slip', wrong: '', patches: [{ module: 'node/commit/replica/ledger.ts', ...wrongName }] };
    // A later bug in the same module must not hide it.
    const later = { ...slip, name: 'later', patches: [{ ...slip.patches[0], replace: wrongName.find }] };
    expect(types.faultsOf([slip, later])).toEqual([
      "slip: Property 'ownerOf' does not exist on type 'LockTable<TxnRecord>'.",
    ]);
  });
});
