/** Sends one HTTP request to the store, directly or through a proxy. */
import { setMaxListeners } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { checkServerIdentity } from 'node:tls';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { getProxyForUrl } from 'proxy-from-env';
import type { S3Options } from '../api-types.ts';
import { TargetFault } from '../fault.ts';

export interface HttpResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

type Options = https.RequestOptions & { readonly signal: AbortSignal; readonly timeout: number };

/** A null proxy is the direct route. */
export class Route {
  readonly #proxy: URL | null;
  #pool: { readonly agent: http.Agent; readonly closing: AbortController } | undefined;

  /**
   * The routes to try, in order. A proxy from the environment may be meant for other traffic, and earlier releases
   * ignore it, so the direct route follows it.
   */
  static allTo(url: string, { proxy }: S3Options): Route[] {
    if (proxy === false) return [new Route(null)];
    const text = (proxy ?? proxyFromEnvironment(url)).trim();
    const named = /^https?:\/\//i.test(text) && URL.canParse(text) ? [new Route(new URL(text))] : [];
    if (proxy === undefined) return [...named, new Route(null)];
    if (named.length === 0)
      throw new TargetFault('input', 's3.proxy must be a URL such as http://host:3128, or false.');
    return named;
  }

  private constructor(proxy: URL | null) {
    this.#proxy = proxy;
  }

  /** For messages. It leaves out the proxy's password. */
  get description(): string {
    return this.#proxy === null ? '' : ` through the proxy ${this.#proxy.origin}`;
  }

  /**
   * `fetch` cannot tell a stalled upload from a slow one, and frameworks replace it with a version that caches. After
   * `timeout` of silence, the request fails. With `onSilence`, it calls that instead and stays open.
   */
  exchange(url: URL, options: Options, body: Uint8Array | undefined, onSilence?: () => void): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const transport = url.protocol === 'https:' ? https : http;
      const request = transport.request(url, { ...options, ...this.#proxyOptions(url) }, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
        response.on('end', () => {
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) });
          // A store that refuses an upload may stop reading it.
          if (!request.writableFinished) request.destroy();
        });
      });
      this.#limitConnecting(request, options);
      request.on('timeout', onSilence ?? (() => request.destroy(new Error('the connection has stalled'))));
      request.on('error', reject).end(body);
    });
  }

  #proxyOptions({ protocol, hostname }: URL): https.RequestOptions {
    if (this.#proxy === null) return {};
    if (this.#pool === undefined || this.#pool.closing.signal.aborted) {
      const closing = new AbortController();
      setMaxListeners(0, closing.signal);
      const Agent = protocol === 'https:' ? HttpsProxyAgent : HttpProxyAgent;
      this.#pool = { agent: new Agent(this.#proxy, { keepAlive: true, signal: closing.signal }), closing };
    }
    // For an IP address, the agent would compare the certificate with the name of the proxy.
    const host = hostname.replaceAll(/[[\]]/g, '');
    return {
      agent: this.#pool.agent,
      checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
    };
  }

  /** A request's own timeout and signal take effect only once the proxy has accepted the connection. */
  #limitConnecting(request: http.ClientRequest, { signal, timeout }: Options): void {
    if (this.#pool === undefined) return;
    const { closing } = this.#pool;
    const close = (): void => {
      request.emit('error', new Error('the proxy does not answer'));
      closing.abort();
    };
    const timer = setTimeout(close, signal.aborted ? 0 : timeout);
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', close);
    };
    signal.addEventListener('abort', close);
    request.once('socket', end).once('error', end);
  }
}

/** The library gives `host:3128` the scheme of the store's URL, whereas curl and the AWS tools take it as plain HTTP. */
function proxyFromEnvironment(url: string): string {
  const proxy = isInExemptDomain(new URL(url)) ? '' : getProxyForUrl(url);
  return Object.values(process.env).includes(proxy) ? proxy : proxy.replace(/^https:/, 'http:');
}

/** For curl and the AWS tools, `NO_PROXY=example.com` covers its subdomains. The library wants a leading dot for that. */
function isInExemptDomain({ hostname, port, protocol }: URL): boolean {
  const address = `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
  const domains = (process.env['no_proxy'] || process.env['NO_PROXY'] || '').toLowerCase().split(/[,\s]+/);
  return domains.some((domain) => domain !== '' && [hostname, address].some((name) => name.endsWith(`.${domain}`)));
}
