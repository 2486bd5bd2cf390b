/** Runs npm for a test. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** .ci/test.mjs hides the machine's extra certificates from the tests, but npm may need them for the registry. */
const certificates = process.env['DTP_CLUSTER_NPM_CERTS'] ?? process.env['NODE_EXTRA_CA_CERTS'];

export async function npm(cwd: string, ...args: string[]): Promise<void> {
  await promisify(execFile)('npm', [...args, '--no-audit', '--no-fund'], {
    cwd,
    env: { ...process.env, NODE_EXTRA_CA_CERTS: certificates },
    shell: process.platform === 'win32',
  });
}
