/**
 * The payload of a journal block on an encrypted disk. The block's CRC and sector stamps cover the encrypted bytes, so
 * a torn block is recognized without the key. A whole block that fails authentication is therefore always damage.
 */
import { overheadBytes, type Cipher } from '../../../client/formats/encryption/cipher.ts';
import type { Position } from './block.ts';

/** MessagePack never uses this byte, so no payload in plain text starts with it. */
const marker = Buffer.of(0xc1);

export const encryptedPayloadBytes = (plainBytes: number): number => marker.length + plainBytes + overheadBytes;

function placeOf(segment: number, follows: Position): Buffer {
  // A zero byte first, which no table key has.
  const place = Buffer.allocUnsafe(13);
  place[0] = 0;
  place.writeUInt32LE(segment, 1);
  place.writeUInt32LE(follows.offset, 5);
  place.writeUInt32LE(follows.sequence, 9);
  return place;
}

export function encryptPayload(cipher: Cipher, payload: Buffer, segment: number, follows: Position): Buffer {
  return Buffer.concat([marker, cipher.encrypt(payload, placeOf(segment, follows))]);
}

export const isEncryptedPayload = (payload: Buffer): boolean => payload[0] === marker[0];

/** Null unless it was encrypted with this cipher for this place. */
export function decryptPayload(cipher: Cipher, payload: Buffer, segment: number, follows: Position): Buffer | null {
  return isEncryptedPayload(payload)
    ? cipher.decrypt(payload.subarray(marker.length), placeOf(segment, follows))
    : null;
}
