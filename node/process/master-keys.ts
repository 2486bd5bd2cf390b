/** The master keys of a node's process. */
import path from 'node:path';
import { ClusterFile } from '../../client/config/cluster-file.ts';
import { encryptionByVariables, fetchMasterKeys, keyFileOf } from '../../client/config/key-source.ts';
import { KeyError, type MasterKeys } from '../../client/formats/encryption/keyring.ts';
import type { ClusterConfig } from '../config.ts';
import { checkKeys, DirectoryEncryption, isKeyOf } from '../encryption/directory-encryption.ts';
import { labelOf } from '../membership/store-label.ts';
import type { Log } from '../runtime/runtime.ts';

export interface Keys {
  readonly masterKeys: MasterKeys;
  readonly fetchKeys: () => Promise<MasterKeys>;
  readonly keyFile: string | null;
}

/** Undefined without encryption. `directory` is the node's. Rejects with KeyError. */
export async function keysOf(file: ClusterFile | null, directory?: string): Promise<Keys | undefined> {
  const settings = file?.encryption ?? encryptionByVariables();
  if (settings === undefined) return undefined;
  // The configuration is read again, so that a new key may come from another source.
  const fetchKeys = async (): Promise<MasterKeys> => {
    const now = (file === null ? undefined : new ClusterFile(file.file).encryption) ?? encryptionByVariables();
    if (now === undefined) throw new KeyError('missing-key', `${file?.file} no longer sets "encryption".`);
    return fetchMasterKeys(now);
  };
  const isProven = (key: Buffer): boolean => directory !== undefined && isKeyOf(directory, key);
  return { masterKeys: await fetchMasterKeys(settings, isProven), fetchKeys, keyFile: keyFileOf(settings) };
}

interface Place {
  readonly id: string;
  readonly directory: string;
  readonly keys: Keys | undefined;
}

/** Call with the directory's lock. Undefined without encryption. */
export async function openEncryption(
  { id, directory, keys }: Place,
  { view, toldView }: ClusterConfig,
  log: Log,
): Promise<DirectoryEncryption | undefined> {
  if (keys === undefined) {
    // Another process may have converted the directory before this one got the lock.
    checkKeys(directory, undefined);
    return undefined;
  }
  if (keys.keyFile?.startsWith(path.resolve(directory, '..') + path.sep) === true)
    log.warn({ file: keys.keyFile }, 'the encryption key is in the data directory, so a copy of that can be read');
  return DirectoryEncryption.open({
    ...keys,
    directory,
    label: labelOf(view, id),
    isViewTold: toldView !== undefined,
    log,
  });
}
