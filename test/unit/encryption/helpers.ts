import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { inflateRawSync } from 'node:zlib';

/** Looks random, and is the same in every run. */
export const keyNamed = (name) => createHash('sha256').update(name).digest();

export const newSecret = () => randomBytes(48);

/** Format 1 compresses all behind its checksum. In format 2, a byte 1 precedes each compressed part. */
function inflatedParts(file, bytes) {
  if (!/\.(rows|blocks)$/.test(file)) return [];
  const starts = file.endsWith('.rows') ? [32] : [...bytes.keys()].filter((at) => bytes[at - 1] === 1).slice(0, 5_000);
  return starts.flatMap((at) => {
    try {
      return [inflateRawSync(bytes.subarray(at))];
    } catch {
      return [];
    }
  });
}

/** Whether one of these values can be read in a file, also as hex or base64, or after decompression. */
export function holdsAny(file, bytes, secrets) {
  const forms = secrets.flatMap((secret) => [secret, secret.toString('hex'), secret.toString('base64')]);
  return [bytes, ...inflatedParts(file, bytes)].some((part) => forms.some((form) => part.includes(form)));
}

export function filesWith(directory, secrets) {
  const isFile = (file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true;
  return readdirSync(directory, { recursive: true })
    .filter((name) => isFile(path.join(directory, name)))
    .filter((name) => holdsAny(name, readFileSync(path.join(directory, name)), secrets))
    .sort();
}

/**
 * The files that have anything which was encrypted in one of these sessions. Every ciphertext begins with the ID of its
 * session, so this also finds what lies in free pages and in reused journal files.
 */
export function filesOfSessions(directory, sessions) {
  const forms = sessions.flatMap((id) => [id, id.toString('base64')]);
  return readdirSync(directory, { recursive: true })
    .filter((name) => statSync(path.join(directory, name)).isFile())
    .filter((name) => forms.some((form) => readFileSync(path.join(directory, name)).includes(form)))
    .sort();
}
