/**
 * Encryption at rest in a simulated cluster. It gives nodes their keys, converts their tables as a real start does, and
 * checks that no nonce repeats and no plain text stays in a journal.
 */
import { Cipher } from '../../client/formats/encryption/cipher.ts';
import { finishCopy, slicesOf } from '../store/encryption/encrypt-rows.ts';
import { headerBytes as blockHeaderBytes, sectorBytes } from '../store/journal/block.ts';
import { isEncryptedPayload } from '../store/journal/encrypted-payload.ts';
import { metaKey } from '../store/rows.ts';
import type { SimDisk } from './world/disk.ts';
import { changed, isEncryptedImage, simulatedKeys } from './world/encrypted-image.ts';
import type { Random } from './world/random.ts';
import type { SimRuntime } from './world/runtime.ts';
import { TableImage } from './world/table-image.ts';
import type { World } from './world/world.ts';

/** By machine, the number of its starts in plain text before it gets the key. A machine that is not named never gets it. */
export type EncryptionPlan = Readonly<Record<string, number>>;

/** So small that sessions end in most runs. */
const sessionBytesMax = 64 * 1_024;
/** The key number, the salt and the nonce. */
const headerBytes = 16;
const emptySector = Buffer.alloc(sectorBytes);

export function drawEncryption(random: Random, machines: readonly string[]): EncryptionPlan {
  const choices = random.pick([[0], [1], [0, 1, 1, 2, null]]);
  return Object.fromEntries(
    machines.flatMap((id) => {
      const starts = random.pick(choices);
      return starts === null ? [] : [[id, starts]];
    }),
  );
}

class WatchedCipher extends Cipher {
  onEncrypted: (encrypted: Buffer) => void = () => {};

  override encrypt(plain: Uint8Array, place: Uint8Array): Buffer {
    const encrypted = super.encrypt(plain, place);
    this.onEncrypted(encrypted);
    return encrypted;
  }

  override encryptAll(plains: readonly Uint8Array[], places: readonly Uint8Array[]): Buffer[] {
    const all = super.encryptAll(plains, places);
    for (const encrypted of all) this.onEncrypted(encrypted);
    return all;
  }
}

export class SimEncryption {
  readonly #world: World;
  readonly #plan: EncryptionPlan;
  readonly #failures: string[];
  readonly #starts = new Map<string, number>();
  readonly #nonces = new Set<string>();
  /** By machine, the sectors that its journal had when it was converted. */
  readonly #plainSectors = new Map<string, Set<string>>();

  constructor(world: World, plan: EncryptionPlan, failures: string[]) {
    this.#world = world;
    this.#plan = plan;
    this.#failures = failures;
  }

  /** Call in the node's process, before it opens its store. Throws StoreError if the table is damaged. */
  prepare(id: string, runtime: SimRuntime): void {
    const start = this.#starts.get(id) ?? 0;
    this.#starts.set(id, start + 1);
    const startsWithKey = start - (this.#plan[id] ?? Infinity);
    if (startsWithKey < 0) return;
    const { disk } = this.#world.host(id);
    const cipher = this.#cipherFor(id, start, startsWithKey);
    runtime.useEncryption(cipher);
    this.#failures.push(...this.faultsOn(id));
    if (disk.table.rows.length > 0 && !isEncryptedImage(disk.table)) this.#convert(id, disk, cipher);
  }

  /** No process may have the disk open. */
  faultsOn(id: string): string[] {
    const { disk } = this.#world.host(id);
    const isConverted = isEncryptedImage(disk.table) && disk.table.get(metaKey('plain-journal')) === undefined;
    if (!isConverted) return [];
    const plain = this.#plainSectors.get(id);
    const hasPlainText = (log: Buffer): boolean =>
      (!disk.hasRotted && startsWithPlainBlock(log)) ||
      (plain !== undefined && sectorsOf(log).some((sector) => plain.has(sector)));
    // Earlier entries of the audit log are not converted. They hold no values.
    const [name] = [...disk.logs].find(([file, log]) => !file.startsWith('audit/') && hasPlainText(log)) ?? [];
    return name === undefined
      ? []
      : [`plain-text: ${name} of ${id} is not encrypted, although its conversion has ended`];
  }

  /** The master key is replaced before the second start with a key, which adds a data key. */
  #cipherFor(id: string, start: number, startsWithKey: number): Cipher {
    const random = this.#world.random.fork(`encryption ${id} ${start}`);
    const randomBytes = (count: number): Buffer => Buffer.from(Array.from({ length: count }, () => random.below(256)));
    const cipher = new WatchedCipher(simulatedKeys.slice(0, startsWithKey + 1), randomBytes, sessionBytesMax);
    let hasRepeated = false;
    cipher.onEncrypted = (encrypted) => {
      const nonce = encrypted.toString('hex', 0, headerBytes);
      if (this.#nonces.has(nonce) && !hasRepeated) {
        hasRepeated = true;
        this.#failures.push(`nonce-repeated: ${id} encrypts with ${nonce} again`);
      }
      this.#nonces.add(nonce);
    };
    return cipher;
  }

  /** Atomic, like the rename that ends a real conversion. */
  #convert(id: string, disk: SimDisk, cipher: Cipher): void {
    const source = disk.table;
    disk.table = changed(
      TableImage.empty,
      (table) => {
        for (const slice of slicesOf(source)) table.write(slice, () => {});
        finishCopy(table, true, () => {});
      },
      cipher,
    );
    disk.trace.record(disk.name, 'encrypted');
    const earlier = this.#plainSectors.get(id) ?? [];
    this.#plainSectors.set(id, new Set([...earlier, ...[...disk.logs.values()].flatMap(sectorsOf)]));
  }
}

/** A torn first sector may have a header without a payload, and then has no stamp at its end. */
function startsWithPlainBlock(log: Buffer): boolean {
  const isBlock = log.toString('latin1', 0, 4) === 'DTPJ' && (log[sectorBytes - 1] ?? 0) !== 0;
  return isBlock && !isEncryptedPayload(log.subarray(blockHeaderBytes));
}

/** Those that begin with something other than zeros. */
function sectorsOf(log: Buffer): string[] {
  const sectors: string[] = [];
  for (let at = 0; at + sectorBytes <= log.length; at += sectorBytes)
    if (log.compare(emptySector, 0, 64, at, at + 64) !== 0) sectors.push(log.toString('latin1', at, at + sectorBytes));
  return sectors;
}
