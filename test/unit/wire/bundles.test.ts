import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { messageBundles } from '../../../client/wire/messages/bundles.ts';
import { decodeFrame, encodeFrame } from '../../../client/wire/messages/codec.ts';
import { Tag, type Hello, type Message, type Welcome } from '../../../client/wire/messages/messages.ts';
import { commonRecords, Kind, type JournalRecord } from '../../../node/store/records.ts';
import { samples } from './samples.ts';
import { hello, Stage, welcome } from './session-stage.ts';

const decide = (number: number): Message => [Tag.decide, 'n1', 7, number, 900 + number, null];
const singles = [Tag.prepare, Tag.vote, Tag.accept, Tag.accepted, Tag.decide] as const;

describe('bundles', () => {
  it('decode to their parts, in the same order, for any mix of messages', async () => {
    const message = fc
      .tuple(fc.constantFrom(...singles, Tag.recover), fc.constantFrom('n1', 'n2'), fc.nat(1), fc.nat(), fc.nat(9))
      .map(
        ([tag, node, incarnation, number, names]) =>
          [
            tag,
            node,
            incarnation,
            number,
            ...samples[tag].slice(4),
            ...(names === 0 ? [{ later: 1 }] : []),
          ] as unknown as Message,
      );
    await fc.assert(
      fc.property(fc.array(message, { minLength: 40, maxLength: 80 }), (messages) => {
        expect(messageBundles.unpack(decodeFrame(encodeFrame(messageBundles.pack(messages))))).toEqual(
          decodeFrame(encodeFrame(messages)),
        );
      }),
      { seed: 1 },
    );
  });

  it.each(singles)('of message %i are one message, whose parts are validated as if sent alone', (tag) => {
    const packed = messageBundles.pack([samples[tag], samples[tag], samples[tag]]);
    expect(packed).toHaveLength(1);
    const [kind, node, incarnation, parts] = packed[0] as [number, string, number, unknown[]];
    for (const bad of [parts.slice(1), ...parts.map((_field, at) => parts.with(at, true))]) {
      expect(() => decodeFrame(encodeFrame([[kind, node, incarnation, bad] as Message]))).toThrow('with a bad field');
    }
  });

  it('are one record in the journal, except for an outcome that names its batch', () => {
    const records: JournalRecord[] = [
      [Kind.outcome, 'n1', 7, 1, 900, null],
      [Kind.outcome, 'n1', 7, 2, 0, null],
      [Kind.outcome, 'n1', 7, 4, 901, null, [3]],
      [Kind.prepared, 'n1', 7, 5, 1, 0, 902, Uint8Array.of(1)],
      [Kind.prepared, 'n1', 7, 6, 1, 2, 955, Uint8Array.of(2)],
    ];
    expect(commonRecords.pack(records).map(([kind]) => kind)).toEqual([12, Kind.outcome, 10]);
    expect(commonRecords.unpack(commonRecords.pack(records))).toEqual(records);
  });

  it.each([
    [1, [Tag.decide, Tag.decide]],
    [2, [Tag.decisions]],
  ])('in a session of version %i: %j', (version, tags) => {
    const stage = new Stage();
    const { local, localEnd } = stage.dial(() => welcome.with(1, version) as Welcome, hello.with(1, version) as Hello);
    local.sendAlong(decide(1));
    stage.environment.settle();
    expect(stage.far.messages, 'it waits for company').toEqual([]);
    local.send(decide(2));
    stage.environment.settle();
    expect(decodeFrame(localEnd.sent.at(-1) as Uint8Array).map(([tag]) => tag)).toEqual(tags);
    expect(stage.far.messages).toEqual([decide(1), decide(2)]);
  });
});
