/** Checks that a client's use of ranges, families and expiry is valid in this cluster. */
import type { ErrorCode } from '../../client/wire/errors.ts';
import { hasExpiry } from '../../client/wire/values/expiry.ts';
import { familyOf } from '../../client/wire/placement/families.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { endOfKeys, type KeyRange } from '../../client/wire/placement/key-range.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import { levelOfGetAt } from '../../client/wire/messages/range-messages.ts';
import { parseBody } from '../commit/body.ts';
import type { Levels } from '../membership/levels.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import { levelOfRanges } from '../store/history/mvcc.ts';

export interface RangeGuardOptions {
  readonly topology: Pick<Topology, 'view' | 'partitionOf' | 'active' | 'self'>;
  readonly outbox: Pick<Outbox, 'isUp'>;
  readonly levels: Pick<Levels, 'current' | 'status' | 'mayHaveRaised'>;
  readonly store: {
    readonly ownIdentity: { readonly isBootstrapping: boolean };
    readonly syncState: { readonly count: number };
  };
}

const none: readonly KeyRange[] = [];

export class RangeGuard {
  readonly #options: RangeGuardOptions;

  constructor(options: RangeGuardOptions) {
    this.#options = options;
  }

  /** The error response to the message, or null if it is allowed. */
  refusalOf(message: Message): Message | null {
    const rejection = this.#rejectionOf(message);
    return rejection && [Tag.failed, message[1] as number, ...rejection];
  }

  #rejectionOf(message: Message): readonly [ErrorCode, string] | null {
    const {
      topology: {
        view: { partitions },
      },
      levels,
      store,
    } = this.#options;
    if (message[0] === Tag.getAt && levels.current < levelOfGetAt)
      return ['not-supported', `getAt needs feature level ${levelOfGetAt}, and the cluster is at ${levels.current}`];
    const ranges = this.#rangesIn(message);
    for (const { to, first, end } of ranges) {
      if (to > endOfKeys)
        return [
          'invalid-argument',
          'the range includes keys that begin with the byte FF, which are reserved for the system',
        ];
      if (first >= end || end > partitions)
        return [
          'invalid-argument',
          `invalid partition range from ${first} to ${end}; there are ${partitions} partitions`,
        ];
    }
    if (levels.current >= levelOfRanges || (ranges.length === 0 && !this.#fieldsIn(message).some(isNew))) return null;
    if (store.ownIdentity.isBootstrapping || levels.status.risesInMs === 0)
      return ['not-ready', 'the cluster is still initializing; retry shortly'];
    if (store.syncState.count > 0)
      return ['not-ready', 'this node has lost data and may not know the cluster’s feature level yet'];
    if (this.#isInMinority)
      return ['not-ready', 'this node reaches too few other nodes to know the cluster’s feature level'];
    const unseen = levels.mayHaveRaised(levelOfRanges);
    if (unseen.length > 0)
      return ['not-ready', `this node does not know the cluster’s feature level until it reaches ${unseen.join(', ')}`];
    return [
      'not-supported',
      `lists, watches, families and expiry need feature level ${levelOfRanges}, and the cluster is at ${levels.current}`,
    ];
  }

  get #isInMinority(): boolean {
    const {
      topology: { active, self },
      outbox,
    } = this.#options;
    return 2 * active.filter((id) => id === self || outbox.isUp(id)).length <= active.length;
  }

  #rangesIn(message: Message): readonly KeyRange[] {
    if (message[0] === Tag.range || message[0] === Tag.watch) return [fieldsOf(message)];
    return message[0] === Tag.commit
      ? parseBody(fieldsOf(message).body, this.#options.topology.partitionOf).ranges
      : none;
  }

  /** Fields of the message that include all its keys and values. */
  #fieldsIn(message: Message): readonly unknown[] {
    if (message[0] === Tag.get || message[0] === Tag.read) return fieldsOf(message).keys;
    if (message[0] !== Tag.commit) return none;
    const { body, operations } = fieldsOf(message);
    const { readKeys, writeKeys, writeValues } = parseBody(body, this.#options.topology.partitionOf);
    return [...readKeys, ...writeKeys, ...writeValues, ...(operations ?? [])];
  }
}

/** 0.1.0 nodes would look for such a key in another partition, and would never expire such a value. */
function isNew(field: unknown): boolean {
  return typeof field === 'string' ? familyOf(field) !== null : field instanceof Uint8Array && hasExpiry(field);
}
