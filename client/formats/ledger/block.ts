/** A block: consecutive entries, the state of the Merkle tree before them, and the hash of the previous block. */
import { ByteReader, ByteWriter, uint64 } from './bytes.ts';
import { bytesOfEntry, leafOf, readEntry, writeEntry, type Entry } from './entry.ts';
import { chainLink, chainStart, hashBytes, subtreesIn, TreeEdge } from './hashes.ts';

const format = 1;

/** The ledger at a block boundary. */
export interface Position {
  /** The number of entries so far. */
  readonly size: number;
  readonly lastBlockHash: Buffer;
  readonly subtrees: readonly Buffer[];
}

export interface Block {
  readonly start: Position;
  readonly entries: readonly Entry[];
}

export const firstPosition: Position = { size: 0, lastBlockHash: chainStart, subtrees: [] };

export function edgeAt({ size, subtrees }: Position): TreeEdge {
  return new TreeEdge(size, subtrees);
}

/** `onLeaf` is called after each entry is appended. */
export function positionAfter({ start, entries }: Block, onLeaf?: (edge: TreeEdge) => void): Position {
  const edge = edgeAt(start);
  for (const entry of entries) {
    edge.append(leafOf(entry));
    onLeaf?.(edge);
  }
  const { size, subtrees, rootHash } = edge;
  return { size, subtrees, lastBlockHash: chainLink(start.lastBlockHash, uint64(size), rootHash) };
}

export function encodePosition({ size, lastBlockHash, subtrees }: Position): Buffer {
  return Buffer.concat([uint64(size), lastBlockHash, ...subtrees]);
}

export function readPosition(reader: ByteReader): Position {
  const size = reader.uint64();
  const lastBlockHash = reader.take(hashBytes);
  return { size, lastBlockHash, subtrees: Array.from({ length: subtreesIn(size) }, () => reader.take(hashBytes)) };
}

export function encodeBlock({ start, entries }: Block): Buffer {
  const position = encodePosition(start);
  const writer = new ByteWriter(entries.reduce((bytes, entry) => bytes + bytesOfEntry(entry), position.length + 3));
  writer.uint(format, 1).put(position).uint(entries.length, 2);
  for (const entry of entries) writeEntry(writer, entry);
  return writer.bytes;
}

/** Throws Malformed. */
export function decodeBlock(bytes: Uint8Array): Block {
  const reader: ByteReader = new ByteReader(bytes, 'a block');
  reader.require(reader.uint(1) === format, 'of an unknown format');
  const start = readPosition(reader);
  const count = reader.uint(2);
  reader.require(count > 0 && Number.isSafeInteger(start.size + count), 'with an invalid number of entries');
  const entries = Array.from({ length: count }, () => readEntry(reader));
  reader.end();
  return { start, entries };
}
