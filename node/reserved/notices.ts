/**
 * Replicates the newest version of each system key to every node.
 *
 * System keys are written by ordinary transactions and live in a partition like any key. A replica that applies such a
 * version sends it to all other nodes, which store and forward it, and nodes compare their versions when they connect.
 * So an isolated node uses the newest version that it knows without contacting any other. Versions only increase.
 */
import { Tag, type Holding, type Notice as NoticeMessage } from '../../client/wire/messages/messages.ts';
import { each } from '../../client/wire/messages/flat.ts';
import { isRegisterKey } from '../../client/wire/placement/decider-keys.ts';
import { viewKey } from '../../client/wire/placement/full-view.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Notice, NoticeRows } from '../store/notice-rows.ts';

export interface NoticesOptions {
  readonly topology: Pick<Topology, 'view' | 'self'>;
  readonly outbox: Outbox;
  readonly rows: Pick<NoticeRows, 'read' | 'keep' | 'listen'>;
}

export class Notices {
  readonly #options: NoticesOptions;
  readonly #latest = new Map<Key, Notice>();
  /** The peers that have got this node's list of versions in their latest session. */
  readonly #hasList = new Set<string>();
  readonly #followers = new Map<Key, (notice: Notice) => void>();
  readonly #prefixFollowers: (readonly [prefix: Key, follower: (notice: Notice) => void])[] = [];

  constructor(options: NoticesOptions) {
    this.#options = options;
    for (const notice of options.rows.read()) if (!isRegisterKey(notice.key)) this.#latest.set(notice.key, notice);
    options.rows.listen(({ key, version, value }) => {
      // A view is adopted after the work that delivered it has ended. moves/views.ts stores and forwards it.
      if (key === viewKey) this.#send(options.topology.self, { key, version, value });
      // Only the version is kept, which `NoticeRows.newest` needs.
      else if (isRegisterKey(key)) options.rows.keep({ key, version, value: null });
      else this.learn(key, version, value);
    });
  }

  /** The newest version that this node knows, if any. */
  get(key: Key): Notice | undefined {
    return this.#latest.get(key);
  }

  /** Calls the follower with the current version and with each newer one. A key has one follower. */
  follow(key: Key, follower: (notice: Notice) => void): void {
    this.#followers.set(key, follower);
    const notice = this.get(key);
    if (notice !== undefined) follower(notice);
  }

  /** The same for all keys with this prefix. */
  followAll(prefix: Key, follower: (notice: Notice) => void): void {
    this.#prefixFollowers.push([prefix, follower]);
    for (const notice of this.#latest.values()) if (notice.key.startsWith(prefix)) follower(notice);
  }

  /** Takes in a committed version from any source. */
  learn(key: Key, version: Version, value: Value): void {
    if (version <= this.#versionOf(key)) return;
    // Copy the bytes: they may be part of a larger frame, and are kept for a long time.
    const notice = { key, version, value: value === null ? null : Uint8Array.from(value) };
    this.#latest.set(key, notice);
    this.#options.rows.keep(notice);
    const {
      topology: { view, self },
    } = this.#options;
    for (const { id } of view.members) if (id !== self) this.#send(id, notice);
    this.#followers.get(key)?.(notice);
    for (const [prefix, follower] of this.#prefixFollowers) if (key.startsWith(prefix)) follower(notice);
  }

  peerUp(node: string): void {
    this.#hasList.delete(node);
    // Below feature level 2, no system key exists, and the peer may not know the message.
    if (this.#latest.size > 0) this.#sendList(node);
  }

  /** Replies with the versions that are newer here. The peer sends its newer ones in reply to this node's own list. */
  onHolding(from: string, [, held]: Holding): void {
    const versions = new Map(each<[Key, Version]>(held, 2));
    for (const notice of this.#latest.values())
      if (notice.version > (versions.get(notice.key) ?? 0)) this.#send(from, notice);
    if (!this.#hasList.has(from)) this.#sendList(from);
  }

  onNotice(_from: string, [, key, version, value]: NoticeMessage): void {
    this.learn(key, version, value);
  }

  #versionOf(key: Key): Version {
    return this.#latest.get(key)?.version ?? 0;
  }

  #sendList(node: string): void {
    this.#hasList.add(node);
    const held = [...this.#latest.values()].flatMap(({ key, version }) => [key, version]);
    this.#options.outbox.send(node, [Tag.holding, held]);
  }

  #send(node: string, { key, version, value }: Notice): void {
    this.#options.outbox.send(node, [Tag.notice, key, version, value]);
  }
}
