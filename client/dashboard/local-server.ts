/** The server of `dtp dashboard`. It listens on loopback, and only browsers that presented a one-time token may use it. */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Database } from '../index.ts';
import { warnOfError } from '../wire/warnings.ts';
import { Api } from './api.ts';
import { Site, type Answer } from './site.ts';

export const linkMinutes = 5;
const connectionsMax = 128;
/** For receiving a request. */
const requestTimeout = 5_000;

/** Secrets are looked up by their hashes, so that timing reveals nothing about them. */
const hashOf = (secret: string): string => createHash('sha256').update(secret).digest('hex');
const newSecret = (): string => randomBytes(32).toString('base64url');

export class LocalServer {
  readonly #server: Server;
  /** The unused one-time tokens, with the time at which each expires. */
  readonly #tokens = new Map<string, number>();
  readonly #sessions = new Set<string>();

  constructor(db: Database) {
    const api = new Api(db);
    const site = new Site({
      answer: (_token, route, query) => api.answer(route, query),
      subscribe: (_token, subscriber) => api.subscribe(subscriber),
    });
    const visit = {
      authorize: (token: string, route: string) => this.#authorize(token, route),
      isOwnHost: () => false,
    };
    const timeouts = { requestTimeout, headersTimeout: requestTimeout, connectionsCheckingInterval: 1_000 };
    this.#server = createServer(timeouts, (request, response) => {
      try {
        site.handle(request, response, visit);
      } catch (error) {
        response.destroy();
        warnOfError(error);
      }
    });
    this.#server.maxConnections = connectionsMax;
    this.#server.maxRequestsPerSocket = 1;
  }

  /** Port 0 picks a free one. */
  async listen(port: number): Promise<void> {
    await once(this.#server.listen(port, '127.0.0.1'), 'listening');
    this.#server.on('error', warnOfError);
  }

  /** The token is in the fragment, which browsers do not send, so no proxy or log sees it in a URL. */
  newLink(): string {
    const token = newSecret();
    this.#tokens.set(hashOf(token), Date.now() + linkMinutes * 60_000);
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/#${token}`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #authorize(token: string, route: string): Answer | null {
    const denial = (error: string): Answer => ({ status: 401, body: { error, login: 'link' } });
    const hash = hashOf(token);
    if (route !== 'session') return this.#sessions.has(hash) ? null : denial('This tab is not logged in.');
    const expiresAtMs = this.#tokens.get(hash) ?? 0;
    this.#tokens.delete(hash);
    if (Date.now() >= expiresAtMs) return denial('This link has been used already, or has expired.');
    const session = newSecret();
    this.#sessions.add(hashOf(session));
    return { status: 200, body: { session } };
  }
}
