/** Issues certificates. Only `dtp certs` loads this module and the X.509 library. Keys and signatures come from `node:crypto`. */
import 'reflect-metadata';
import { KeyObject, randomBytes, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import type { Subject } from '../../wire/transport/channel.ts';
import { uriOf } from '../../wire/tls/certificate.ts';
import { usages } from '../../wire/tls/credentials.ts';

/** In PEM. */
export interface Issued {
  readonly certificate: string;
  readonly key: string;
}

export interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

export interface Request extends Validity {
  readonly commonName: string;
  readonly extensions: readonly x509.Extension[];
}

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
/** RFC 5280, appendix A. */
const commonNameLengthMax = 64;

x509.cryptoProvider.set(webcrypto as Parameters<typeof x509.cryptoProvider.set>[1]);

/** The name has a random part, so that error messages distinguish the CAs of one cluster. */
export function authorityRequest(cluster: string, validity: Validity): Request {
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
  ];
  return { ...validity, commonName: `dtp authority ${randomBytes(4).toString('hex')} of ${cluster}`, extensions };
}

/** `hosts` are for third-party clients, such as curl. A user's certificate with hosts can serve a gateway. */
export function subjectRequest(subject: Subject, hosts: readonly string[], validity: Validity): Request {
  const names = hosts.map((value) => ({ type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const), value }));
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(
      subject.kind === 'node' || hosts.length > 0 ? [usages.serverAuth, usages.clientAuth] : [usages.clientAuth],
    ),
    new x509.SubjectAlternativeNameExtension([{ type: 'url', value: uriOf(subject) }, ...names]),
  ];
  return { ...validity, commonName: `${subject.kind} ${subject.name}`, extensions };
}

/** Generates a new key. Without an issuer, the certificate is self-signed. */
export async function issue(
  { commonName, extensions, notBefore, notAfter }: Request,
  issuer?: Issued,
): Promise<Issued> {
  const { publicKey, privateKey } = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const subject = new x509.Name([
    { CN: [{ utf8String: Array.from(commonName).slice(0, commonNameLengthMax).join('') }] },
  ]);
  const parent = issuer && new x509.X509Certificate(issuer.certificate);
  const signingKey =
    issuer === undefined
      ? privateKey
      : await webcrypto.subtle.importKey('pkcs8', x509.PemConverter.decodeFirst(issuer.key), algorithm, false, [
          'sign',
        ]);
  const issuerKeyId = parent?.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: parent?.subjectName ?? subject,
    notBefore,
    notAfter,
    publicKey,
    signingKey,
    signingAlgorithm: algorithm,
    extensions: [
      ...extensions,
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      ...(issuerKeyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(issuerKeyId)]),
    ],
  });
  const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' }).toString();
  return { certificate: `${certificate.toString('pem')}\n`, key };
}
