/** What the transport knows about the peer of a connection before any message is received. */

/** The subject of a certificate from the cluster's CA, taken from its URI `dtp://<cluster>/<kind>/<name>`. */
export interface Subject {
  readonly cluster: string;
  readonly kind: 'node' | 'user';
  readonly name: string;
}

export interface PeerCertificate extends Subject {
  /** Its `notBefore`, in milliseconds since 1970; whole seconds. */
  readonly validFromMs: number;
}

export interface Channel {
  /** The peer's IP address without a port. An IPv4 address is never in IPv6-mapped form. */
  readonly address: string;
  /** Both ends are loopback addresses. */
  readonly isLoopback: boolean;
  readonly isTls: boolean;
  /** Verified against the CA. Null if the peer presented none; an invalid one closes the connection. */
  readonly certificate: PeerCertificate | null;
  /** The connection closes as soon as the other process ends, and a silent peer is waited for: it is an embedded node, or its client. */
  readonly needsNoHeartbeats?: boolean;
  /** The client has opened the node's directory, and not its address. */
  readonly isEmbedded?: boolean;
}

/** The default for connections without transport details, such as simulated ones, which never leave the process. */
export const localChannel: Channel = { address: '127.0.0.1', isLoopback: true, isTls: false, certificate: null };

export const subjectInWords = ({ cluster, kind, name }: Subject): string => `${kind} ${name} of cluster ${cluster}`;

/**
 * Returns why the peer's certificate does not match the node that it claims to be; null if it matches or there is none.
 */
export function certificateMismatch({ certificate }: Channel, cluster: string | null, node: string): string | null {
  if (
    certificate === null ||
    (certificate.kind === 'node' && certificate.cluster === cluster && certificate.name === node)
  )
    return null;
  return `node ${node} of cluster ${cluster} presents the certificate of ${subjectInWords(certificate)}; give it its own (dtp certs)`;
}

/** The unit for per-origin limits: an IPv4 address, or an IPv6 /64, since one machine can use every address in it. */
export function networkOf(address: string): string {
  if (!address.includes(':')) return address;
  const [head = [], tail = []] = address
    .replace(/%.*$/, '')
    .split('::')
    .map((part) => (part === '' ? [] : part.split(':')));
  const groups = [...head, ...Array<string>(Math.max(0, 8 - head.length - tail.length)).fill('0'), ...tail];
  return `${groups.slice(0, 4).join(':')}::/64`;
}
