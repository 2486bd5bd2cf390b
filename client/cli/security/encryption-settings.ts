import { ClusterFile } from '../../config/cluster-file.ts';
import { findClusterFile } from '../../config/find.ts';
import { encryptionByVariables, type EncryptionSettings } from '../../config/key-source.ts';
import type { ConnectionOptions } from '../connection.ts';

/** The keys of a command: from the environment, or else from the configuration that names its cluster. */
export function encryptionFor({ config, nodes, data }: ConnectionOptions): EncryptionSettings | undefined {
  const byVariables = encryptionByVariables();
  if (byVariables !== undefined || (nodes ?? data) !== undefined) return byVariables;
  const file = config ?? findClusterFile()?.file;
  return file === undefined ? undefined : new ClusterFile(file).encryption;
}
