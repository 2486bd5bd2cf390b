/** What a node finds in its trace recorder for the dashboard. */
import { expect, it } from 'vitest';
import { EventKind } from '../../../client/wire/messages/events.ts';
import { AbortReason, Tag } from '../../../client/wire/messages/messages.ts';
import { activityOf } from '../../../node/status/activity.ts';
import { TraceRecorder } from '../../../node/commit/trace-recorder.ts';

function setUp(size?: { pagesMax: number; eventsPerPage: number }) {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const trace = new TraceRecorder('n1', clock, size);
  const pending = [];
  const options = {
    runtime: { clock, disk: {} },
    topology: { self: 'n1' },
    incarnation: 7,
    trace,
    commits: { pending },
    series: { since: () => [] },
  };
  return {
    pending,
    note(atMs: number, kind: EventKind, number: number, { about = 0, first = 0, key = null, text = null } = {}) {
      nowMs = atMs;
      trace.note(kind, 'n1', 7, number, about, null, first, 0, key, text);
    },
    ask(atMs: number, cursors: unknown = {}) {
      nowMs = atMs;
      return activityOf(options, cursors);
    },
  };
}

it('reports a commit as waiting, then once as slow, with the key that it waited for', () => {
  const { note, ask, pending } = setUp();
  note(10, EventKind.requested, 1);
  note(10, EventKind.queued, 1, { key: 'hot', text: 'n2:1:5' });
  note(990, EventKind.requested, 2);
  pending.push({ number: 1, state: 'waiting', answered: false }, { number: 2, state: 'running', answered: false });
  const first = ask(1_000);
  expect(first.waiting).toEqual([
    { transaction: 'n1:7:1', waitedMs: 990, state: 'waiting', key: 'hot', holder: 'n2:1:5' },
  ]);
  expect(first.contended).toEqual([{ key: 'hot', waits: 1, conflicts: 0, transaction: 'n1:7:1' }]);

  pending.length = 0;
  note(1_010, EventKind.answered, 2, { about: Tag.committed });
  note(1_510, EventKind.answered, 1, { about: Tag.aborted, first: AbortReason.stale, key: 'hot' });
  const second = ask(2_000, { n1: first.cursor });
  expect(second).toMatchObject({
    slowest: [
      { transaction: 'n1:7:1', tookMs: 1_500, agoMs: 490, answer: 'aborted' },
      { tookMs: 20, answer: 'committed' },
    ],
    contended: [{ key: 'hot', waits: 0, conflicts: 1 }],
    waiting: [],
  });
  expect(ask(3_000, { n1: second.cursor })).toMatchObject({ slowest: [], contended: [] });
});

it.each([null, 5, { n1: 'x' }, { n1: [6, 1e9, 0] }, { n1: [7, Number.NaN, 0] }])(
  'reports the last minute for the cursors %j',
  (cursors) => {
    const { note, ask } = setUp();
    for (let number = 1; number <= 100; number++) {
      note(1_000 * number, EventKind.requested, number);
      note(1_000 * number + 200 - number, EventKind.answered, number, { about: Tag.committed });
    }
    expect(ask(100_500, cursors).slowest.map(({ tookMs }) => tookMs)).toEqual([159, 158, 157, 156, 155]);
  },
);

it('gives a lower bound for a commit whose arrival was overwritten', () => {
  const { note, ask } = setUp({ pagesMax: 2, eventsPerPage: 2 });
  for (let number = 1; number <= 5; number++) note(100 * number, EventKind.requested, number);
  note(900, EventKind.answered, 1, { about: Tag.failed });
  expect(ask(1_000).slowest).toMatchObject([{ transaction: 'n1:7:1', tookMs: 600, answer: 'failed' }]);
});
