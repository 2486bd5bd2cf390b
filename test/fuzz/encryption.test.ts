/** Seeded mutations of everything that encryption parses. It gives the original, or the expected refusal. */
import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { EncryptedFolder } from '../../client/backup/encrypted-folder.ts';
import { BackupFault } from '../../client/backup/fault.ts';
import { parseMasterKey } from '../../client/config/master-key.ts';
import { Cipher } from '../../client/formats/encryption/cipher.ts';
import { decodeKeyring, encodeKeyring, KeyError } from '../../client/formats/encryption/keyring.ts';
import { decryptRow, encryptRow } from '../../node/store/encryption/encrypted-table.ts';
import { decryptPayload, encryptPayload } from '../../node/store/journal/encrypted-payload.ts';
import { metaKey, unauthenticRow } from '../../node/store/rows.ts';
import { inputsFor } from '../effort.ts';
import { MemoryDisk } from '../sim/memory-folder.ts';
import { keyNamed } from '../unit/encryption/helpers.ts';

const options = inputsFor('exports');
const masterKeys = { current: keyNamed('master'), former: [] };
const fixedBytes = (count) => Buffer.alloc(count, 7);
const cipher = new Cipher([keyNamed('data')], fixedBytes);
const content = Buffer.from('what was written');

/** One to three edits, each of which replaces some bytes with others, or cuts the rest off. */
function mutationsOf(original) {
  const edit = fc.tuple(fc.nat(original.length), fc.constantFrom(0, 1, 4, Infinity), fc.uint8Array({ maxLength: 4 }));
  const apply = (bytes, [at, removed, inserted]) =>
    Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(at + removed)]);
  return fc
    .array(edit, { minLength: 1, maxLength: 3 })
    .map((edits) => edits.reduce(apply, original))
    .filter((bytes) => !bytes.equals(original));
}

it('any input is a key of 32 bytes, or gets a message', async () => {
  const inputs = fc.oneof(
    fc.uint8Array({ maxLength: 100 }),
    ...['hex', 'base64'].map((form) => mutationsOf(Buffer.from(masterKeys.current.toString(form)))),
  );
  const property = fc.property(inputs, (input) => {
    const { key, message } = parseMasterKey(input);
    expect(key?.length ?? typeof message).toBeOneOf([32, 'string']);
  });
  await fc.assert(property, options);
});

it('every random key is accepted in every form', async () => {
  const property = fc.property(fc.nat(), (seed) => {
    const key = keyNamed(String(seed));
    for (const input of [key, ...['hex', 'base64', 'base64url'].map((form) => Buffer.from(`${key.toString(form)}\n`))])
      expect(parseMasterKey(input)).toEqual({ key });
  });
  await fc.assert(property, options);
});

it('a changed keyring never gives other keys', async () => {
  const original = Buffer.from(encodeKeyring(cipher.keys, masterKeys.current, fixedBytes));
  const outcomeOf = (bytes) => {
    try {
      return decodeKeyring(String(bytes), masterKeys, 'file').dataKeys;
    } catch (error) {
      return error instanceof KeyError ? 'refused' : error;
    }
  };
  const property = fc.property(mutationsOf(original), (bytes) => {
    expect(outcomeOf(bytes)).toBeOneOf(['refused', cipher.keys]);
  });
  await fc.assert(property, options);
});

it.each([Buffer.from('d1234key'), metaKey('identity')])('a changed row %s reads as damaged', async (key) => {
  const property = fc.property(mutationsOf(encryptRow(cipher, key, content)), (stored) => {
    expect(decryptRow(cipher, key, stored)).toEqual(unauthenticRow());
  });
  await fc.assert(property, options);
});

it('a changed or moved journal block is refused', async () => {
  const follows = { sequence: 3, offset: 512 };
  const original = encryptPayload(cipher, content, 3, follows);
  expect(decryptPayload(cipher, original, 3, follows)).toEqual(content);
  expect(decryptPayload(cipher, original, 4, follows)).toBeNull();
  expect(decryptPayload(cipher, original, 3, { ...follows, offset: 1_024 })).toBeNull();
  const property = fc.property(
    mutationsOf(original),
    (payload) => decryptPayload(cipher, payload, 3, follows) === null,
  );
  await fc.assert(property, options);
});

it.each(['000001.blocks', 'manifest.json', 'keyring.json'])(
  'a backup with a changed %s never gives other bytes',
  async (name) => {
    const disk = new MemoryDisk();
    const open = () =>
      EncryptedFolder.of(disk.folder('b'), { masterKeys: async () => masterKeys, encrypts: true, randomBytes });
    const read = name === 'keyring.json' ? '000001.blocks' : name;
    await open().write(read, content);
    const property = fc.property(mutationsOf(disk.files.get(`b/${name}`)), async (bytes) => {
      disk.files.set(`b/${name}`, bytes);
      const refused = (error) => (error instanceof BackupFault || error instanceof KeyError ? 'refused' : error);
      expect(await open().read(read).catch(refused)).toBeOneOf(['refused', content]);
    });
    await fc.assert(property, options);
  },
);
