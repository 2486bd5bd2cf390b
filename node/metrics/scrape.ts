/** Answers `/metrics`. It needs what a client needs on this port, and where logins are required, any user may read it. */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { localChannel } from '../../client/wire/transport/channel.ts';
import type { Logins } from '../access/logins.ts';
import type { TransportPolicy } from '../clients/transport-policy.ts';
import type { WebAnswer, WebRequest } from '../runtime/runtime.ts';
import { exposition, expositionType } from './exposition.ts';
import { familiesOf, type MetricSources } from './families.ts';

export interface MetricsOptions extends MetricSources {
  readonly logins: Pick<Logins, 'identityOfRequest'>;
}

export class Metrics {
  readonly #options: MetricsOptions;

  constructor(options: MetricsOptions) {
    this.#options = options;
  }

  scrape(request: WebRequest, policy: TransportPolicy, isReady: boolean): WebAnswer {
    const denial = this.#denialOf(request, policy);
    if (denial !== null) return denial;
    const { self: node, view } = this.#options.topology;
    const text = exposition(familiesOf(this.#options, isReady), { cluster: view.cluster, node });
    return { status: 200, text, headers: { 'Content-Type': expositionType } };
  }

  #denialOf({ channel = localChannel, authorization }: WebRequest, { login, tls }: TransportPolicy): WebAnswer | null {
    if (login !== 'required')
      return tls?.isRequired === true && !channel.isTls ? { status: 403, text: 'this node requires https://' } : null;
    const found = this.#options.logins.identityOfRequest(channel, authorization);
    if (!Array.isArray(found)) return null;
    const { code, message: text } = fieldsOf(found);
    if (code === 'not-ready') return { status: 503, text };
    return { status: 401, text, headers: { 'WWW-Authenticate': 'Bearer' } };
  }
}
