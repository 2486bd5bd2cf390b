/** Checks the order of the events that `db.explain` returns. */
import { expect } from 'vitest';
import type { CommitProtocol, Trace, TraceEvent } from '../../../client/index.ts';

type Pattern = Partial<TraceEvent>;
const matches = (event: TraceEvent, pattern: Pattern): boolean =>
  Object.entries(pattern).every(([field, value]) => event[field as keyof TraceEvent] === value);
export const all = ({ events }: Trace, pattern: Pattern): number[] =>
  events.flatMap((event, i) => (matches(event, pattern) ? [i] : []));

/** Each pattern matches the given number of events, and those of the first come before those of the second. */
export function expectBefore(
  story: Trace,
  [first, firsts]: [Pattern, number],
  [second, seconds]: [Pattern, number],
): void {
  const before = all(story, first);
  const after = all(story, second);
  expect([first, before.length, second, after.length]).toEqual([first, firsts, second, seconds]);
  expect(Math.max(...before), JSON.stringify([first, second])).toBeLessThan(Math.min(...after));
}

export const coordinatorOf = (name: string): string => name.split(':')[0] as string;

/** For a commit that waited for the votes of all three nodes. */
export function expectCommitOrder(story: Trace, name: string, protocol: CommitProtocol): void {
  const node = coordinatorOf(name);
  expect(story).toMatchObject({ transaction: name, protocol, outcome: 'committed' });
  expect(story.nodes.map((each) => [each.node, each.silent])).toEqual([
    ['n1', undefined],
    ['n2', undefined],
    ['n3', undefined],
  ]);
  expectBefore(story, [{ what: 'requested', node, protocol }, 1], [{ what: 'sent', message: 'prepare', node }, 3]);
  for (const other of ['n1', 'n2', 'n3'].filter((each) => each !== node)) {
    expectBefore(
      story,
      [{ what: 'sent', message: 'prepare', peer: other }, 1],
      [{ what: 'received', message: 'prepare', node: other }, 1],
    );
    expectBefore(
      story,
      [{ what: 'forced', message: 'vote', vote: 'ok', node: other }, 1],
      [{ what: 'sent', message: 'vote', vote: 'ok', node: other, peer: node }, 1],
    );
    expectBefore(
      story,
      [{ what: 'received', message: 'decide', node: other }, 1],
      [{ what: 'applied', decision: 'commit', node: other }, 1],
    );
  }
  expectBefore(
    story,
    [{ what: 'decided', decision: 'commit', node }, 1],
    [{ what: 'sent', message: 'decide', node }, 3],
  );
  expectBefore(story, [{ what: 'decided' }, 1], [{ what: 'answered', answer: 'committed' }, 1]);
}
