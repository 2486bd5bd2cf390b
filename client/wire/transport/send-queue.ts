/** A session's outgoing messages. All messages of one event-loop tick are sent as one frame. */
import { messageBundles } from '../messages/bundles.ts';
import { encodeFrame, encodeFrames } from '../messages/codec.ts';
import type { Connection, Environment } from '../environment.ts';
import { withoutNames } from '../messages/fields.ts';
import { limits } from '../limits.ts';
import { Tag, type Message } from '../messages/messages.ts';

/** The frequent messages, which are not encoded within a thread. Others may hold objects that the receiver keeps or changes. */
const shared: ReadonlySet<Tag> = new Set([
  Tag.get,
  Tag.read,
  Tag.values,
  Tag.commit,
  Tag.committed,
  Tag.aborted,
  Tag.grant,
]);
const mayBeShared = ([tag]: Message): boolean => shared.has(tag);

export interface SendQueueOptions {
  readonly environment: Pick<Environment, 'defer'>;
  readonly connection: Pick<Connection, 'send' | 'shortcut'>;
  /** Returns the session's protocol version. */
  readonly version: () => number;
  readonly counters?: { messagesSpared: number } | undefined;
}

export class SendQueue {
  /** The estimated size of all messages that have left the queue. */
  sentBytes = 0;
  readonly #options: SendQueueOptions;
  #messages: Message[] = [];
  #isFlushDue = false;
  bytes = 0;

  constructor(options: SendQueueOptions) {
    this.#options = options;
  }

  add(message: Message, bytes: number): void {
    this.#messages.push(message);
    this.bytes += bytes;
  }

  flushAtEndOfTurn(): void {
    if (this.#isFlushDue || this.#messages.length === 0) return;
    this.#isFlushDue = true;
    const { connection, environment } = this.#options;
    const defer = connection.shortcut?.defer;
    if (defer === undefined) environment.defer(this.flush);
    else defer(this.flush);
  }

  readonly flush = (): void => {
    const { connection, version } = this.#options;
    const messages = this.#messages;
    const isOneFrame =
      messages.length > 0 && messages.length <= limits.frameMessagesMax && this.bytes <= limits.frameBytesTarget;
    this.clear();
    const { shortcut } = connection;
    if (isOneFrame && shortcut !== undefined && messages.every(mayBeShared)) return shortcut.send(messages);
    if (isOneFrame && version() > 1) return connection.send(this.#encodeBundled(messages));
    const frames =
      version() === 1 ? encodeFrames(messages.map(withoutNames)) : encodeFrames(messages, this.#encodeBundled);
    for (const frame of frames) connection.send(frame);
  };

  clear(): void {
    this.#messages = [];
    this.#isFlushDue = false;
    this.sentBytes += this.bytes;
    this.bytes = 0;
  }

  readonly #encodeBundled = (messages: readonly Message[]): Uint8Array => {
    const { counters } = this.#options;
    const packed = messageBundles.pack(messages);
    if (counters !== undefined) counters.messagesSpared += messages.length - packed.length;
    return encodeFrame(packed);
  };
}
