/** Opens the TLS socket for a WebSocket. Nothing is sent until the peer has presented a valid node certificate. */
import { connect as connectPlain, isIP, type LookupFunction, type Socket } from 'node:net';
import { connect, type SecureContext } from 'node:tls';
import { subjectInWords, type PeerCertificate } from '../transport/channel.ts';
import { DtpError } from '../errors.ts';
import { clock } from '../real-clock.ts';
import { formatTime } from './certificate.ts';
import { certificateOf, unknownIssuer } from './peer.ts';

export interface TlsDialing {
  /** Called for each connection, so that renewed certificates take effect. */
  context(): SecureContext;
  /** Fall back to plain text if the node does not support TLS. An invalid certificate never causes a fallback. */
  readonly allowPlain: boolean;
}

interface Outcome {
  opened(socket: Socket, certificate: PeerCertificate | null): void;
  failed(error: Error): void;
}

/** OpenSSL's errors for a plain HTTP response. */
const isPlainResponse = ({ message }: Error): boolean => /wrong version number|packet length too long/.test(message);

/** Returns a function that destroys the socket. `isIdle`: the socket does not keep the process alive. */
export function dialTls(
  tls: TlsDialing,
  { host, port, lookup }: { host: string; port: number; lookup?: LookupFunction },
  isIdle: boolean,
  outcome: Outcome,
): () => void {
  const secure = connect({
    host,
    port,
    lookup,
    ...(isIP(host) === 0 && { servername: host }),
    secureContext: tls.context(),
    // The certificate is verified below. Its URI identifies the node, whatever the host name.
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  }).setNoDelay();
  let socket: Socket = secure;
  const onError = (error: Error): void => {
    secure.destroy();
    if (!tls.allowPlain || !isPlainResponse(error)) return outcome.failed(error);
    socket = connectPlain({ host, port });
    outcome.opened(socket, null);
  };
  if (isIdle) secure.unref();
  secure
    .on('error', () => {})
    .once('error', onError)
    .once('secureConnect', () => {
      secure.off('error', onError);
      const presented = certificateOf(secure, 'this machine') ?? 'the server presented no certificate';
      if (typeof presented !== 'string' && presented.kind === 'node') return outcome.opened(secure, presented);
      secure.destroy();
      const why =
        typeof presented === 'string'
          ? presented
          : `the server presented the certificate of ${subjectInWords(presented)}, not that of a node`;
      outcome.failed(new DtpError('tls-failed', why));
    });
  return () => socket.destroy();
}

/** The remaining X.509 error codes of Node.js. */
const invalidCertificate = /^(CERT_|CRL_|ERROR_IN_CERT_|UNABLE_TO_|INVALID_(CA|PURPOSE)$|PATH_LENGTH_|UNSPECIFIED$)/;

/** Describes a TLS error that a retry would not fix. Null for other errors. */
export function describeTlsError(error: NodeJS.ErrnoException): string | null {
  const { code = '', message } = error;
  if (error instanceof DtpError) return message;
  if (isPlainResponse(error))
    return 'the node does not use TLS; add "tls" to its configuration, or connect to ws:// without TLS settings';
  if (/alert protocol version|unsupported protocol/.test(message))
    return 'the two sides have no TLS version in common (tls.minVersion)';
  const alert = /alert ((?:bad |unsupported )?certificate[a-z ]*|unknown ca|handshake failure)/.exec(message)?.[1];
  if (alert !== undefined) return `the server rejected the TLS handshake: ${alert}`;
  // The rest occurs only without TLS settings, where Node.js verifies a proxy against the system's CAs.
  if (unknownIssuer.test(code))
    return 'the server’s certificate is from an unknown CA; specify the CA with tls.authority, --tls-authority or DTP_TLS_AUTHORITY';
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
    const state = code === 'CERT_HAS_EXPIRED' ? 'has expired' : 'is not valid yet';
    const now = `the clock of this machine says ${formatTime(clock.wallMs())}`;
    return `the certificate of the server or proxy ${state}, and ${now}; renew it or correct the clock`;
  }
  if (code !== 'ERR_TLS_CERT_ALTNAME_INVALID' && !invalidCertificate.test(code)) return null;
  return `the certificate of the server or proxy is invalid: ${message.replace(/\p{Cc}+/gu, ' ').slice(0, 300)}`;
}
