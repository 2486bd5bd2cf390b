/** Answers `/metrics`. It needs what a client needs on this port, and where logins are required, any user may read it. */
import { httpDenial } from '../access/http-denial.ts';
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
    const denial = httpDenial(request, policy, this.#options.logins);
    if (denial !== null) return denial;
    const { self: node, view } = this.#options.topology;
    const text = exposition(familiesOf(this.#options, isReady), { cluster: view.cluster, node });
    return { status: 200, text, headers: { 'Content-Type': expositionType } };
  }
}
