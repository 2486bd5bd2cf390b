/** Keys on a command line: a plain word is a string; JSON of an array is a tuple, JSON of a string a string. */
import type { Key } from '../../index.ts';
import { InputError } from '../exit-codes.ts';
import { isFreeOfControls } from '../../text/escape-controls.ts';
import { formatTypedJson, parseTypedJson } from './typed-json.ts';

/** Only these beginnings are JSON: all other words stand for themselves. */
const jsonBeginning = /^\s*[["]/;

/** Whether the parts are such as keys have is checked by the client. */
export function parseKey(word: string): Key {
  if (!jsonBeginning.test(word)) return word;
  try {
    return parseTypedJson(word) as Key;
  } catch (error) {
    const shell = word.includes('"') ? '' : ' Windows shells remove quotes unless each is escaped with a backslash: \\".';
    const way = `A key that begins with [ or " is JSON: a tuple as '["account","alice"]', or a string as '"[1]"'.`;
    throw new InputError(`the key ${word} is ${(error as Error).message}\n${way}${shell}`);
  }
}

/** The word that `parseKey` reads back as this key: one line, that a terminal can show, whatever is in the key. */
export function formatKey(key: Key): string {
  const isPlain = typeof key === 'string' && key !== '' && key.trim() === key && !jsonBeginning.test(key) && isFreeOfControls(key);
  return isPlain ? key : formatTypedJson(key);
}
