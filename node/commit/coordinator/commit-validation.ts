/** Checks that a client's commit is valid and that this node can coordinate it. A refusal says what the client can do about it. */
import type { ErrorCode } from '../../../client/wire/errors.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { limits } from '../../../client/wire/limits.ts';
import type { Commit } from '../../../client/wire/messages/messages.ts';
import { isFeatureKey } from '../../../client/wire/placement/feature-range.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import { objectionToEpoch } from '../../membership/client-view.ts';
import { groupDown, groupDownAmong } from '../../membership/reachable.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import { parseBody, type ParsedBody } from '../body.ts';
import type { HybridClock } from '../clock.ts';
import type { CommitProtocol } from '../protocols/protocol.ts';
import { protocols } from '../protocols/registry.ts';
import type { SpaceRules } from '../space-rules.ts';
import { placeFor, type Place } from './key-queue.ts';
import { operationKeys } from './operations.ts';
import { bodyBytesMax, tooLarge } from './pending-commit.ts';

export interface CommitValidationOptions {
  readonly spaceRules: Pick<SpaceRules, 'erasureKeysOf'>;
  readonly topology: Topology;
  readonly clock: Pick<HybridClock, 'fault'>;
  readonly store: Pick<Store, 'admission' | 'ownIdentity'>;
  /** Whether a node is up and will stay up for the duration of a transaction. */
  readonly isStaying: (node: string) => boolean;
  /** The number of the protocol used by transactions that name none. */
  readonly defaultProtocol: number;
}

export interface ValidCommit {
  readonly protocolNumber: number;
  readonly protocol: CommitProtocol;
  readonly body: ParsedBody;
  readonly place: Place;
}

export interface RefusedCommit {
  readonly refusal: readonly [code: ErrorCode, message: string];
}

const dtp = 0;
const refused = (code: ErrorCode, message: string): RefusedCommit => ({ refusal: [code, message] });

export class CommitValidation {
  readonly #options: CommitValidationOptions;

  constructor(options: CommitValidationOptions) {
    this.#options = options;
  }

  /** Why this node does not coordinate writes, or null if it does. A node with a healthy disk should do so instead. */
  get writeObstacle(): string | null {
    const { store, topology } = this.#options;
    if (topology.isBystander) return `node ${topology.self} is joining, leaving or returning to the cluster`;
    return store.admission.refusal === null ? null : `on node ${topology.self} ${store.admission.refusal}`;
  }

  /** `isGranted`: the session may use the transaction's number. */
  validate(message: Commit, isGranted: boolean): ValidCommit | RefusedCommit {
    const { number, epoch, protocol: namedProtocol, body } = fieldsOf(message);
    const { topology, store, defaultProtocol } = this.#options;
    if (!isGranted) return refused('number-void', `transaction number ${number} is not granted to this session`);
    if (store.ownIdentity.isBootstrapping) {
      return refused('unavailable', 'this node is new and has not yet been connected to all other nodes at once');
    }
    const rejection = objectionToEpoch(topology, epoch);
    if (rejection !== null) return refused(...rejection);
    // Other protocols can block on a lost coordinator, and a range that stays locked would stop all writes to it.
    const hasRanges = parseBody(body, topology.partitionOf).ranges.length > 0;
    const protocolNumber = namedProtocol ?? (hasRanges ? dtp : defaultProtocol);
    if (hasRanges && protocolNumber !== dtp)
      return refused('invalid-argument', 'a transaction that lists a range can only be committed with DTP');
    const protocol = protocols[protocolNumber];
    if (protocol === undefined) return refused('unknown-protocol', `no commit protocol has number ${protocolNumber}`);
    return this.#validateKeys(message, protocolNumber, protocol);
  }

  /** The node's own keys may use the remaining space, because lists need them. */
  #shortageFor({ keys }: Place): string | null {
    const { shortage } = this.#options.store.admission;
    return shortage === undefined || keys.every(isReserved) ? null : shortage;
  }

  #validateKeys(message: Commit, protocolNumber: number, protocol: CommitProtocol): ValidCommit | RefusedCommit {
    const { topology, isStaying } = this.#options;
    const { body: bytes, operations } = fieldsOf(message);
    const body = parseBody(bytes, topology.partitionOf);
    const operands = operations === null ? [] : operationKeys(operations);
    if (body.partitions.length === 0 && operands.length === 0) {
      return refused('invalid-argument', 'the transaction reads and writes nothing');
    }
    if (operands.some((key) => body.writeKeys.includes(key))) {
      return refused('invalid-argument', 'the transaction both writes a key and applies an atomic operation to it');
    }
    // With their marks in the queue, the writers of a tenant cannot starve its erasure.
    const marks = this.#options.spaceRules.erasureKeysOf(body, operations);
    const place = placeFor(
      marks.length === 0 ? body.readKeys : body.readKeys.concat(marks),
      operands.length === 0 ? body.writeKeys : body.writeKeys.concat(operands),
    );
    if (bytes.length > bodyBytesMax || hasTooManyKeys(place, body)) return refused(...tooLarge);
    const down =
      groupDown(topology, isStaying, place.keys) ??
      (body.ranges.length === 0 ? null : groupDownAmong(topology, isStaying, body.partitions));
    if (down !== null) return refused('unavailable', down);
    const writes = body.writeKeys.length + operands.length > 0;
    const obstacle = writes ? (this.writeObstacle ?? this.#clockObstacle(place) ?? this.#shortageFor(place)) : null;
    return obstacle === null ? { protocolNumber, protocol, body, place } : refused('unavailable', obstacle);
  }

  /** System keys are exempt, so that a cluster still starts and can be administered. */
  #clockObstacle({ keys }: Place): string | null {
    const { clock, topology } = this.#options;
    const { fault } = clock;
    return fault === null || keys.every(isReserved) ? null : `on node ${topology.self} ${fault}`;
  }
}

/** See `levelOfExtraKey`. The extra key is not read, because a request to a replica has room only for the limit. */
function hasTooManyKeys({ keys }: Place, { readKeys, writeKeys }: ParsedBody): boolean {
  const surplus = keys.length - limits.transactionKeysMax;
  if (surplus !== 1) return surplus > 1;
  const read = new Set(readKeys);
  return !writeKeys.some((key) => isFeatureKey(key) && !read.has(key));
}
