/** Bytes that are not text in the file's encoding are refused at their position. */
import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { headOf } from '../../../client/cli/interchange/text-file.ts';
import { newPath } from '../embedded/helpers.ts';

function read(encoding: string | undefined, hex: string): Promise<string> {
  const path = newPath();
  writeFileSync(path, Buffer.from(hex, 'hex'));
  return headOf({ path, name: 'rows.csv', encoding }, 100);
}

it.each([
  [undefined, '410a42e9', 'line 2, column 2: this is not valid UTF-8'],
  ['shift_jis', '41ff41', 'line 1, column 2: this is not valid SHIFT_JIS'],
  [undefined, '41004200', 'line 1: the file starts with zero bytes'],
  [undefined, 'fffe000041000000', 'line 1: the file starts with zero bytes'],
  ['cp850', '41', '--encoding takes a name such as'],
])('refuses a file in %s with the bytes %s', async (encoding, hex, message) => {
  await expect(read(encoding, hex)).rejects.toThrow(message);
});
