/** Serves the dashboard on a node's port. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Problem } from '../../../client/dashboard/model.ts';
import { Site } from '../../../client/dashboard/site.ts';
import type { WorkerSettings } from '../../../client/dashboard/worker-messages.ts';
import type { LoginMode } from '../../../client/wire/auth/access-record.ts';
import type { Channel } from '../../../client/wire/transport/channel.ts';
import type { Log, WebAnswer } from '../runtime.ts';
import { DashboardThread } from './dashboard-thread.ts';
import type { ListenAddress } from './listen-address.ts';

export interface DashboardOptions extends Omit<WorkerSettings, 'nodes'> {
  /** The address that other nodes dial. */
  readonly url: string;
  readonly listenAt: ListenAddress;
  readonly login: LoginMode;
  readonly log: Log;
}

export interface DashboardConnection {
  readonly channel: Channel;
  /** Why the node would not accept this request's channel and token; null if it would. */
  denial(): WebAnswer | null;
  /** Lifts the limits of a connection that has not logged in. */
  admit(): void;
}

export class NodeDashboard {
  readonly #site: Site;
  readonly #isOwnHost: (name: string) => boolean;

  constructor({ url, listenAt: { host, port }, cluster, tls, login, log }: DashboardOptions) {
    // A node behind a forwarded port may not reach its own URL.
    const local = host === undefined || host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host;
    const nodes = [...new Set([url, `ws://${local.includes(':') ? `[${local}]` : local}:${port}`])];
    this.#site = new Site(new DashboardThread({ nodes, cluster, tls }, log));
    // Where every request needs a token, a foreign name gains nothing, and a proxy may use its own.
    this.#isOwnHost = (name) => login === 'required' || name === new URL(url).hostname;
  }

  handle(request: IncomingMessage, response: ServerResponse, connection: DashboardConnection): void {
    this.#site.handle(request, response, {
      isOwnHost: this.#isOwnHost,
      authorize: () => {
        const denial = connection.denial();
        if (denial !== null) return { status: denial.status, body: problemOf(denial, connection.channel) };
        connection.admit();
        return null;
      },
    });
  }
}

/** The page asks for a token only where it can send one safely. */
function problemOf({ status, text }: WebAnswer, { isTls, isLoopback }: Channel): Problem {
  if (status === 401 && (isTls || isLoopback)) return { error: text, login: 'token' };
  return { error: status === 503 ? text : `${text}; or run: npx dtp dashboard` };
}
