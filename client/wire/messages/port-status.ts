/** The `port` field of a node's status. */
export interface PortStatus {
  /** True if the node listens on a non-loopback address. */
  readonly isExposed: boolean;
  /** Null without TLS. */
  readonly tls: TlsStatus | null;
  /** Unauthenticated connections. Null if the node uses neither TLS nor logins. */
  readonly strangers: UnauthenticatedStatus | null;
}

export interface TlsStatus {
  /** When the node's certificate expires, or its CA's if that is earlier, in milliseconds since 1970. */
  readonly endsAtMs: number;
  /** The whole days until that expiry. */
  readonly daysLeft: number;
  /** Null until 30 days before the expiry. */
  readonly warning: string | null;
  /** Why the current certificate files could not be loaded; null if they are in use. */
  readonly fault: string | null;
}

/** Connections that have not completed the handshake. */
export interface UnauthenticatedStatus {
  /** Connections that are in their handshake now. */
  readonly greeting: number;
  /** Connections rejected on arrival since the node started. */
  readonly turnedAway: number;
  /** Connections closed for exceeding a time or size limit, or to make room, since the node started. */
  readonly cutOff: number;
}
