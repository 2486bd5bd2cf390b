import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readValue } from '../../../client/cli/data/value-file.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
afterAll(() => rmSync(directory, { recursive: true }));

const encoders = {
  'utf-8': (text) => Buffer.from(text),
  'utf-16le': (text) => Buffer.from(text, 'utf16le'),
  'utf-16be': (text) => Buffer.from(text, 'utf16le').swap16(),
  'utf-32le': (text) => Uint32Array.from(text, (each) => each.codePointAt(0)),
};

function readText(encoding: string, addBOM: boolean) {
  const file = path.join(directory, 'note.txt');
  writeFileSync(file, encoders[encoding](`${addBOM ? '\ufeff' : ''}plain text`));
  return readValue(file, 'text');
}

it.each(['utf-8', 'utf-16le', 'utf-16be'])('reads %s with a byte-order mark', async (encoding) => {
  expect(await readText(encoding, true)).toEqual({ value: 'plain text', kind: 'text' });
});

it.each([
  ['utf-16le', false],
  ['utf-16be', false],
  ['utf-32le', true],
])('refuses %s instead of storing text with zeros in it', async (encoding, addBOM) => {
  await expect(readText(encoding, addBOM)).rejects.toThrow('Save it as UTF-8');
});
