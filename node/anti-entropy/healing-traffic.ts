/** Counts anti-entropy traffic and charges it to the pacer's byte budget. */
import type { Message } from '../../client/wire/messages/messages.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Pacer } from './pacer.ts';

export class HealingTraffic {
  readonly #outbox: Outbox;
  readonly #pacer: Pick<Pacer, 'spent'>;
  readonly counters = { bytesSent: 0, bytesReceived: 0 };

  constructor({ outbox, pacer }: { readonly outbox: Outbox; readonly pacer: Pick<Pacer, 'spent'> }) {
    this.#outbox = outbox;
    this.#pacer = pacer;
  }

  send(to: string, message: Message): void {
    if (!this.#outbox.send(to, message)) return;
    const bytes = bytesOf(message);
    this.counters.bytesSent += bytes;
    this.#pacer.spent(bytes);
  }

  received(message: Message): void {
    const bytes = bytesOf(message);
    this.counters.bytesReceived += bytes;
    this.#pacer.spent(bytes);
  }
}

/** The encoded size of a message part. Keys are counted as if they were ASCII. */
export function bytesOf(part: unknown): number {
  if (typeof part === 'number')
    return part < 0x80 ? 1 : part < 0x100 ? 2 : part < 0x1_0000 ? 3 : part < 0x1_0000_0000 ? 5 : 9;
  if (typeof part === 'string') return part.length + (part.length < 0x20 ? 1 : 2);
  if (part instanceof Uint8Array) return part.length + (part.length < 0x100 ? 2 : part.length < 0x1_0000 ? 3 : 5);
  return Array.isArray(part) ? part.reduce<number>((sum, one) => sum + bytesOf(one), part.length < 0x10 ? 1 : 3) : 1;
}
