/**
 * A released version of dtp-cluster, built from the git history. Its nodes and client are measured like the current
 * ones.
 */
import path from 'node:path';
import type { connect } from '../../client/index.ts';
import { firstRelease, load, released as build, whyMissing } from '../../test/compat/released.ts';
import { LocalCluster } from '../cluster.ts';
import { dtp, DtpSession, running } from './dtp.ts';
import type { Target } from './target.ts';

export const released: Target = {
  ...dtp,
  name: 'released',
  hasRanges: false,
  title: `dtp-cluster ${firstRelease}`,
  missing: () => whyMissing(firstRelease),
  start: async ({ flags } = {}) => {
    const program = path.join((await build()).directory, 'dist', 'node', 'main.js');
    return running({ target: 'released' }, firstRelease, await LocalCluster.start({ nodeFlags: flags, program }));
  },
  connect: async ({ urls }) => {
    const client = await load<{ connect: typeof connect }>(await build(), 'client/index.js');
    return new DtpSession(await client.connect({ nodes: urls }));
  },
};
