/** Checks the commits of clients that take or release a hold, and keeps clients from writing the rows of holds. */
import type { ErrorCode } from '../../client/wire/errors.ts';
import { fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Commit, type Message } from '../../client/wire/messages/messages.ts';
import {
  isHoldKey,
  isInHoldRange,
  levelOfDiscardedWrites,
  levelOfHolds,
  recordPrefix,
} from '../../client/wire/placement/hold-range.ts';
import { parseBody, type ParsedBody } from '../commit/body.ts';
import { operationKeys } from '../commit/coordinator/operations.ts';
import type { Levels } from '../membership/levels.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';

export interface HoldGuardOptions {
  readonly topology: Pick<Topology, 'partitionOf'>;
  readonly levels: Pick<Levels, 'current' | 'status' | 'mayHaveRaised'>;
  readonly store: Pick<Store, 'ownIdentity' | 'syncState'>;
}

type Rejection = readonly [ErrorCode, string];

export class HoldGuard {
  readonly #options: HoldGuardOptions;

  constructor(options: HoldGuardOptions) {
    this.#options = options;
  }

  refusalOf(message: Message): Message | null {
    const rejection = message[0] === Tag.commit ? this.#rejectionOf(message) : null;
    return rejection && [Tag.failed, message[1] as number, ...rejection];
  }

  #rejectionOf(message: Commit): Rejection | null {
    const { body: bytes, operations } = fieldsOf(message);
    const body = parseBody(bytes, this.#options.topology.partitionOf);
    // An older node would take a discarded row for a hold.
    const isForbidden = this.#options.levels.current >= levelOfDiscardedWrites ? isHoldKey : isInHoldRange;
    if (body.writeKeys.some(isForbidden) || (operations !== null && operationKeys(operations).some(isInHoldRange)))
      return ['not-allowed', 'Only nodes may write the rows of held keys.'];
    const { hold, release } = namesOf(message);
    if (hold === undefined && release === undefined) return null;
    if (typeof hold !== 'string' || !hold.startsWith(recordPrefix) || !body.writeKeys.includes(hold))
      return ['invalid-argument', 'a hold must be named after a participant’s record that the transaction writes'];
    if (release !== undefined && (operations !== null || !isValidRelease(release, body)))
      return ['invalid-argument', 'a release must be "commit" or "rollback", and may only write the record'];
    return this.#levelRejection;
  }

  get #levelRejection(): Rejection | null {
    const { levels, store } = this.#options;
    if (levels.current >= levelOfHolds) return null;
    const isNew = store.ownIdentity.isBootstrapping || store.syncState.count > 0 || levels.status.risesInMs === 0;
    if (isNew || levels.mayHaveRaised(levelOfHolds).length > 0)
      return ['not-ready', 'this node may not know the cluster’s feature level yet'];
    const problem = `A participant that cannot prepare needs feature level ${levelOfHolds}, and the cluster is at ${levels.current}`;
    return ['not-supported', `${problem}: upgrade all nodes, then run dtp upgrade --finish.`];
  }
}

function isValidRelease(release: unknown, { readKeys, writeKeys, ranges }: ParsedBody): boolean {
  return (release === 'commit' || release === 'rollback') && readKeys.length + writeKeys.length + ranges.length === 1;
}
