import { expect, it } from 'vitest';
import { ExpiryKind, withExpiry } from '../../../client/wire/expiry.ts';
import { Sweeper, type SweeperOptions } from '../../../node/expiry/sweeper.ts';
import type { Due } from '../../../node/store/history/due-queue.ts';
import { openStore, partitionOf } from '../store/helpers.ts';

/** A second replica, at which the first 600 keys that were due are deleted, and so many are not. */
function behindAnother(left: number) {
  const { store, runtime } = openStore();
  store.format.raise(2, () => {});
  runtime.settle();
  for (let i = 0; i < 600 + left; i++) {
    store.install(partitionOf(`k${i}`), `k${i}`, 1 + i, withExpiry(Buffer.alloc(1), ExpiryKind.at, 1));
    if (i < 600) store.install(partitionOf(`k${i}`), `k${i}`, 9_999, null);
  }
  const [members, free, clock] = [['n1', 'n2', 'n3'], { holderOf: () => null }, { wallMs: 0 }];
  const taken: string[] = [];
  const sweeper = new Sweeper({
    store, clock, nowMs: () => clock.wallMs, ledger: { locks: free, rangeLocks: free }, outbox: { isUp: () => true },
    topology: { self: 'n2', partitionOf, coordinatorsOf: () => members, groupOf: () => ({ members, majority: 2 }), isMine: () => true },
    expiry: { delete: (dues: Due[]) => taken.push(...dues.map(({ key }) => key)) },
  } as unknown as SweeperOptions);
  return (wallMs: number): string[] => {
    clock.wallMs = wallMs;
    sweeper.tick();
    return taken.splice(0);
  };
}

it('the late pass takes single keys that a prompt one has left, at once', () => {
  expect(behindAnother(2)(2_001)).toEqual(['k600', 'k601']);
});

it('the late pass leaves a backlog to a prompt one, until that has stood still for a second', () => {
  const takenAt = behindAnother(300);
  expect([takenAt(2_001), takenAt(2_900), takenAt(3_001)[0]]).toEqual([[], [], 'k600']);
});
