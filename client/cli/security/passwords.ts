/** Reads passwords from the terminal, the environment or standard input. Arguments would be visible to other users of the machine. */
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { loginByVariables } from '../../config/login-variables.ts';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import type { ConnectOptions } from '../../index.ts';
import { InputError } from '../exit-codes.ts';

/** Cached, because a command may connect more than once. */
let typed: string | undefined;

export async function loginFor({
  user,
  tlsCertificate,
}: {
  user?: string;
  tlsCertificate?: string;
}): Promise<ConnectOptions> {
  const login = loginByVariables({ user, tls: { certificate: tlsCertificate } });
  if (login.user === undefined || login.password !== undefined) return login;
  if (process.stdin.isTTY !== true)
    throw new InputError('cannot prompt for a password without a terminal: set DTP_PASSWORD', 'usage');
  typed ??= await promptHidden(`Password for ${login.user}: `);
  return { ...login, password: typed };
}

/** Prompts twice. Without a terminal, reads standard input. */
export async function newPassword(user: string): Promise<string> {
  if (process.stdin.isTTY !== true) return readStandardInput();
  const password = await promptHidden(`New password for ${user}: `);
  if (password !== (await promptHidden('Repeat the password: ')))
    throw new InputError('the passwords do not match; nothing was changed');
  return password;
}

/** `db.access` removes the final line break. */
async function readStandardInput(): Promise<string> {
  const password = legacyHookDecode(await buffer(process.stdin));
  if (!/[\0\ufffd]/.test(password)) return password;
  throw new InputError('the password on standard input is not valid UTF-8; nothing was changed');
}

async function promptHidden(question: string): Promise<string> {
  const muted = new Writable({ write: (_chunk, _encoding, done) => done() });
  const prompt = createInterface({ input: process.stdin, output: muted, terminal: true, historySize: 0 });
  process.stderr.write(question);
  try {
    return await new Promise((resolve, reject) => {
      prompt.once('line', resolve).once('close', () => reject(new InputError('no password was entered', 'aborted')));
    });
  } finally {
    prompt.close();
    process.stderr.write('\n');
  }
}
