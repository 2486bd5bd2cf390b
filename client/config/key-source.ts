/** The setting `encryption`, and fetching master keys from the sources that it names. */
import { execFile } from 'node:child_process';
import { createReadStream, existsSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { KeyError, type MasterKeys } from '../formats/encryption/keyring.ts';
import type { EncryptionOptions, KeySource } from '../formats/encryption/options.ts';
import { DtpError } from '../wire/errors.ts';
import { parseMasterKey } from './master-key.ts';
import { expandPath } from './paths.ts';

export interface EncryptionSettings extends EncryptionOptions {
  /** Relative paths start here, and commands run here. */
  readonly directory: string;
}

/** Guards against a device or a large file that was named by mistake. */
const inputBytesMax = 4_096;
/** Less than the time that a node allows for the check before a restart. */
const commandTimeoutMs = 20_000;

export const sourceExamples = '{ "file": "path" }, { "environment": "NAME" } or { "command": ["program", "argument"] }';

const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';

/** `value` is only for programs: a key does not belong in a configuration file. */
export function isKeySource(source: unknown, { allowsValue = false } = {}): source is KeySource {
  const entries = typeof source === 'object' && source !== null ? Object.entries(source) : [];
  if (entries.length !== 1) return false;
  const [[kind, value]] = entries as [[string, unknown]];
  if (kind === 'file') return isText(value);
  if (kind === 'environment') return typeof value === 'string' && /^[A-Za-z_]\w*$/.test(value);
  if (kind === 'value') return allowsValue && (typeof value === 'string' || ArrayBuffer.isView(value));
  return (
    kind === 'command' && Array.isArray(value) && isText(value[0]) && value.every((each) => typeof each === 'string')
  );
}

export function isEncryptionOptions(options: unknown, how = { allowsValue: false }): options is EncryptionOptions {
  if (typeof options !== 'object' || options === null) return false;
  const { key, former = [], ...unknown } = options as Record<string, unknown>;
  return Object.keys(unknown).length === 0 && [key, ...[former].flat()].every((source) => isKeySource(source, how));
}

/** Checks the option of `open`. The messages never repeat it, because it may hold a key. */
export function encryptionOption(given: unknown): EncryptionSettings | undefined {
  if (given === undefined) return undefined;
  if (isEncryptionOptions(given, { allowsValue: true })) return { ...given, directory: process.cwd() };
  const message = `encryption must have key, and may have former. Each is { "value": theKey }, ${sourceExamples}.`;
  throw new DtpError('invalid-argument', message);
}

/** For nodes and commands without a configuration that sets `encryption`. */
export function encryptionByVariables(): EncryptionSettings | undefined {
  const sourceIn = (name: string): KeySource | undefined => {
    const file = process.env[`${name}_FILE`];
    if (file !== undefined && file !== '') return { file };
    // An empty key is an error, not a request for plain text: the secret was probably not substituted.
    return process.env[name] === undefined ? undefined : { environment: name };
  };
  const key = sourceIn('DTP_ENCRYPTION_KEY');
  return key && { key, former: sourceIn('DTP_FORMER_ENCRYPTION_KEY'), directory: process.cwd() };
}

/**
 * Rejects with KeyError. The source is asked twice, because data that is encrypted with a key that cannot be fetched
 * again is lost. `isProven` skips that for a key that opens stored data already, or that will only decrypt.
 */
export async function fetchMasterKeys(
  { key, former = [], directory }: EncryptionSettings,
  isProven: (key: Buffer) => boolean = () => false,
): Promise<MasterKeys> {
  const fetched = await Promise.all([key, ...[former].flat()].map((each) => fetchKey(each, directory)));
  const [current, ...others] = fetched as [Buffer, ...Buffer[]];
  if (!isProven(current)) await checkRepeats(key, directory, current);
  return { current, former: others };
}

async function checkRepeats(source: KeySource, directory: string, key: Buffer): Promise<void> {
  const [name, input] = await inputOf(source, directory);
  const again = parseMasterKey(input);
  if ('key' in again && again.key.equals(key)) return;
  throw unusable(
    `${name} was ${'key' in again ? 'another key' : 'no key'} at the second request, so the data could not be read ` +
      'again. The source must fetch a stored key, not create one. dtp keygen creates a key to store.',
  );
}

/** Null if the key does not come from a file. */
export function keyFileOf({ key, directory }: EncryptionSettings): string | null {
  return 'file' in key ? resolve(key.file, directory) : null;
}

async function fetchKey(source: KeySource, directory: string): Promise<Buffer> {
  const [name, input] = await inputOf(source, directory);
  const parsed = input.length > inputBytesMax ? { message: 'holds far more than a key' } : parseMasterKey(input);
  if ('key' in parsed) return parsed.key;
  const advice = 'A key is 32 random bytes: raw, in hex or in base64. dtp keygen creates a new one.';
  // A pipeline prints a service's error page with exit code 0, and an agent creates its file before it fills it.
  const isLate = 'command' in source || ('file' in source && input.length === 0);
  throw (isLate ? unavailable : unusable)(`${name} ${parsed.message}. ${advice}`);
}

async function inputOf(source: KeySource, directory: string): Promise<[name: string, input: Uint8Array]> {
  if ('value' in source) return ['the value', Buffer.from(source.value)];
  if ('command' in source) return [`the output of ${source.command[0]}`, await run(source.command, directory)];
  if ('file' in source) {
    const file = resolve(source.file, directory);
    if (isKey(source.file) && !existsSync(file)) throw unusable('the key file must be named by its path, not the key.');
    return [`the file ${file}`, await read(file)];
  }
  const text = process.env[source.environment];
  if (text === undefined && isKey(source.environment))
    throw unusable('"environment" must name a variable, not the key.');
  if (text === undefined) throw unusable(`the environment variable ${source.environment} is not set.`);
  return [`the environment variable ${source.environment}`, Buffer.from(text)];
}

/** A key that was written in place of its source must not be repeated in a message. */
const isKey = (text: string): boolean => 'key' in parseMasterKey(Buffer.from(text));

function resolve(file: string, directory: string): string {
  const expanded = expandPath(file, { home: homedir(), variables: process.env });
  if ('message' in expanded) throw unusable(`${file}: ${expanded.message}.`);
  return path.resolve(directory, expanded.path);
}

const fileProblems: Record<string, string> = {
  ENOENT: 'does not exist',
  EACCES: 'may not be read by this user',
  EISDIR: 'is a directory',
};

async function read(file: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  try {
    for await (const chunk of createReadStream(file, { end: inputBytesMax })) chunks.push(chunk as Buffer);
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException;
    throw unavailable(`the file ${file} ${fileProblems[code] ?? `cannot be read (${message})`}.`);
  }
  return Buffer.concat(chunks);
}

function run([program = '', ...args]: readonly string[], cwd: string): Promise<Buffer> {
  const options = { cwd, timeout: commandTimeoutMs, killSignal: 'SIGKILL', encoding: 'buffer' } as const;
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout);
      reject(unavailable(`the command ${program} ${problemOf(error, String(stderr))}.`));
    });
    // A command that asks for input fails at once.
    child.stdin?.end();
  });
}

function problemOf(
  { code, killed, signal }: { code?: unknown; killed?: boolean; signal?: unknown },
  stderr: string,
): string {
  if (code === 'ENOENT') return 'was not found. It runs without a shell: list the program and each argument separately';
  if (typeof code === 'string') return `could not be run (${code})`;
  if (killed === true) return `did not finish within ${commandTimeoutMs / 1_000} s`;
  const lastLine =
    stderr
      .trim()
      .split('\n')
      .at(-1)
      ?.replaceAll(/\p{Cc}/gu, ' ')
      .slice(0, 200) ?? '';
  const ending = typeof code === 'number' ? `exit code ${code}` : String(signal);
  return `failed with ${ending}${lastLine === '' ? '' : ` (${lastLine})`}`;
}

const unusable = (problem: string, isTemporary = false): KeyError =>
  new KeyError('unusable-key', `no usable encryption key: ${problem}`, { isTemporary });
const unavailable = (problem: string): KeyError => unusable(problem, true);
