/** What work costs a simulated processor of speed 1, in microseconds. Rates that follow from this model compare only with each other. */
import { decodeBody } from '../../../client/wire/messages/codec.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { messagesIn } from '../frames.ts';

/** Frames, messages and bytes are charged to both the sender and the receiver. */
export const prices = { frame: 25, message: 3, byte: 0.005, flush: 50, record: 8, keyWritten: 25, rowRead: 2 };

const handlingPrices: Readonly<Record<number, number>> = {
  [Tag.commit]: 15,
  [Tag.read]: 10,
  [Tag.get]: 20,
  [Tag.range]: 40,
  [Tag.getAt]: 40,
  [Tag.watch]: 40,
  [Tag.scan]: 30,
  [Tag.scanned]: 10,
  [Tag.listen]: 5,
};
const journalledTags: readonly Tag[] = [Tag.prepare, Tag.accept, Tag.recover, Tag.decide];

/** A coordinator's own replica gets no frame, so it pays for its writes as they leave for the usual two other replicas. */
const senderShare = 0.5;

export function priceOfFrame(frame: Uint8Array, direction: 'send' | 'receive', withJournal = true): number {
  let us = prices.frame + frame.length * prices.byte;
  for (const message of messagesIn(frame)) {
    us += prices.message + (withJournal ? estimatedJournalPrice(message, direction) : 0);
    if (direction === 'receive') us += handlingPrices[message[0]] ?? 0;
  }
  return us;
}

/** It assumes that the receiver stores all keys, which overstates the cost of a transaction across groups. */
function estimatedJournalPrice(message: Message, direction: 'send' | 'receive'): number {
  const keysUs = keysWrittenBy(message) * prices.keyWritten;
  if (direction === 'send') return keysUs * senderShare;
  return keysUs + (journalledTags.includes(message[0]) ? prices.record : 0);
}

function keysWrittenBy(message: Message): number {
  if (message[0] !== Tag.prepare && message[0] !== Tag.decide) return 0;
  const { body } = fieldsOf(message);
  if (body === null) return 0;
  const [, keysAndValues] = decodeBody(body);
  return keysAndValues.length / 2;
}
