import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Ccm } from '../../../client/formats/encryption/ccm.ts';
import { Cipher } from '../../../client/formats/encryption/cipher.ts';
import { inputsFor } from '../../effort.ts';
import { keyNamed } from './helpers.ts';

const key = keyNamed('data');
const place = Buffer.from('place');
const nonceOf = (number) => Buffer.from(number.toString(16).padStart(22, '0'), 'hex');

function byOpenSsl(nonce, plain, associated) {
  const cipher = createCipheriv('aes-256-ccm', key, nonceOf(nonce), { authTagLength: 16 });
  if (associated.length > 0) cipher.setAAD(associated, { plaintextLength: plain.length });
  return Buffer.concat([
    cipher.update(Buffer.alloc(plain.length + 1, plain.length > 0 ? plain : 0).subarray(0, -1)),
    cipher.final(),
    cipher.getAuthTag(),
  ]);
}

describe('CCM', () => {
  const ccm = new Ccm(key);
  function expectAsOpenSsl(nonce, plain, associated) {
    const encrypted = Buffer.alloc(3 + plain.length + 16);
    ccm.encrypt(nonce, plain, associated, encrypted, 3);
    expect(encrypted.subarray(3).equals(byOpenSsl(nonce, plain, associated))).toBe(true);
    expect(ccm.decrypt(nonce, encrypted, 3, associated)?.equals(plain)).toBe(true);
    encrypted[encrypted.length - 1] ^= 1;
    expect(ccm.decrypt(nonce, encrypted, 3, associated)).toBeNull();
  }

  it('gives the bytes of OpenSSL at the boundaries of blocks and of its two paths', () => {
    for (const plain of [0, 1, 15, 16, 17, 2_033, 2_034, 2_035, 2_047, 2_048, 2_049, 70_000])
      for (const associated of [0, 1, 13, 14, 15, 1_978, 2_048, 2_049])
        expectAsOpenSsl(2 ** 32 - 1, Buffer.alloc(plain, 'plain'), Buffer.alloc(associated, 'associated'));
  });

  it('gives the bytes of OpenSSL for any message', async () => {
    const bytes = (maxLength) => fc.uint8Array({ maxLength, size: 'max' });
    const nonces = fc.integer({ min: 0, max: 2 ** 32 - 1 });
    const property = fc.property(nonces, bytes(300), bytes(60), expectAsOpenSsl);
    await expect(fc.assert(property, inputsFor('values'))).resolves.toBeUndefined();
  });
});

describe('a cipher', () => {
  it('writes the documented format', () => {
    const encrypted = new Cipher([keyNamed('older'), key], randomBytes).encrypt(Buffer.from('value'), place);
    expect([encrypted.length, encrypted.readUInt16BE(0)]).toEqual([5 + 32, 1]);
    const sessionKey = Buffer.from(hkdfSync('sha256', key, encrypted.subarray(0, 12), 'dtp-cluster session key', 32));
    const nonce = nonceOf(encrypted.readUInt32BE(12));
    const decipher = createDecipheriv('aes-256-ccm', sessionKey, nonce, { authTagLength: 16 });
    decipher.setAuthTag(encrypted.subarray(-16)).setAAD(place, { plaintextLength: 5 });
    expect(String(Buffer.concat([decipher.update(encrypted.subarray(16, -16)), decipher.final()]))).toBe('value');
  });

  it('refuses every changed bit, every cut, another place and another key', () => {
    const cipher = new Cipher([key, keyNamed('newer')], randomBytes);
    const encrypted = cipher.encrypt(Buffer.from('twenty bytes of text'), place);
    const flipped = Array.from({ length: 8 * encrypted.length }, (_, bit) =>
      encrypted.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
    );
    const cut = [...encrypted.keys()].map((length) => encrypted.subarray(0, length));
    expect([...flipped, ...cut].filter((bytes) => cipher.decrypt(bytes, place) !== null)).toEqual([]);
    expect(cipher.decrypt(encrypted, Buffer.from('place\0'))).toBeNull();
    expect(new Cipher([key, key], randomBytes).decrypt(encrypted, place)).toBeNull();
    expect(String(cipher.decrypt(encrypted, place))).toBe('twenty bytes of text');
  });

  it('gives the same results for many messages at once, with sessions that change and damage among them', async () => {
    const lengths = fc.array(fc.oneof({ weight: 20, arbitrary: fc.nat(390) }, fc.nat(3_000)), {
      maxLength: 300,
      size: 'max',
    });
    const property = fc.property(lengths, fc.constantFrom(5_000, 2 ** 30), (all, sessionBytes) => {
      const plains = all.map((length, i) => Buffer.alloc(length, `plain ${i}`));
      const places = all.map((length, i) => Buffer.alloc((length + i) % 40, `place ${i}`));
      const [alone, together] = [0, 1].map(() => {
        let salts = 0;
        return new Cipher([key], (count) => Buffer.alloc(count, ++salts), sessionBytes);
      });
      const inHex = (list) => list.map((bytes) => bytes?.toString('hex'));
      const encrypted = together.encryptAll(plains, places);
      expect(inHex(encrypted)).toEqual(inHex(plains.map((plain, i) => alone.encrypt(plain, places[i]))));
      const isDamaged = (i) => all[i] % 7 === 0;
      for (const [i, bytes] of encrypted.entries()) if (isDamaged(i)) bytes[(i * 31) % bytes.length] ^= 1;
      const expected = plains.map((plain, i) => (isDamaged(i) ? null : plain));
      expect(inHex(together.decryptAll(encrypted, places))).toEqual(inHex(expected));
    });
    await fc.assert(property, inputsFor('messages'));
  });

  it('repeats no nonce in clones, in later sessions, or with a new data key', () => {
    const clones = [0, 1, 2].map(() => new Cipher([key], randomBytes, 100));
    const encrypt = () => clones.flatMap((cipher) => Array.from({ length: 9 }, () => cipher.encrypt(place, place)));
    const before = encrypt();
    for (const cipher of clones) cipher.addKey(keyNamed('newer'));
    const after = encrypt();
    const distinct = (bytes) => new Set([...before, ...after].map((each) => each.toString('hex', 0, bytes))).size;
    expect([distinct(16), distinct(12)]).toEqual([54, 18]);
    expect([...before, ...after].every((each) => clones[0].decrypt(each, place)?.equals(place))).toBe(true);
    expect(after.filter((each) => new Cipher([key], randomBytes).decrypt(each, place) !== null)).toEqual([]);
  });
});
