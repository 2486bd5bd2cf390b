/**
 * The encryption of a node's directory: checks the key, converts what is still in plain text, and replaces the master
 * key.
 *
 *     keyring.json                           for files that outlive a restore; it also marks the node as encrypted
 *     data/keyring.json                      for the table and the journal
 *     recovery-points/<name>/keyring.json    a copy of that one
 */
import * as fs from 'node:fs';
import { join, relative } from 'node:path';
import type { Cipher } from '../../client/formats/encryption/cipher.ts';
import { KeyError, keyIdOf, type MasterKeys } from '../../client/formats/encryption/keyring.ts';
import type { EncryptionStatus } from '../../client/formats/encryption/options.ts';
import { checkRights } from '../runtime/rights.ts';
import type { Log, NodeEncryption, Table } from '../runtime/runtime.ts';
import { keptPoints } from '../runtime/staging.ts';
import { syncDirectory } from '../runtime/sync-directory.ts';
import { isCopyUnderWay } from '../runtime/table-copies.ts';
import { readFacts, type StoreLabel } from '../store/meta.ts';
import { convertTable } from './convert-table.ts';
import { findData } from './find-data.ts';
import {
  ensureCipherIn,
  hasKeyring,
  needsConversion,
  readKeyring,
  rewrapKeyring,
  withNewKey,
  writeKeyring,
} from './keyring-file.ts';

const progressIntervalMs = 10_000;

export interface DirectoryOptions {
  /** The node's directory. The caller holds its lock. */
  readonly directory: string;
  readonly masterKeys: MasterKeys;
  /** Fetches the master keys again, for `rekey`. */
  readonly fetchKeys: () => Promise<MasterKeys>;
  /** The data of another node is not converted. */
  readonly label: StoreLabel;
  readonly isViewTold: boolean;
  readonly log: Log;
}

export const isEncryptedDirectory = (directory: string): boolean =>
  hasKeyring(directory) || hasKeyring(join(directory, 'data'));

/** Whether the node's table is encrypted with this master key. */
export function isKeyOf(directory: string, current: Buffer): boolean {
  try {
    return readKeyring(join(directory, 'data'), { current, former: [] }) !== null;
  } catch {
    return false;
  }
}

/** Throws KeyError unless these keys, or none, can open the directory. It only reads, and needs no lock. */
export function checkKeys(
  directory: string,
  masterKeys: MasterKeys | undefined,
  { isTableReplaced = false } = {},
): void {
  if (!isTableReplaced) readKeyring(join(directory, 'data'), masterKeys);
  readKeyring(directory, masterKeys);
}

export class DirectoryEncryption implements NodeEncryption {
  readonly cipher: Cipher;
  readonly tableCipher: Cipher;
  /** The journal is then in plain text until the first checkpoint. */
  readonly wasConverted: boolean;
  readonly #options: DirectoryOptions;
  #masterKeys: MasterKeys;
  #plainText: string[] = [];
  #otherKey: string[] = [];
  #rekeying: Promise<unknown> = Promise.resolve();

  /** Rejects with KeyError, StoreError, or an error of the file system. A call after a crash finishes the work. */
  static async open(options: DirectoryOptions): Promise<DirectoryEncryption> {
    const { directory, masterKeys, label, isViewTold } = options;
    const data = join(directory, 'data');
    checkKeys(directory, masterKeys);
    checkRights(directory);
    if (fs.mkdirSync(data, { recursive: true }) !== undefined) syncDirectory(directory);
    const wasConverted = needsConversion(data) && fs.existsSync(join(data, 'data.mdb'));
    await convert(data, true, (table) => readFacts(table, label, {}, isViewTold) !== null, options);
    for (const name of keptPoints(directory)) await convertPoint(join(directory, 'recovery-points', name), options);
    return new DirectoryEncryption(options, wasConverted);
  }

  private constructor(options: DirectoryOptions, wasConverted: boolean) {
    const { directory, masterKeys, log } = options;
    this.#options = options;
    this.#masterKeys = masterKeys;
    this.wasConverted = wasConverted;
    this.tableCipher = ensureCipherIn(join(directory, 'data'), masterKeys);
    this.cipher = ensureCipherIn(directory, masterKeys);
    this.#adopt(masterKeys);
    if (this.#plainText.length > 0) log.warn({ paths: this.#plainText }, 'old data in this directory is not encrypted');
  }

  status(): EncryptionStatus {
    const exists = (path: string): boolean => fs.existsSync(join(this.#options.directory, path));
    return {
      keyId: keyIdOf(this.#masterKeys.current),
      plainText: this.#plainText.filter(exists),
      otherKey: this.#otherKey.filter(exists),
    };
  }

  rekey(done: (error?: Error) => void): void {
    const attempt = this.#rekeying.then(async () => {
      const { current, former } = await this.#options.fetchKeys();
      // Its keyring might be copied with the old key after the others were rewritten.
      if (isCopyUnderWay(join(this.#options.directory, 'recovery-points')))
        throw new Error('a recovery point is being created. Try again when it is complete.');
      this.#adopt({ current, former: [...former, this.#masterKeys.current] });
    });
    this.#rekeying = attempt.then(
      () => queueMicrotask(done),
      (error: Error) => queueMicrotask(() => done(error)),
    );
  }

  /** After a crash in between, the node needs both master keys for its next start. */
  #adopt(masterKeys: MasterKeys): void {
    const { directory, log } = this.#options;
    // `dtp rekey --path` may have changed the files already, but not the keys that this process writes with.
    const isNew = !masterKeys.current.equals(this.#masterKeys.current);
    const isChanged = [
      renew(join(directory, 'data'), this.tableCipher, masterKeys, isNew),
      renew(directory, this.cipher, masterKeys, isNew),
    ].includes(true);
    this.#masterKeys = masterKeys;
    const { encrypted, plain, unreadable } = findData(directory);
    const rewrapped = encrypted.map((each) => rewrapKeyring(each, masterKeys));
    const failed = [...rewrapped.filter(({ outcome }) => outcome === 'failed'), ...unreadable];
    this.#plainText = plain.map((each) => nameOf(directory, each));
    this.#otherKey = failed.map((each) => relative(directory, each.directory));
    for (const { problem } of failed) log.warn({ problem }, 'old data in this directory needs another encryption key');
    if (isChanged) log.info({ keyId: keyIdOf(masterKeys.current) }, 'encryption key replaced');
  }
}

/** Adds a data key if `isForced`, or if the keyring has another master key. Returns whether it did. */
function renew(directory: string, cipher: Cipher, masterKeys: MasterKeys, isForced: boolean): boolean {
  if (!isForced && isCurrent(directory, masterKeys)) return false;
  const keys = withNewKey(cipher.keys);
  writeKeyring(directory, keys, masterKeys.current);
  for (const key of keys.slice(cipher.keys.length)) cipher.addKey(key);
  return true;
}

/** A keyring that was lost or damaged while the node ran is written again from memory. */
function isCurrent(directory: string, masterKeys: MasterKeys): boolean {
  try {
    return readKeyring(directory, masterKeys)?.isCurrent === true;
  } catch (error) {
    if (error instanceof KeyError && error.code === 'corrupt-keyring') return false;
    throw error;
  }
}

/** For the status. A table that a restore has moved aside is named with the journal beside it. */
const nameOf = (directory: string, found: string): string =>
  relative(directory, found).replace(/^(replaced-[^/\\]+)[/\\]data$/, '$1');

/** A recovery point that cannot be converted does not keep the node from starting. The status lists it. */
async function convertPoint(point: string, options: DirectoryOptions): Promise<void> {
  if (!needsConversion(point) || !fs.existsSync(join(point, 'data.mdb'))) return;
  try {
    await convert(point, false, (table) => readFacts(table, options.label, {}, true) !== null, options);
    fs.rmSync(join(point, 'lock.mdb'), { force: true });
  } catch (error) {
    options.log.warn({ directory: point, error: (error as Error).message }, 'a recovery point could not be encrypted');
  }
}

async function convert(
  directory: string,
  hasJournal: boolean,
  check: (table: Table) => boolean,
  { masterKeys, log }: DirectoryOptions,
): Promise<void> {
  let [rows, loggedAtMs] = [0, -Infinity];
  const onProgress = (copied: number): void => {
    rows = copied;
    if (performance.now() - loggedAtMs < progressIntervalMs) return;
    loggedAtMs = performance.now();
    log.info({ directory, rows }, 'encrypting a table');
  };
  await convertTable(directory, { masterKeys, check, hasJournal, onProgress });
  if (rows > 0) log.info({ directory, rows }, 'table encrypted');
}
