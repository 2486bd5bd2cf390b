/** Serves operators' requests, on any node, to read or change the view. */
import { DtpError } from '../../client/wire/errors.ts';
import { addedDomains } from '../../client/wire/placement/domains.ts';
import { levelOfChanges, type FullView } from '../../client/wire/placement/full-view.ts';
import { Tag, type Propose, type ViewWanted } from '../../client/wire/messages/messages.ts';
import { successorBy, type Proposal } from '../../client/wire/placement/proposal.ts';
import type { Client } from '../commit/client.ts';
import type { Levels } from '../membership/levels.ts';
import type { Store } from '../store/store.ts';
import type { RebalanceCoordinator } from './rebalance-coordinator.ts';
import type { ViewWriter } from './view-writer.ts';
import type { ViewAdoption } from './views.ts';

export interface ProposalsOptions {
  readonly views: Pick<ViewAdoption, 'current' | 'bytes'>;
  readonly rebalancer: Pick<RebalanceCoordinator, 'mayBeBehind'>;
  readonly viewWriter: Pick<ViewWriter, 'write'>;
  readonly levels: Pick<Levels, 'status'>;
  readonly store: Pick<Store, 'ownIdentity'>;
}

export class Proposals {
  readonly #options: ProposalsOptions;

  constructor(options: ProposalsOptions) {
    this.#options = options;
  }

  onViewWanted(client: Client, [, request]: ViewWanted): void {
    const { views } = this.#options;
    client.send([Tag.viewIs, request, views.current.version, views.bytes]);
  }

  onPropose(client: Client, [, request, proposal]: Propose): void {
    const next = this.#successorBy(proposal as Proposal);
    if (next instanceof DtpError) return client.send([Tag.failed, request, next.code, next.message]);
    this.#options.viewWriter.write(next, (result) => {
      if ('bytes' in result) client.send([Tag.viewIs, request, result.version, result.bytes]);
      else client.send([Tag.failed, request, result.code, result.message]);
    });
  }

  #successorBy(proposal: Proposal): FullView | DtpError {
    const {
      views,
      levels: { status: level },
      store,
      rebalancer,
    } = this.#options;
    const { view } = views.current;
    if (store.ownIdentity.isBootstrapping)
      return new DtpError('unavailable', 'This node is new and has not connected to all other nodes yet.');
    if (typeof proposal.basis !== 'number')
      return new DtpError('invalid-argument', 'A proposal must name the view that it is based on.');
    const isBehind = proposal.basis > view.epoch || level.risesInMs === 0 || rebalancer.mayBeBehind;
    if (isBehind) return new DtpError('unavailable', 'This node is behind the others.');
    if (level.cluster < levelOfChanges) {
      const first = level.heldBackBy.length === 0 ? '' : `start this version on ${level.heldBackBy.join(', ')}, then `;
      return new DtpError(
        'change-refused',
        `The upgrade of the cluster is not finished: ${first}run dtp upgrade --finish.`,
      );
    }
    try {
      const next = successorBy(view, proposal);
      const early = addedDomains(view.members, next.members).find((domain) => level.cluster < domain.level);
      if (early === undefined) return next;
      const advice = 'upgrade all nodes, then run dtp upgrade --finish';
      return new DtpError('change-refused', `${early.name} need feature level ${early.level}: ${advice}.`);
    } catch (error) {
      if (error instanceof DtpError) return error;
      throw error;
    }
  }
}
