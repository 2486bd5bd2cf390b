/**
 * The encryption of a node's directory: checks the key, converts what is still in plain text, and replaces the master
 * key.
 *
 *     keyring.json                           for files that outlive a restore; it also marks the node as encrypted
 *     data/keyring.json                      for the table and the journal
 *     recovery-points/<name>/keyring.json    a copy of that one
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join, relative } from 'node:path';
import { dataKeysMax, keyBytes, type Cipher } from '../../client/formats/encryption/cipher.ts';
import { KeyError, keyIdOf, type MasterKeys } from '../../client/formats/encryption/keyring.ts';
import type { EncryptionStatus } from '../../client/formats/encryption/options.ts';
import { checkRights } from '../runtime/rights.ts';
import type { Log, NodeEncryption, Table } from '../runtime/runtime.ts';
import { keptPoints } from '../runtime/staging.ts';
import { syncDirectory } from '../runtime/sync-directory.ts';
import { isCopyUnderWay } from '../runtime/table-copies.ts';
import { readFacts, type StoreLabel } from '../store/meta.ts';
import { convertTable, needsConversion } from './convert-table.ts';
import { ensureCipherIn, findKeyrings, hasKeyring, readKeyring, rewrapKeyring, writeKeyring } from './keyring-file.ts';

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
  readonly #plainText: string[];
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
    this.#plainText = plainTextIn(directory);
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
    const isChanged = [
      renew(join(directory, 'data'), this.tableCipher, masterKeys),
      renew(directory, this.cipher, masterKeys),
    ].includes(true);
    this.#masterKeys = masterKeys;
    const failed = findKeyrings(directory)
      .map((each) => rewrapKeyring(each, masterKeys))
      .filter(({ outcome }) => outcome === 'failed');
    this.#otherKey = failed.map((each) => relative(directory, each.directory));
    for (const { problem } of failed) log.warn({ problem }, 'old data in this directory needs another encryption key');
    if (isChanged) log.info({ keyId: keyIdOf(masterKeys.current) }, 'encryption key replaced');
  }
}

/**
 * With a new master key comes a new data key, so that the old master key and an old copy of the keyring do not reveal
 * what is written from now on. Returns whether the master key was new.
 */
function renew(directory: string, cipher: Cipher, masterKeys: MasterKeys): boolean {
  if (isCurrent(directory, masterKeys)) return false;
  const added = cipher.keys.length < dataKeysMax ? [randomBytes(keyBytes)] : [];
  writeKeyring(directory, [...cipher.keys, ...added], masterKeys.current);
  for (const key of added) cipher.addKey(key);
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

/** Recovery points that could not be converted, and the data that restores have moved aside. */
function plainTextIn(directory: string): string[] {
  const isPlain = (...path: string[]): boolean =>
    fs.existsSync(join(directory, ...path, 'data.mdb')) && needsConversion(join(directory, ...path));
  const points = keptPoints(directory).map((name) => join('recovery-points', name));
  const replaced = fs.readdirSync(directory).filter((name) => name.startsWith('replaced-') && isPlain(name, 'data'));
  return [...points.filter((point) => isPlain(point)), ...replaced];
}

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
