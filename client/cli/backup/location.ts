/** The directory or S3 prefix that a command names. */
import { Option } from 'commander';
import { lockDirectory } from '../../../node/runtime/directory-lock.ts';
import { Target } from '../../backup/target.ts';
import type { ConnectionOptions } from '../connection.ts';
import { encryptionFor } from '../security/encryption-settings.ts';
import { makeScratch } from './files.ts';

interface Options extends ConnectionOptions {
  readonly endpoint?: string;
  readonly unencrypted?: boolean;
  readonly withoutAccess?: boolean;
}

export const endpointOption = (): Option =>
  new Option('--endpoint <url>', 'the store for s3://bucket/prefix (default: AWS_ENDPOINT_URL, or Amazon S3)');

export function targetAt(location: string, options: Options, signal?: AbortSignal): Promise<Target> {
  return Target.open(location, {
    s3: { endpoint: options.endpoint },
    timeoutMs: options.timeout,
    signal,
    encryption: () => encryptionFor(options),
    unencrypted: options.unencrypted,
    withoutAccess: options.withoutAccess,
    lockDirectory,
    dataDirectory: options.readOnly === true ? undefined : options.data,
    makeScratch: () => makeScratch('dtp-sort-'),
  });
}
