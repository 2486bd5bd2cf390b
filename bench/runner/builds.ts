/** The programs of a built checkout: this one, or another version to compare with. */
import path from 'node:path';
import { connect, open } from '../../client/index.ts';
import { load } from '../../test/compat/released.ts';

export const presentCheckout = path.join(import.meta.dirname, '..', '..', '..');

export const programIn = (checkout: string): string => path.resolve(checkout, 'dist', 'node', 'main.js');

/** The present client is the unbundled one, because benchmarks pass its handles to single modules. */
export const clientIn = (directory = presentCheckout): Promise<{ connect: typeof connect; open: typeof open }> =>
  directory === presentCheckout ? Promise.resolve({ connect, open }) : load({ directory }, 'client/index.js');
