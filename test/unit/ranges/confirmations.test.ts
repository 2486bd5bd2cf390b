import { describe, expect, it } from 'vitest';
import { encodeBody } from '../../../client/wire/messages/codec.ts';
import { parseBody } from '../../../node/commit/body.ts';
import { HybridClock } from '../../../node/commit/clock.ts';
import { Confirmations, type ConfirmationsOptions } from '../../../node/ranges/confirmations.ts';

const farAhead = 2 ** 40;

/** Confirms reads of `old` and `new` on a node whose clock is far behind, while replicas decline scans. */
function confirm(storedVersion: number | null): string[] {
  const events: string[] = [];
  const confirmations = new Confirmations({
    topology: { view: { partitions: 1 } } as ConfirmationsOptions['topology'],
    store: { past: { isKept: true } },
    clock: new HybridClock({ wallMs: () => 0, monotonicMs: () => 0 }),
    scans: { read: () => {}, verify: (_at, _range, _deadline, _then, failed) => failed('unavailable', 'disk') },
    reads: {
      get: (keys, _deadline, done, failed) => {
        events.push(`get ${keys.join()}`);
        if (storedVersion === null) failed('timeout');
        else done([{ version: storedVersion, value: null }]);
      },
      confirm: (_keys, _versions, _deadline, _done, _failed, at) => void events.push(`close ${at}`),
    },
  });
  const body = parseBody(encodeBody([['old', 0, 'new', farAhead], []]), () => 0);
  confirmations.confirm(
    body,
    1_000,
    () => {},
    (why) => events.push(why),
  );
  return events;
}

describe('a read-only transaction whose newest version no scan can verify', () => {
  it('closes that version if the key has it', () => {
    expect(confirm(farAhead)).toEqual(['get new', `close ${farAhead}`]);
  });

  it('does not advance the clock to a version that the client made up', () => {
    expect(confirm(7)).toEqual(['get new', 'close 7']);
  });

  it('fails if the key cannot be read', () => {
    expect(confirm(null)).toEqual(['get new', 'timeout']);
  });
});
