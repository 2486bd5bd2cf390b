/** Runs the gateway's process until a signal stops it. */
import { isIPv6 } from 'node:net';
import { makeLog, type LogLevel } from '../../../node/runtime/log.ts';
import { isLoopbackName } from '../../../node/runtime/port/listen-address.ts';
import { backupOf, clusterOf, encryptionOf, tlsOf, type ConnectionOptions } from '../../cli/connection.ts';
import { InputError } from '../../cli/exit-codes.ts';
import type { DefinitionsOptions } from '../../cli/definitions.ts';
import { onEndOfShell } from '../../cli/parent.ts';
import { environmentOf } from '../../connection/connect-defaults.ts';
import { connect, DtpError, open } from '../../index.ts';
import type { Definitions } from '../../definitions.ts';
import { routerOf } from '../../router-of.ts';
import type { Environment } from '../../wire/environment.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import { Application } from '../handler/application.ts';
import { Handler } from '../handler/handler.ts';
import type { Logins, Open } from '../handler/logins.ts';
import { GatewayServer } from './server.ts';

export interface GatewayOptions extends ConnectionOptions, DefinitionsOptions {
  readonly host: string;
  readonly port: number;
  readonly convertValues?: boolean;
  readonly certificate?: string;
  readonly key?: string;
  readonly behindProxy?: boolean;
  readonly login?: 'none';
  readonly logLevel: LogLevel;
}

/** For each login. */
const cacheBytes = 2 * 1_024 * 1_024;
const probeMs = 2_000;

export async function runGateway(options: GatewayOptions, definitions: Definitions | undefined): Promise<void> {
  const { host, certificate, key, behindProxy: isBehindProxy } = options;
  const isLoopback = isLoopbackName(host);
  if (key !== undefined && certificate === undefined) throw new InputError('--key needs --certificate.', 'usage');
  if (!isLoopback && certificate === undefined && isBehindProxy !== true) {
    const advice = 'Pass --certificate, or --behind-proxy if a proxy provides TLS.';
    throw new InputError(
      `With --host ${host}, tokens and data would cross the network in plain text. ${advice}`,
      'usage',
    );
  }
  const log = makeLog({ level: options.logLevel, node: 'gateway', readable: options.json !== true });
  const { environment, openAs, nodes, isLocal } = locate(options);
  const needsToken = !isLoopback && options.login !== 'none';
  // The nodes may be down at the start, or stop requiring logins later.
  const openIfAllowed: Open = (token) =>
    needsToken && token === undefined
      ? Promise.reject(new DtpError('login-failed', 'This gateway requires a login.'))
      : openAs(token);
  const handler = new Handler(environment, openIfAllowed, new Application(definitions), options.convertValues);
  const tls = certificate === undefined ? undefined : { certificate, key };
  const server = new GatewayServer({
    handler,
    log,
    tls,
    isBehindProxy,
    reachesCluster: prober(environment, nodes, handler.logins),
  });
  try {
    const anonymous = needsToken ? openAs(undefined).then((db) => db.close()) : handler.logins.use('', async () => {});
    const refusal = await anonymous.then(
      () => null,
      (error: DtpError) => error,
    );
    if (refusal?.code === 'unreachable' && nodes.length > 0) {
      const advice = isLocal ? { advice: 'To start the cluster of this folder: npx dtp up' } : {};
      log.warn({ why: refusal.message, ...advice }, 'no node can be reached yet');
    } else if (refusal !== null && refusal.code !== 'login-failed') throw refusal;
    if (refusal === null && needsToken) {
      const problem = `The database requires no login, so with --host ${host} other machines would have all data.`;
      const advice =
        'Set "login": "required" for its nodes. To serve everyone on a private network, pass --login none.';
      throw new InputError(`${problem} ${advice}`, 'usage');
    }
    const port = await server.listen(options.port, host).catch(({ message }: Error) => {
      throw new InputError(`The gateway cannot listen: ${message}. Choose another --port or --host.`, 'usage');
    });
    const stopped = new Promise<void>((resolve) => {
      for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => resolve());
      onEndOfShell(resolve);
    });
    log.info({ url: `${tls ? 'https' : 'http'}://${isIPv6(host) ? `[${host}]` : host}:${port}` }, 'listening');
    await stopped;
    log.info({}, 'stopping');
    await server.stop(2 * options.timeout);
  } finally {
    await handler.logins.close();
  }
}

/** A handle with its own `environment` ignores DTP_TOKEN and the other variables, which would serve requests without a token. */
function locate(options: GatewayOptions): {
  environment: Environment;
  openAs: Open;
  nodes: string[];
  isLocal: boolean;
} {
  const { data, readOnly, timeout: timeoutMs } = options;
  if (readOnly === true && data === undefined) throw new InputError('--read-only needs --data.', 'usage');
  const backup = backupOf(options);
  const found =
    (options.nodes ?? data) === undefined
      ? clusterOf(options.config)
      : { nodes: options.nodes ?? [], cluster: undefined, isLocal: false };
  const configured = tlsOf(options, found);
  const tls = configured && { ...configured, certificate: undefined, key: undefined };
  const environment = environmentOf({ tls });
  const nodes = found.nodes.map((url) => (tls === undefined ? url : withScheme(url, true)));
  const common = { environment, tls, timeoutMs, cacheBytes };
  const openAs: Open = (token) =>
    data === undefined
      ? connect({ ...common, token, nodes, cluster: found.cluster, connectTimeoutMs: Math.min(timeoutMs, 5_000) })
      : open(data, { ...common, token, readOnly, backup, encryption: encryptionOf(data), connectTimeoutMs: timeoutMs });
  return { environment, openAs, nodes, isLocal: found.isLocal };
}

/** Before its first request, the gateway may have no login. It then opens a connection without logging in. */
function prober(environment: Environment, nodes: readonly string[], logins: Logins): () => Promise<boolean> {
  const dial = (url: string): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const connection = (environment.background ?? environment).dial(url);
      setTimeout(() => connection.abort('no answer'), probeMs).unref();
      connection.onFrame = () => {};
      connection.onClose = (reason) => reject(new Error(reason));
      connection.onOpen = () => {
        resolve(true);
        connection.close('readiness probe');
      };
    });
  let latest = { untilMs: 0, answer: Promise.resolve(false) };
  return async () => {
    if (logins.handles.some((db) => routerOf(db).members.some(({ peer }) => peer.session !== null))) return true;
    if (performance.now() > latest.untilMs)
      latest = { untilMs: performance.now() + probeMs, answer: Promise.any(nodes.map(dial)).catch(() => false) };
    return latest.answer;
  };
}
