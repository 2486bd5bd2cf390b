/** Parses the first argument of `open`. A mistyped address must not become a new, empty directory. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { invalid } from '../options.ts';
import { awaitedRestoreFile } from '../wire/embedded.ts';
import { DtpError } from '../wire/errors.ts';

export const memoryLocation = ':memory:';

/** An absolute path or `:memory:`; or the addresses of nodes. */
export type Location = string | readonly string[];

const expected = `a directory, '${memoryLocation}' or addresses such as 'ws://host:port,ws://host:port'`;

/** The message does not repeat the text, which may be the URL of another database and contain a password. */
const refusal = (why: string): DtpError =>
  new DtpError('invalid-argument', `open: ${why}. Pass ${expected}.`, { argument: 'location' });

export function parseLocation(given: unknown): Location {
  if (Array.isArray(given)) return given as string[];
  const text = given instanceof URL ? given.href : given;
  if (typeof text === 'object' && text !== null) throw refusal('the options are the second argument');
  if (typeof text !== 'string') throw invalid('open', expected, given);
  const trimmed = text.trim();
  if (trimmed === '') throw refusal('the location is empty');
  if (trimmed.toLowerCase() === memoryLocation) return memoryLocation;
  if (/^wss?:\/\//i.test(trimmed)) return trimmed.split(/[,;\s]+/).filter((url) => url !== '');
  if (/^file:/i.test(trimmed)) return pathOfUrl(trimmed);
  const fault = faultOfPath(text);
  if (fault !== null) throw refusal(fault);
  return path.resolve(text.replace(/^~(?=$|[/\\])/, () => homedir()));
}

export const awaitsRestore = (directory: string): boolean => existsSync(path.join(directory, awaitedRestoreFile));

function faultOfPath(text: string): string | null {
  if (text !== text.trim()) return 'the path begins or ends with white space';
  if (/^["'].*["']$/.test(text)) return 'the location is enclosed in quotation marks';
  if (text.includes('\0')) return 'the path contains a NUL character';
  if (/^(:memory:?|memory:)/i.test(text)) return `the in-memory database is spelled '${memoryLocation}'`;
  const scheme = /^([a-z][a-z\d+.-]+):\//i.exec(text)?.[1];
  if (scheme !== undefined) return `the location begins with ${scheme}:/, and addresses begin with ws:// or wss://`;
  const isAddress = /^[^/\\]*:\d+\/?([,;\s]|$)/.test(text);
  return isAddress
    ? 'the location looks like an address without ws:// (write ./ before a directory of that name)'
    : null;
}

function pathOfUrl(url: string): string {
  // A URL parser reads `file:data` as a directory in the root of the file system.
  if (!/^file:\//i.test(url)) throw refusal('a file: URL must be absolute');
  try {
    return path.resolve(fileURLToPath(url));
  } catch (error) {
    throw refusal((error as Error).message);
  }
}
