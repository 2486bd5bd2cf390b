/**
 * Answers `/metrics`. It needs what a client needs on this port, and where logins are required, any user may read it.
 * Only the names of queues, sagas and participants need the right to read their rows.
 */
import { ReplicaGroups } from '../../client/diagnosis/replicas.ts';
import { localChannel } from '../../client/wire/transport/channel.ts';
import type { Authorizer } from '../access/authorizer.ts';
import { httpDenial } from '../access/http-denial.ts';
import type { Logins } from '../access/logins.ts';
import { allRights, noRights, type Rights } from '../access/rights.ts';
import type { Status } from '../status/status.ts';
import type { TransportPolicy } from '../clients/transport-policy.ts';
import type { WebAnswer, WebRequest } from '../runtime/runtime.ts';
import type { Surveyor } from '../survey/surveyor.ts';
import { exposition, expositionType } from './exposition.ts';
import { familiesOf, type MetricSources } from './families.ts';
import { problemFamily, surveyFamilies } from './problems.ts';

/** A survey covers the whole cluster, so only the first few live members make one for their metrics. */
const surveyorsMax = 3;

export interface MetricsOptions extends MetricSources {
  readonly logins: Pick<Logins, 'identityOfRequest'>;
  readonly authorizer: Pick<Authorizer, 'users'>;
  readonly status: Pick<Status, 'summary'>;
  readonly surveyor: Pick<Surveyor, 'latest' | 'refresh'>;
}

export class Metrics {
  readonly #options: MetricsOptions;
  #groups: ReplicaGroups | undefined;

  constructor(options: MetricsOptions) {
    this.#options = options;
  }

  scrape(request: WebRequest, policy: TransportPolicy, isReady: boolean): WebAnswer {
    const denial = httpDenial(request, policy, this.#options.logins);
    if (denial !== null) return denial;
    const { topology, peers, status, surveyor } = this.#options;
    const { self: node, view } = topology;
    const live = view.members.map(({ id }) => id).filter((id) => id === node || peers.isUp(id));
    const isSurveying = live.slice(0, surveyorsMax).includes(node);
    // A scrape does not wait for other nodes. It gets the survey that the previous scrape started.
    if (isSurveying) surveyor.refresh();
    const survey = isSurveying ? surveyor.latest(this.#rightsOf(request, policy)) : null;
    if (this.#groups?.view !== view) this.#groups = new ReplicaGroups(view, (each) => topology.groupOf(each).members);
    const families = [
      ...familiesOf(this.#options, isReady),
      ...(survey === null ? [] : surveyFamilies(survey)),
      problemFamily(status.summary, survey, this.#groups),
    ];
    const text = exposition(families, { cluster: view.cluster, node });
    return { status: 200, text, headers: { 'Content-Type': expositionType } };
  }

  #rightsOf({ channel = localChannel, authorization }: WebRequest, { login }: TransportPolicy): Rights {
    if (login !== 'required') return allRights;
    const { logins, authorizer } = this.#options;
    const identity = logins.identityOfRequest(channel, authorization);
    return (Array.isArray(identity) ? null : authorizer.users.rightsOf(identity)) ?? noRights;
  }
}
