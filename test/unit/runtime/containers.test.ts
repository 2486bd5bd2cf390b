/** What a node's process does about a small container, a silent resolver and a stuck sibling. */
import dns from 'node:dns';
import { EventEmitter } from 'node:events';
import { afterEach, expect, it, vi } from 'vitest';
import { killWhenStuck } from '../../../client/cli/local/watchdog.ts';
import { nodeFlags } from '../../../client/node-flags.ts';
import { checkConfig } from '../../../node/config.ts';
import { heapFlagsFor, memoryShareOf } from '../../../node/runtime/memory-limit.ts';
import { setMemoryShare } from '../../../node/runtime/memory-share.ts';
import { sharedLookup } from '../../../node/runtime/port/shared-lookup.ts';
import { environmentOf } from '../../../node/runtime/real.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  setMemoryShare(1);
});

it('defaults follow a memory limit below 1 GiB, and settings do not', () => {
  expect(heapFlagsFor(nodeFlags, 2 ** 30)).toEqual(nodeFlags);
  expect(heapFlagsFor(nodeFlags, 2 ** 29)).toContain('--max-semi-space-size=8');
  setMemoryShare(memoryShareOf(2 ** 29));
  const { config } = checkConfig({
    cluster: 'a',
    nodes: [{ id: 'n1', url: 'ws://a:1' }],
    store: { headCacheEntries: 200_000 },
  });
  expect(config.store).toMatchObject({ overlayBytesMax: 16 * 2 ** 20, headCacheEntries: 200_000 });
});

it.each([undefined, { credentials: {} }])(
  'dials of one name share a lookup, with the TLS settings %j',
  async (guard) => {
    const lookup = vi.spyOn(dns, 'lookup').mockImplementation(() => {});
    const ends = [1, 2, 3].map(
      () => new Promise((resolve) => (environmentOf(guard).dial('ws://n1.test:1').onClose = resolve)),
    );
    expect(lookup).toHaveBeenCalledTimes(1);
    const [[host, options, answer]] = lookup.mock.calls;
    answer(new Error('no such name'));
    expect(await Promise.all(ends)).toEqual(ends.map(() => expect.stringContaining('no such name')));
    sharedLookup(host, options, () => {});
    expect(lookup).toHaveBeenCalledTimes(2);
    lookup.mock.calls[1][2](new Error('no such name'));
  },
);

it.each([
  ['stops answering', 3, 1],
  ['keeps answering', Infinity, 0],
  ['is too old to answer', 0, 0],
])('the watchdog of a node that %s', (_what, answers, kills) => {
  vi.useFakeTimers();
  let left = answers;
  const child = Object.assign(new EventEmitter(), {
    kill: vi.fn(),
    send: () => left-- > 0 && child.emit('message', { event: 'pong' }),
  });
  killWhenStuck(child, () => {});
  vi.advanceTimersByTime(70_000);
  expect(child.kill).not.toHaveBeenCalled();
  vi.advanceTimersByTime(600_000);
  expect(child.kill).toHaveBeenCalledTimes(kills);
});
