/** Serves administrators' requests, on any node, to read the user record or to replace it by compare-and-set. */
import type { AccessWanted, SetAccess } from '../../client/wire/messages/access-messages.ts';
import { accessKey, decodeAccess } from '../../client/wire/auth/access-record.ts';
import type { ErrorCode } from '../../client/wire/errors.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import type { Caller } from '../clients/caller.ts';
import type { ReadEntry, Reads } from '../commit/reads/quorum-reads.ts';
import type { Levels } from '../membership/levels.ts';
import type { Notices } from '../reserved/notices.ts';
import type { OwnCommits } from '../reserved/own-commits.ts';
import type { Log } from '../runtime/runtime.ts';
import type { Authorizer } from './authorizer.ts';

export interface UserAdminOptions {
  readonly authorizer: Pick<Authorizer, 'users' | 'nameOf' | 'mayLackRecord'>;
  readonly levels: Pick<Levels, 'status'>;
  readonly notices: Pick<Notices, 'learn'>;
  readonly reads: Pick<Reads, 'get'>;
  readonly ownCommits: Pick<OwnCommits, 'write'>;
  readonly nowMs: () => number;
  readonly log: Log;
}

const levelOfUsers = 2;
const readMsMax = 2_000;

export class UserAdmin {
  readonly #options: UserAdminOptions;

  constructor(options: UserAdminOptions) {
    this.#options = options;
  }

  onWanted(client: Caller, [, request]: AccessWanted): void {
    const { version, bytes } = this.#options.authorizer.users;
    client.send([Tag.values, request, [version, bytes]]);
  }

  /**
   * Replaces only the version that authorized the client. Otherwise a removed administrator could regain access through
   * a lagging node.
   */
  onSet(client: Caller, [, request, seen, bytes]: SetAccess): void {
    const { authorizer, notices, reads, ownCommits, nowMs, log } = this.#options;
    const stale: Message = [Tag.failed, request, 'conflict', 'Users or roles were changed concurrently.'];
    const rejection = this.#rejectionOf(bytes);
    if (rejection !== null) return client.send([Tag.failed, request, ...rejection]);
    if (seen !== authorizer.users.version) return client.send(stale);
    const by = authorizer.nameOf(client);
    // After an accepted data loss, the replicas may hold an older version than the one that all nodes enforce.
    const replace = ({ version, value }: ReadEntry): void => {
      if (value !== null && version > seen) {
        notices.learn(accessKey, version, value);
        return client.send(stale);
      }
      ownCommits.write(accessKey, bytes, version, (answer) => {
        if (answer[0] === Tag.committed) {
          log.info({ by, version: answer[2] }, 'users or roles were changed');
          notices.learn(accessKey, answer[2], bytes);
        }
        client.send(answer[0] === Tag.aborted ? stale : (answer.with(1, request) as Message));
      });
    };
    const fail = (): void =>
      client.send([
        Tag.failed,
        request,
        'unavailable',
        'no majority of the replicas that store the users is responding',
      ]);
    reads.get([accessKey], nowMs() + readMsMax, ([entry]) => replace(entry as ReadEntry), fail);
  }

  #rejectionOf(bytes: Uint8Array): [ErrorCode, string] | null {
    const {
      authorizer,
      levels: {
        status: { cluster, risesInMs, heldBackBy },
      },
    } = this.#options;
    const record = decodeAccess(bytes);
    if (typeof record === 'string') return ['change-refused', `Refused: ${record}.`];
    if (cluster >= levelOfUsers) return null;
    if (authorizer.mayLackRecord || risesInMs === 0)
      return ['unavailable', 'This node is new or behind the other nodes.'];
    const first = heldBackBy.length === 0 ? '' : `start this version on ${heldBackBy.join(', ')}, then `;
    return [
      'change-refused',
      `Users cannot be added until the cluster upgrade is finished: ${first}run dtp upgrade --finish.`,
    ];
  }
}
