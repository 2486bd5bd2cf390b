/** Master keys in deployment files. A key file in `certs/` travels with the nodes' private keys. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { KeySource } from '../../index.ts';
import { InputError } from '../exit-codes.ts';
import type { Deployment } from './target.ts';

/** A node's ID has no dot, so this is never the name of a node's key. */
export const newKeyFile = 'certs/encryption.master.key';

function sourcesOf({ file }: Deployment): KeySource[] {
  const { key = [], former = [] } = file.encryption ?? {};
  return [key, former].flat();
}

const isDeployed = (source: KeySource): source is { file: string } =>
  'file' in source && !path.posix.isAbsolute(source.file);

/** The key files that are deployed, relative to the configuration. Other sources describe the machines. */
export function keyFilesOf(deployment: Deployment): string[] {
  const { file } = deployment.file;
  const names = sourcesOf(deployment)
    .filter(isDeployed)
    .map((source) => path.posix.normalize(source.file));
  for (const name of names) {
    if (path.posix.dirname(name) !== 'certs')
      throw new InputError(`${file}: "encryption" names ${name}. Move it into certs/, or give an absolute path.`);
    if (!existsSync(path.join(path.dirname(file), name)))
      throw new InputError(`${file}: "encryption" names ${name}, which does not exist. dtp keygen creates a key.`);
  }
  return [...new Set(names)];
}

/** The key files and key programs that the machines provide. They may be on volumes of their own. */
export function keyPathsOf(deployment: Deployment): string[] {
  return sourcesOf(deployment)
    .flatMap((source) => {
      if ('file' in source) return [source.file];
      return 'command' in source ? source.command.slice(0, 1) : [];
    })
    .filter((each) => path.posix.isAbsolute(each));
}

export function keyWarnings(deployment: Deployment): string[] {
  const [current] = keyFilesOf(deployment);
  const isExternal = !sourcesOf(deployment).every(isDeployed);
  return [
    ...(current === undefined
      ? []
      : [`Keep a copy of ${current}: the data is lost without it. It protects only disks on which it is not stored.`]),
    ...(isExternal ? ['These files do not provide the master key. Make its source available to every node.'] : []),
  ];
}
