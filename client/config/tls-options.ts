/** Resolves a client's TLS settings from its options, then the environment, then the cluster's configuration. */
import path from 'node:path';
import { DtpError } from '../wire/errors.ts';
import { clock } from '../wire/real-clock.ts';
import { Credentials } from '../wire/tls/credentials.ts';
import type { TlsDialing } from '../wire/tls/dial.ts';
import { isPath } from '../wire/tls/pem.ts';
import { emitWarning } from '../wire/warnings.ts';

/** Certificates and keys are paths of PEM or DER files, or their content. Files are reloaded for new connections. */
export interface TlsOptions {
  /**
   * The only trusted certificate authorities. Default: DTP_TLS_AUTHORITY, the configuration's, or `authority.pem`
   * beside `certificate`.
   */
  authority?: string | Uint8Array | undefined;
  /** A user certificate, which logs in as that user. Default: DTP_TLS_CERTIFICATE. */
  certificate?: string | Uint8Array | undefined;
  /**
   * The certificate's private key. Default: in the certificate's file, or the `.key` file beside it. With
   * DTP_TLS_CERTIFICATE, DTP_TLS_KEY is used.
   */
  key?: string | Uint8Array | undefined;
  /** Default: `TLSv1.3`. */
  minVersion?: 'TLSv1.2' | 'TLSv1.3' | undefined;
  /**
   * Falls back to plaintext for a node without TLS. Use it only while migrating to TLS: an attacker on the network can
   * force the fallback.
   */
  allowPlain?: boolean | undefined;
}

/** Limits file reads, because links to unavailable nodes reconnect many times a second. */
const rereadAfterMs = 1_000;

const isSource = (value: unknown): boolean => (typeof value === 'string' && value !== '') || ArrayBuffer.isView(value);
const pemRule = ['the path of a PEM file, or its content', isSource] as const;
const rules: Readonly<Record<keyof TlsOptions, readonly [expected: string, holds: (value: unknown) => boolean]>> = {
  authority: pemRule,
  certificate: pemRule,
  key: pemRule,
  minVersion: ['"TLSv1.2" or "TLSv1.3"', (value) => value === 'TLSv1.2' || value === 'TLSv1.3'],
  allowPlain: ['true or false', (value) => typeof value === 'boolean'],
};

/** The message omits the value, which may be a private key. */
const invalid = (argument: string, words: string): DtpError =>
  new DtpError('invalid-argument', `${argument}: ${words}.`, { argument });

function check(given: unknown): void {
  if (typeof given !== 'object' || given === null)
    throw invalid('tls', 'an object expected, as { authority: "certs/authority.pem" }');
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(rules, name))
      throw invalid('tls', `there is no option ${name}; there are ${Object.keys(rules).join(', ')}`);
    const [expected, holds] = rules[name as keyof TlsOptions];
    if (value !== undefined && !holds(value)) throw invalid(`tls.${name}`, `${expected} expected`);
  }
}

const variable = (name: string): string | undefined => process.env[`DTP_TLS_${name}`]?.trim() || undefined;

/** Returns undefined if TLS is not configured anywhere. @throws DtpError `invalid-argument`. */
export function completeTls(given: TlsOptions | undefined, configured?: TlsOptions): TlsOptions | undefined {
  if (given !== undefined) check(given);
  const certificate = given?.certificate ?? variable('CERTIFICATE');
  const key = given?.key ?? (given?.certificate === undefined ? variable('KEY') : undefined);
  const beside =
    certificate !== undefined && isPath(certificate)
      ? path.join(path.dirname(certificate), 'authority.pem')
      : undefined;
  const authority = given?.authority ?? variable('AUTHORITY') ?? configured?.authority ?? beside;
  if ((given ?? authority ?? certificate ?? key) === undefined) return undefined;
  const { allowPlain = configured?.allowPlain, minVersion = configured?.minVersion } = given ?? {};
  return { authority, certificate, key, allowPlain, minVersion };
}

/** @throws DtpError `invalid-argument` or `tls-failed`. */
export function dialingBy({ authority, certificate, key, minVersion, allowPlain = false }: TlsOptions): TlsDialing {
  if (key !== undefined && certificate === undefined)
    throw invalid('tls.certificate', 'it is missing, but a key is given');
  if (authority === undefined)
    throw invalid('tls.authority', 'it is missing; specify the authority.pem of the cluster');
  const credentials = new Credentials({ authority, certificate, key, minVersion });
  let readAtMs = clock.monotonicMs();
  let warned: string | null = null;
  const warn = (words: string | null): void => {
    if (words !== null && words !== warned) emitWarning(words, 'DTP_CERTIFICATE');
    warned = words;
  };
  const reread = (): void => {
    readAtMs = clock.monotonicMs();
    try {
      credentials.reload();
      warn(credentials.warningAt(clock.wallMs()));
    } catch (error) {
      warn(`the former certificates stay in use: ${(error as Error).message}`);
    }
  };
  warn(credentials.warningAt(clock.wallMs()));
  return {
    allowPlain,
    context() {
      if (clock.monotonicMs() - readAtMs >= rereadAfterMs) reread();
      return credentials.context;
    },
  };
}
