/** The gateway's server certificate, which may come from any authority. */
import type { Server } from 'node:https';
import type { Log } from '../../../node/runtime/runtime.ts';
import { messageOf } from '../../wire/message-of.ts';
import { validityProblem } from '../../wire/tls/certificate.ts';
import { certificatesIn, fileError, hasKey, keyFileBeside, keyIn, readPem } from '../../wire/tls/pem.ts';

export interface CertificateFiles {
  readonly certificate: string;
  readonly key?: string | undefined;
}

interface Certificate {
  readonly cert: string;
  readonly key: string;
}

const rereadMs = 10_000;

/** @throws DtpError `tls-failed`. */
export function readCertificate(files: CertificateFiles): Certificate {
  const pem = readPem('--certificate', files.certificate);
  const chain = certificatesIn(pem);
  const keyPem =
    files.key === undefined && hasKey(pem) ? pem : readPem('--key', files.key ?? keyFileBeside(files.certificate));
  const key = keyIn(keyPem);
  const leaf = chain.find((each) => each.checkPrivateKey(key));
  if (leaf === undefined) throw fileError(keyPem, `it is not the key of ${pem.origin}`);
  const problem = validityProblem(leaf, Date.now());
  if (problem !== null) throw fileError(pem, problem);
  return {
    cert: [...new Set([leaf, ...chain])].join(''),
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}

/** Invalid files leave the current certificate in use. */
export function keepRenewed(server: Server, files: CertificateFiles, current: Certificate, log: Log): void {
  let reported = '';
  const timer = setInterval(() => {
    try {
      const next = readCertificate(files);
      reported = '';
      if (next.cert === current.cert) return;
      server.setSecureContext(next);
      current = next;
      log.info({}, 'certificate reloaded');
    } catch (error) {
      if (reported !== messageOf(error)) log.warn({ why: (reported = messageOf(error)) }, 'certificate not reloaded');
    }
  }, rereadMs).unref();
  server.on('close', () => clearInterval(timer));
}
