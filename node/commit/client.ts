import type { Message } from '../../client/wire/messages/messages.ts';

/** The part of a client's session that commits need. */
export interface Client {
  send(message: Message): void;
  /** Sends what is queued now, instead of at the end of this event-loop iteration. */
  flush?(): void;
  readonly open: boolean;
  /** Whether it may release a hold that changes this key. */
  mayRelease?(key: string): boolean;
}
