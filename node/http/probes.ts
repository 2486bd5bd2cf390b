/**
 * Answers plain HTTP requests on the node's port, for the probes of service managers and for Prometheus. The probes
 * reveal no data and no other node, because they need no login and any web page can reach ports on the browser's
 * machine.
 */
import type { LoginMode } from '../../client/wire/auth/access-record.ts';
import type { WebAnswer, WebRequest } from '../runtime/runtime.ts';

const methods = ['GET', 'HEAD'];

/** `notReady` returns why the node is not ready, or null. The reason is withheld where logins are required. */
export function answer(
  request: WebRequest,
  notReady: (needsMajority: boolean) => string | null,
  login: LoginMode = 'none',
  scrape?: (request: WebRequest) => WebAnswer,
): WebAnswer {
  const { method, path, query, origin } = request;
  if (origin !== undefined) return { status: 403, text: 'requests from web pages are not allowed' };
  const page = path === '/metrics' && scrape ? () => scrape(request) : pages.get(path);
  if (page === undefined)
    return {
      status: 404,
      text: `available paths: ${[...pages.keys()].join(', ')} and /metrics; clients and nodes connect by WebSocket`,
    };
  // Older nodes ignore a query, so one probe serves both releases during an upgrade.
  const why = (): string | null => notReady(new URLSearchParams(query).has('majority'));
  if (methods.includes(method)) return page(login === 'required' ? () => why() && 'dtp status shows why' : why);
  return { status: 405, text: `allowed methods: ${methods.join(' and ')}`, headers: { Allow: methods.join(', ') } };
}

const pages = new Map<string, (notReady: () => string | null) => WebAnswer>([
  // Any response proves liveness. Killing a node for anything more, such as a slow disk, would make things worse.
  ['/livez', () => ({ status: 200, text: 'alive' })],
  [
    '/readyz',
    (notReady) => {
      const why = notReady();
      return why === null ? { status: 200, text: 'ready' } : { status: 503, text: `not ready: ${why}` };
    },
  ],
]);
