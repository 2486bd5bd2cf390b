import { Packr } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { encodeFrame } from '../../../client/wire/messages/codec.ts';
import { DtpError } from '../../../client/wire/errors.ts';
import {
  decodeHandshake,
  encodeHandshake,
  type HandshakeMessage,
} from '../../../client/wire/transport/handshake-codec.ts';
import { limits } from '../../../client/wire/limits.ts';
import { Tag, type Hello, type Welcome } from '../../../client/wire/messages/messages.ts';
import { samples } from './samples.ts';

const pack = (value: unknown): Uint8Array => new Packr({ useRecords: false }).pack(value);
const unpack = (bytes: Uint8Array): unknown => new Packr({ useRecords: false, mapsAsObjects: true }).unpack(bytes);

function reasonOf(bytes: Uint8Array, versionMax = 2): string {
  try {
    decodeHandshake(bytes, versionMax);
  } catch (error) {
    if (error instanceof DtpError) return `${error.code}: ${error.message}`;
    throw error;
  }
  return 'none';
}

/** The same handshake message in the given protocol version. */
const inVersion = <G extends Hello | Welcome>(greeting: G, version: number, level: number): G =>
  [greeting[0], version, ...greeting.slice(2, -1), level] as unknown as G;

describe('a handshake', () => {
  const client: Hello = [Tag.hello, 2, null, null, null, 0, 0, 0, 0, null, 2];
  const greetings: readonly [who: string, greeting: Hello | Welcome][] = [
    ['a connecting node', samples[Tag.hello]],
    ['a client', client],
    ['an accepting node', samples[Tag.welcome]],
  ];

  it.each(greetings)(
    'of %s has the same content in both versions, except for the level, which version 1 lacks',
    (_who, greeting) => {
      for (const [version, told] of [
        [1, 1],
        [2, 7],
      ] as const) {
        expect(decodeHandshake(encodeHandshake(inVersion(greeting, version, 7)), 2)).toEqual(
          inVersion(greeting, version, told),
        );
      }
    },
  );

  it('in version 1 is what the first release sends, field by field', () => {
    expect(unpack(encodeHandshake(inVersion(samples[Tag.hello], 1, 2)))).toEqual([samples[Tag.hello].slice(0, 10)]);
    expect(unpack(encodeHandshake(inVersion(samples[Tag.welcome], 1, 2)))).toEqual([samples[Tag.welcome].slice(0, 10)]);
  });

  it('in version 2 identifies the responder first, and omits absent fields', () => {
    expect(unpack(encodeHandshake(client))).toEqual([[Tag.hello, 2, { level: 2 }]]);
    expect(unpack(encodeHandshake(inVersion(samples[Tag.welcome], 2, 2)))).toEqual([
      [Tag.welcome, 2, { clusterId: 'cluster-1', nodeId: 'n1', level: 2 }],
      [Tag.ready, { storeId: 'store-1', incarnation: 7, nonce: 5, position: 512, view: samples[Tag.welcome][9] }],
    ]);
  });

  it('in version 2 may contain unknown fields', () => {
    const [hello] = unpack(encodeHandshake(client)) as [unknown[]];
    expect(decodeHandshake(pack([[...hello.slice(0, 2), { level: 3, shoeSize: 44 }]]), 2)).toEqual([
      ...client.slice(0, -1),
      3,
    ]);
  });

  it('may be a refusal, which has the same format in all versions', () => {
    const refusal: HandshakeMessage = samples[Tag.refuse];
    for (const versionMax of [1, 2]) expect(decodeHandshake(encodeHandshake(refusal), versionMax)).toEqual(refusal);
  });

  it('of an unsupported version is recognized before its format is checked', () => {
    expect(reasonOf(pack([[Tag.hello, 2, 'with', 'other', 'fields']]), 1)).toBe(
      'wrong-version: protocol version 2; this side supports 1',
    );
    expect(reasonOf(pack([[Tag.welcome, 9]]))).toBe('wrong-version: protocol version 9; this side supports 1 to 2');
    expect(reasonOf(pack([[Tag.hello, 0]]))).toMatch(/^wrong-version/);
  });

  const [hello] = unpack(encodeHandshake(client)) as [unknown[]];
  const welcome = unpack(encodeHandshake(inVersion(samples[Tag.welcome], 2, 2))) as [unknown[], unknown[]];
  const faults: readonly [what: string, frame: Uint8Array, reason: RegExp][] = [
    ['no message', pack([]), /not a message/],
    ['nothing at all', pack(null), /not a message/],
    ['a message', encodeFrame([samples[Tag.ping]]), /without a handshake/],
    ['a hello with another message in its frame', pack([hello, hello]), /more messages/],
    ['a welcome with another message in its frame', pack([...welcome, hello]), /more messages/],
    [
      'a refusal with another message in its frame',
      encodeFrame([samples[Tag.refuse], samples[Tag.ping]]),
      /more messages/,
    ],
    ['a hello without a version', pack([[Tag.hello, 'two']]), /hello with/],
    [
      'a hello of version 1 with a field too many',
      pack([[...samples[Tag.hello].slice(0, 10), 2]]),
      /hello with 10 fields instead of 9/,
    ],
    ['a hello without names', pack([[Tag.hello, 2]]), /without its named fields/],
    ['a hello with nil for its names', pack([[Tag.hello, 2, null]]), /without its named fields/],
    ['a welcome that is not followed by ready', pack([welcome[0]]), /without its named fields/],
    ['a welcome that is followed by nil', pack([welcome[0], null]), /without its named fields/],
    ['a welcome without a cluster', pack([[Tag.welcome, 2, { level: 2 }], welcome[1]]), /welcome with a bad field 2/],
    ['a hello without a level', pack([[Tag.hello, 2, {}]]), /hello with a bad field 10/],
    ['a hello whose incarnation is a string', pack([[Tag.hello, 2, { level: 2, incarnation: 'two' }]]), /bad field 5/],
    ['too long', new Uint8Array(limits.greetingBytesMax + 1), /a handshake of 65537 bytes/],
  ];
  it.each(faults)('that is %s is refused', (_what, frame, reason) => {
    expect(reasonOf(frame)).toMatch(reason);
    expect(reasonOf(frame)).toMatch(/^bad-message/);
  });
});
