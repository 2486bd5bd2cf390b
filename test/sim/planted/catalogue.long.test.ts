/** The planted bugs type-check. */
import { describe, expect, it } from 'vitest';
import { catalogue } from './catalogue.ts';
import { TypeChecker } from './types.ts';

describe('the catalogue', () => {
  it('type-checks against the sources, and a patch with a type error is detected', () => {
    const types = new TypeChecker();
    expect(types.faultsOf(catalogue)).toEqual([]);
    const wrongName = { find: 'this.locks.holderOf($key, true)', replace: 'this.locks.ownerOf($key)' };
    const slip = { name: 'slip', wrong: '', patches: [{ module: 'node/commit/replica/ledger.ts', ...wrongName }] };
    expect(types.faultsOf([slip])).toEqual(["slip: Property 'ownerOf' does not exist on type 'LockTable<TxnRecord>'."]);
  });
});
