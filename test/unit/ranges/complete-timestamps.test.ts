/** The conditions under which a replica answers alone. The simulated cases are in sim/planted/consistent-reads.ts. */
import { expect, it } from 'vitest';
import { CompleteTimestamps, type CompleteTimestampsOptions } from '../../../node/ranges/complete-timestamps.ts';
import type { ScanWanted } from '../../../node/ranges/scans.ts';
import { noPackedRows } from '../../../client/wire/messages/packed-rows.ts';
import { openStore, partitionOf, toValue } from '../store/helpers.ts';
import { MemoryDisk } from '../store/memory-runtime.ts';

const at = 100;

function nodeState(newestAtStart = 0) {
  const state = {
    changes: 0,
    digests: { n1: ['a', 'b'], n2: ['a', 'b'] } as Record<string, (string | null)[]>,
    topology: {
      self: 'n1',
      epoch: 1,
      own: [0, 1],
      view: { partitions: 2 },
      groupOf: () => ({ members: ['n1', 'n2', 'n3'], majority: 2 }),
    },
    store: {
      past: { newest: newestAtStart, history: { changesAfter: (): unknown[] => Array(state.changes).fill(null) } },
      versions: { newestCopied: 0, cold: { read: (read: () => unknown) => read() } },
      syncState: { losses: 0 },
    },
    pageRowsMax: 1_000,
    nowMs: () => 0,
  };
  return state;
}

type State = ReturnType<typeof nodeState>;

/** `meanwhile` runs while the replicas answer. */
function compared(state: State, meanwhile?: (state: State) => unknown): CompleteTimestamps {
  const complete = new CompleteTimestamps(state as unknown as CompleteTimestampsOptions);
  const read = ({ done }: ScanWanted): void => {
    meanwhile?.(state);
    done({ rows: noPackedRows, upTo: at, next: null }, at, new Map(Object.entries(state.digests)));
  };
  complete.compare(at, { read });
  return complete;
}

const losses = {
  'the view changes': (state: State) => state.topology.epoch++,
  'the replica loses data': (state: State) => state.store.syncState.losses++,
};

it('only the compared timestamp is complete', () => {
  const complete = compared(nodeState());
  expect([at - 1, at, at + 1].map((each) => complete.has(each))).toEqual([false, true, false]);
});

it.each(
  Object.entries({
    ...losses,
    'one partition differs': (state: State) => (state.digests['n2'] = ['a', 'c']),
    'only the others agree': (state: State) => (state.digests = { n1: ['a', 'c'], n2: ['a', 'b'], n3: ['a', 'b'] }),
    'nobody has a digest of a partition': (state: State) => (state.digests = { n1: ['a', null], n2: ['a', null] }),
    'repair brings a later version': (state: State) => (state.store.versions.newestCopied = at + 1),
    'there are too many changes to undo': (state: State) => (state.changes = 5_001),
  }),
)('a comparison proves nothing if %s', (_what, meanwhile) => {
  expect(compared(nodeState(), meanwhile).has(at)).toBe(false);
});

it('a comparison proves nothing if the node has started with a later version', () => {
  expect(compared(nodeState(at + 1)).has(at)).toBe(false);
});

it.each(Object.entries(losses))('a timestamp is not complete once %s', (_what, change) => {
  const state = nodeState();
  const complete = compared(state);
  change(state);
  expect(complete.has(at)).toBe(false);
});

it('the store knows the highest version that has come without its commit', () => {
  const { store } = openStore(new MemoryDisk());
  store.install(partitionOf('a'), 'a', 5, toValue('copied'));
  store.install(partitionOf('b'), 'b', 7, toValue('committed'), 'commit');
  expect(store.versions.newestCopied).toBe(5);
});
