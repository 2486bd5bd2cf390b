/** Releases of iconv-lite differ in these cases, and an import must store the same text in each of ours. */
import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { headOf } from '../../../client/cli/interchange/text-file.ts';
import { newPath } from '../embedded/helpers.ts';

function read(encoding: string, hex: string): Promise<string> {
  const path = newPath();
  writeFileSync(path, Buffer.from(hex, 'hex'));
  return headOf({ path, name: 'rows.csv', encoding }, 100);
}

it.each([
  ['ascii', '41c3a9'],
  ['windows-1252', '4181'],
])('refuses bytes that %s does not have', async (encoding, hex) => {
  await expect(read(encoding, hex)).rejects.toThrow('rows.csv, line 1, column 2: this is not valid');
});

it('finds the byte order of UTF-16 without a mark', async () => {
  expect(await read('utf-16', '00410042')).toBe('AB');
});
