/** Parses the address that a node listens on. */

export interface ListenAddress {
  /** Undefined: all addresses of this machine. */
  readonly host: string | undefined;
  readonly port: number;
  readonly text: string;
}

const pattern = /^(?:ws:\/\/)?(?<host>\[[0-9a-f:.]+(?:%\w+)?\]|[^\s:/[\]]+)?(?::(?<port>\d+))?\/?$/i;

/**
 * Accepts `0.0.0.0:7101`, `:7101`, `[::]:7101`, `ws://10.0.0.1:7101`, a port alone, or a host alone, which gets `portDefault`.
 * Throws a TypeError that lists the valid forms.
 */
export function parseListenAddress(text: string, portDefault?: number): ListenAddress {
  const { host, port } = pattern.exec(/^\d+$/.test(text) ? `:${text}` : text)?.groups ?? {};
  const number = port === undefined ? portDefault : Number(port);
  if ((host ?? port) === undefined || number === undefined || number < 1 || number > 65_535) {
    const forms = 'use host:port, such as 127.0.0.1:7101 or [::1]:7101, or :7101 for all addresses of this machine';
    throw new TypeError(`"${text}" is not a valid listen address; ${forms}`);
  }
  return { host: host === '*' ? undefined : host?.replace(/^\[|\]$/g, ''), port: number, text };
}

/** Whether this IP address is reachable only from this machine. */
export function isLoopback(address: string): boolean {
  return address === '::1' || /^(::ffff:)?127\./.test(address);
}

/** The same for a host as it is written, without a lookup. */
export const isLoopbackName = (host = ''): boolean => /^(localhost|\[?::1\]?|127(\.\d+){3})$/i.test(host);
