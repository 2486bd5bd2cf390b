/**
 * When the members last served a client that lacks feature level 7. From that level on a space can refuse such a
 * client, so the level rises automatically only after all members have been without one for the waiting period.
 *
 * Each node reports its own quiet time to the others. It begins at the node's start, because the node may have had such
 * a client just before. A sole member stores it instead: an embedded node may never run for a whole period.
 */
import type { Clock } from '../../client/wire/environment.ts';
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Raised } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Log } from '../runtime/runtime.ts';
import type { OwnIdentity } from '../store/identity/own-identity.ts';

/** The first level that clients hold back. */
export const levelOfRefusedClients = 7;
/** Older clients that come and go within this time cause no further write or log line. */
const returnMs = 60_000;

export interface OlderClientsOptions {
  /** The level that this node's program supports. */
  readonly known: number;
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly identity: Pick<OwnIdentity, 'quiet' | 'storeQuiet'>;
  readonly log: Pick<Log, 'info'>;
}

export class OlderClients {
  readonly #options: OlderClientsOptions;
  readonly #sessions = new Set<Session>();
  /** When this node's quiet time began, if no older client is connected. */
  #sinceMs: number;
  #hasSeenOne = false;
  #isStored = false;
  /** The same for the other members; Infinity while one has an older client. */
  readonly #reported = new Map<string, number>();
  /** The members that have this node's latest report. */
  readonly #informed = new Set<string>();

  constructor(options: OlderClientsOptions) {
    const { known, clock, identity } = options;
    this.#options = options;
    const storedMs = identity.quiet?.level === known ? Math.max(0, clock.wallMs() - identity.quiet.sinceMs) : 0;
    this.#sinceMs = clock.monotonicMs() - storedMs;
  }

  /** The time since an older client left this node: 0 while it has one, and null if it has had none since its start. */
  get seenAgoMs(): number | null {
    return this.#hasSeenOne ? this.quietMs([]) : null;
  }

  /** For how long neither this node nor those members have had an older client. */
  quietMs(members: readonly string[]): number {
    if (this.#sessions.size > 0) return 0;
    const sinceMs = Math.max(this.#sinceMs, ...members.map((id) => this.#reported.get(id) ?? Infinity));
    return Math.max(0, this.#options.clock.monotonicMs() - sinceMs);
  }

  opened(session: Session): void {
    const { identity, log } = this.#options;
    const { level } = session.peer;
    if (level >= levelOfRefusedClients) return;
    if ((this.seenAgoMs ?? Infinity) >= returnMs)
      log.info(
        { address: session.channel.address, clientLevel: level },
        'an older client holds the feature level back',
      );
    if (this.#sessions.size === 0) this.#informed.clear();
    this.#sessions.add(session);
    this.#hasSeenOne = true;
    if (this.#isStored) identity.storeQuiet(null);
    this.#isStored = false;
  }

  closed(session: Session): void {
    if (!this.#sessions.delete(session) || this.#sessions.size > 0) return;
    this.#sinceMs = this.#options.clock.monotonicMs();
    this.#informed.clear();
  }

  /** A new session with a member. Its earlier reports may be of another process. */
  met(node: string): void {
    this.#reported.delete(node);
    this.#informed.delete(node);
  }

  /** Null if that member has the latest report. No other message is allowed at every level, and so it rides on `raised`. */
  reportFor(node: string, level: number): Raised | null {
    if (this.#informed.has(node)) return null;
    this.#informed.add(node);
    const quietMs = this.#sessions.size > 0 ? null : Math.floor(this.quietMs([]));
    return addNames<Raised>([Tag.raised, level], { quietMs });
  }

  onReport(from: string, message: Raised): void {
    const { quietMs } = namesOf(message);
    if (quietMs === undefined) return;
    this.#reported.set(from, typeof quietMs === 'number' ? this.#options.clock.monotonicMs() - quietMs : Infinity);
  }

  /** Lets the next incarnation continue the quiet time. */
  store(): void {
    const { known, clock, identity } = this.#options;
    if (this.#isStored || (this.seenAgoMs ?? Infinity) < returnMs) return;
    this.#isStored = true;
    identity.storeQuiet({ level: known, sinceMs: Math.ceil(clock.wallMs() - this.quietMs([])) });
  }
}
