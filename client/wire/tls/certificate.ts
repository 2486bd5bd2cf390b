/** Reads the fields of a certificate and describes its problems. OpenSSL decides whether a peer's certificate is valid. */
import type { X509Certificate } from 'node:crypto';
import { subjectInWords, type Subject } from '../transport/channel.ts';
import { tryOr } from '../try-or.ts';

export const dayMs = 86_400_000;
export const warningDays = 30;

export const uriOf = ({ cluster, kind, name }: Subject): string =>
  `dtp://${cluster}/${kind}/${encodeURIComponent(name)}`;

/** `type` is `URI` or `DNS`, for example. Node.js quotes unusual names as JSON and escapes their commas, so splitting is safe. */
export function alternativeNames(certificate: X509Certificate, type: string): string[] {
  // The getter throws if the extension is damaged.
  const entries = tryOr(() => certificate.subjectAltName?.split(', '), undefined) ?? [];
  const names = entries.filter((entry) => entry.startsWith(`${type}:`)).map((entry) => entry.slice(type.length + 1));
  return names.map((name) => (name.startsWith('"') ? (JSON.parse(name) as string) : name));
}

/** The node or user that the certificate identifies, or a problem phrased to follow "the certificate". */
export function subjectOf(certificate: X509Certificate): Subject | string {
  const uris = alternativeNames(certificate, 'URI').filter((uri) => /^dtp:/i.test(uri));
  const form = 'dtp://<cluster>/node/<id> or dtp://<cluster>/user/<name>';
  if (uris.length !== 1) return `has ${uris.length} alternative names of the form ${form}; exactly one is required`;
  const [, cluster, kind, encoded = ''] =
    /^dtp:\/\/([A-Za-z0-9-]+)\/(node|user)\/([!-.0-~]{1,1024})$/.exec(uris.join()) ?? [];
  const name = decodeName(encoded);
  if (cluster !== undefined && name !== null) return { cluster, kind: kind as Subject['kind'], name };
  return `names ${quoted(uris.join())}; expected ${form}, with spaces and non-ASCII characters percent-encoded`;
}

function decodeName(text: string): string | null {
  const name = tryOr(() => decodeURIComponent(text).normalize(), null);
  return name === null || /\p{Cc}/u.test(name) ? null : name;
}

/** Certificate fields are untrusted input that ends up in logs and on terminals. */
const quoted = (text: string | undefined): string => `"${(text ?? '').replace(/\p{Cc}+/gu, ', ').slice(0, 120)}"`;

export function describeCertificate(certificate: X509Certificate): string {
  const subject = subjectOf(certificate);
  if (typeof subject !== 'string') return `the certificate of ${subjectInWords(subject).slice(0, 160)}`;
  return `the ${certificate.ca ? 'CA ' : ''}certificate ${quoted(certificate.subject)}`;
}

export const describeIssuer = ({ issuer }: X509Certificate): string => quoted(issuer);

export function formatTime(ms: number): string {
  return Number.isNaN(ms) ? 'an unreadable time' : `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/** Null while the certificate is valid. The message includes the clock, which is wrong as often as the certificate. */
export function validityProblem(certificate: X509Certificate, nowMs: number, machine = 'this machine'): string | null {
  const fromMs = Date.parse(certificate.validFrom);
  const toMs = Date.parse(certificate.validTo);
  if (nowMs >= fromMs && nowMs < toMs) return null;
  const what = describeCertificate(certificate);
  const now = `the clock of ${machine} says ${formatTime(nowMs)}`;
  if (nowMs < fromMs)
    return `${what} is not valid before ${formatTime(fromMs)}, and ${now}; correct that clock or the issuer’s`;
  const command = certificate.ca ? 'dtp certs authority --new' : 'dtp certs renew';
  return `${what} expired at ${formatTime(toMs)}, and ${now}; renew it (${command}) or correct that clock`;
}

export function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

export const isRoot = (certificate: X509Certificate): boolean => isIssuedBy(certificate, certificate);

/** Finds the end-entity certificate in a chain of any order. Of several, it prefers the valid one that expires last. */
export function leafOf(certificates: readonly X509Certificate[], nowMs: number): X509Certificate | undefined {
  const named = certificates.filter((each) => typeof subjectOf(each) !== 'string');
  const valid = named.filter((each) => validityProblem(each, nowMs) === null);
  const [latest] = valid.sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  return latest ?? named[0] ?? certificates.find(({ ca }) => !ca) ?? certificates[0];
}

/** The certificate, followed by its direct and indirect issuers among `candidates`, nearest first. */
export function withIssuers(leaf: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  // A Map iterator also visits the entries that are added during the loop.
  const chain = new Map([[leaf.fingerprint256, leaf]]);
  for (const certificate of chain.values())
    for (const issuer of candidates) if (isIssuedBy(certificate, issuer)) chain.set(issuer.fingerprint256, issuer);
  return [...chain.values()];
}
