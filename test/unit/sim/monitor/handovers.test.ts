/** The effects that a graceful stop may have on clients. */
import { expect, it } from 'vitest';
import { AbortReason, Tag } from '../../../../client/wire/messages/messages.ts';
import { StopsAreNotFelt } from '../../../../node/testing/monitor/rules/handovers.ts';
import { failuresIn, type MakeRules, type Sent } from './stage.ts';

const rulesFor =
  (isStoppingWell: boolean): MakeRules =>
  (findings) => [new StopsAreNotFelt(findings, (node) => isStoppingWell && node === 'n1')];
const commits = (node: string): Sent => [
  'c',
  node,
  [Tag.commit, 7, 1_000, 12, 1, null, 0, false, new Uint8Array(), null],
];
const asks: Sent = ['c', 'n2', [Tag.resolve, 8, 1_000, 'n1', 5, 12, 1, [0]]];
const refuses = (code: string): Sent => ['n1', 'c', [Tag.failed, 7, code, '']];

it.each<[string, Sent[]]>([
  ['was not known when the time was up', [commits('n1'), refuses('outcome-unknown'), asks]],
  ['was reported, and is queried later', [commits('n1'), ['n1', 'c', [Tag.committed, 7, 99, true]], asks]],
  [
    'was reported as aborted',
    [commits('n1'), ['n1', 'c', [Tag.aborted, 7, AbortReason.stale, null, null, 0, null]], asks],
  ],
  ['is of another node', [commits('n2'), asks]],
])('a client may ask for an outcome that %s', (_what, sent) => {
  expect(failuresIn(rulesFor(true), sent)).toEqual([]);
});

it('a node that stops gracefully answers every commit, and rejects no request', () => {
  const told = 'broken-word: n1 stops, and c has to ask for the outcome of n1:5:12';
  expect(failuresIn(rulesFor(true), [commits('n1'), asks])).toEqual([told]);
  const turnedAway = 'broken-word: n1 stops, and refuses c without having announced the stop';
  expect(failuresIn(rulesFor(true), [commits('n1'), refuses('not-ready')])).toEqual([turnedAway]);
  expect(failuresIn(rulesFor(false), [commits('n1'), refuses('not-ready'), commits('n1'), asks])).toEqual([]);
});

it('a node that stops gracefully may still redirect a commit to the coordinator of its keys', () => {
  const redirects: Sent = ['n1', 'c', [Tag.failed, 7, 'not-ready', '', { redirected: true }]];
  expect(failuresIn(rulesFor(true), [commits('n1'), redirects])).toEqual([]);
});
