import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import type { Recall } from '../../../client/wire/messages/range-messages.ts';
import { HistoryTransfer, type HistoryTransferOptions } from '../../../node/ranges/history-transfer.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { openStore, partitionOf, toValue } from '../store/helpers.ts';

/** An empty replica that requests the history of partition 0 from a and b. */
function newReplica() {
  const { store, runtime } = openStore();
  store.format.raise(2, () => {});
  runtime.settle();
  const asked: { peer: string; request: number }[] = [];
  const done: string[] = [];
  const paced: unknown[] = [];
  const transfer = new HistoryTransfer({
    store,
    pageRowsMax: 100,
    nowMs: () => 0,
    topology: { partitionOf, groupOf: () => ({ members: ['a', 'b', 'c'] }), movesOf: () => [] },
    pacer: {
      hasForegroundWork: false,
      whenFree: () => false,
      spent: () => {},
      work: (keep: () => void) => paced.push(keep()),
    },
    outbox: { send: (peer: string, [, request]: Recall) => asked.push({ peer, request }) },
  } as unknown as HistoryTransferOptions);
  for (const peer of ['a', 'b'])
    transfer.take(
      peer,
      0,
      () => true,
      () => done.push(peer),
    );
  const answer = (readableFrom = 0): string | undefined => {
    const question = asked.shift();
    if (question !== undefined)
      transfer.onRecalled(question.peer, [Tag.recalled, question.request, [readableFrom], [], 1]);
    return question?.peer;
  };
  return { store, transfer, done, answer, paced };
}

it('asks a partition’s sync sources one after another', () => {
  const { done, answer } = newReplica();
  expect(Array.from({ length: 5 }, () => answer())).toEqual(['a', 'a', 'b', 'b', undefined]);
  expect(done).toEqual(['a', 'b']);
});

it('continues with the next sync source if the current one disconnects', () => {
  const { transfer, done, answer } = newReplica();
  transfer.peerDown('a');
  transfer.tick();
  expect(Array.from({ length: 4 }, () => answer())).toEqual(['a', 'b', 'b', undefined]);
  expect(done).toEqual(['b']);
});

it('counts its time toward its pauses', () => {
  const { answer, paced } = newReplica();
  answer();
  expect(paced).toHaveLength(1);
});

it('does not serve timestamps for which its sync source has no history', () => {
  const { store, answer } = newReplica();
  const key = Array.from({ length: 1_000 }, (_, i) => `k${i}`).find((each) => partitionOf(each) === 0);
  store.install(0, key, 900, new Uint8Array([1]));
  const floorBefore = store.past.history.readableFrom(0);
  for (let i = 0; i < 10; i++) answer(500);
  expect([floorBefore, store.past.history.readableFrom(0)]).toEqual([0, 500]);
});

it.each([
  ['only for the damaged segments', [], false],
  ['for all recent keys during a move', [{ isSettled: false }], true],
])('asks after damage %s', (_what, moves, isWhole) => {
  const segmentSizes = { rowsPerFence: 4, largeLeafRows: 8, rowsPerStep: 500 };
  const { store, runtime } = openStore(undefined, { digestDepth: 1, segmentSizes });
  const keys = Array.from({ length: 200 }, (_, n) => encodeKey([['log'], n]));
  const partition = partitionOf(keys[0]);
  store.format.raise(6, () => {});
  runtime.settle();
  for (const key of keys) store.install(partition, key, 5, toValue('row'));
  while (store.versions.segments.hasWork) store.flush();
  const damaged = [keys[150], keys[30]];
  store.markOutOfSync(
    partition,
    'of a test',
    damaged.map((key) => store.versions.suspectAround(partition, key)),
  );
  while (store.syncState.damaged.size > 0) store.flush();
  const questions: Recall[] = [];
  const transfer = new HistoryTransfer({
    store,
    pageRowsMax: 2,
    topology: { partitionOf, groupOf: () => ({ members: [] }), movesOf: () => moves },
    pacer: { spent: () => {}, work: (keep: () => void) => keep() },
    outbox: { send: (_peer: string, question: Recall) => questions.push(structuredClone(question)) },
  } as unknown as HistoryTransferOptions);
  transfer.take(
    'a',
    partition,
    () => true,
    () => {},
  );
  for (const [, request, , , named] of questions)
    transfer.onRecalled('a', [Tag.recalled, request, [0], [], named.length / 2]);
  const asked = questions.flatMap(([, , , , named]) => named.filter((_, i) => i % 2 === 0));
  expect(asked).toEqual(expect.arrayContaining(isWhole ? keys : damaged));
  expect(asked.length).toBeLessThanOrEqual(isWhole ? 200 : 40);
});

it.each([
  ['b', 5],
  ['c', undefined],
])('takes a version below the collection mark only from the original group: %s', (source, expected) => {
  const { store, runtime } = openStore();
  store.format.raise(2, () => {});
  runtime.settle();
  const partition = partitionOf('k');
  store.versions.collect(partition, 7);
  store.install(partition, 'k', 9, toValue('new'));
  const questions: Recall[] = [];
  const moves = ['ab', 'abc'].map((group) => ({ isSettled: false, before: { members: [...group] } }));
  const transfer = new HistoryTransfer({
    store,
    pageRowsMax: 100,
    topology: { partitionOf, groupOf: () => moves[0].before, movesOf: () => moves },
    pacer: { spent: () => {}, work: (keep: () => void) => keep() },
    outbox: { send: (_peer: string, question: Recall) => questions.push(structuredClone(question)) },
  } as unknown as HistoryTransferOptions);
  transfer.take(
    source,
    partition,
    () => true,
    () => {},
  );
  for (const [, request, , , named] of questions)
    transfer.onRecalled(source, [Tag.recalled, request, [0], named.length > 0 ? ['k', 5, toValue('old')] : [], 1]);
  expect(store.past.history.entryAt('k', 8)?.version).toBe(expected);
});
