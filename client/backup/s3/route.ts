/** Sends one HTTP request to the store, directly or through a proxy. */
import { addAbortListener } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { S3Options } from '../api-types.ts';
import { TargetFault } from '../fault.ts';

export interface HttpResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

type Options = https.RequestOptions & { readonly signal: AbortSignal; readonly timeout: number };

/** `ERR_PROXY_TUNNEL` has the status with which the proxy has refused. */
type TunnelError = Error & { readonly statusCode?: number };

/** A null proxy is the direct route. */
export class Route {
  readonly #proxy: URL | null;
  #agent: http.Agent | undefined;

  /**
   * The routes to try, in order. A proxy from the environment may be meant for other traffic,
   * so the direct route follows it.
   */
  static allTo(url: string, { proxy }: S3Options): Route[] {
    if (proxy === false) return [new Route(null)];
    const text = (proxy ?? proxyFromEnvironment(new URL(url))).trim();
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
      const proxy = this.#proxy?.href;
      if (proxy !== undefined)
        this.#agent ??= new transport.Agent({ keepAlive: true, proxyEnv: { HTTP_PROXY: proxy, HTTPS_PROXY: proxy } });
      const request = transport.request(url, { ...options, agent: this.#agent }, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
        response.on('end', () => {
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) });
          // A store that refuses an upload may stop reading it.
          if (!request.writableFinished) request.destroy();
        });
      });
      // A request notices its signal only once the proxy has opened the tunnel.
      const aborts = addAbortListener(options.signal, () => reject(options.signal.reason as Error));
      request.on('close', () => aborts[Symbol.dispose]());
      request.on('timeout', onSilence ?? (() => request.destroy(new Error('the connection has stalled'))));
      request.on('error', (error: TunnelError) => {
        if (error.statusCode !== undefined) resolve({ status: error.statusCode, headers: {}, body: Buffer.alloc(0) });
        else reject(error);
      });
      request.end(body);
    });
  }
}

const variable = (name: string): string => process.env[name] || process.env[name.toUpperCase()] || '';

/** As for curl and the AWS tools, and unlike in Node.js, `host:3128` is plain HTTP, and `NO_PROXY=example.com` covers subdomains. */
function proxyFromEnvironment({ hostname, port, protocol }: URL): string {
  const names = [hostname, `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`];
  const exempt =
    variable('no_proxy')
      .toLowerCase()
      .match(/[^,\s]+/g) ?? [];
  const covers = (entry: string): boolean =>
    entry === '*' || names.some((name) => `.${name}`.endsWith(entry.replace(/^\*?\.?/, '.')));
  const proxy = exempt.some(covers) ? '' : variable(`${protocol.slice(0, -1)}_proxy`) || variable('all_proxy');
  return proxy === '' || proxy.includes('://') ? proxy : `http://${proxy}`;
}
