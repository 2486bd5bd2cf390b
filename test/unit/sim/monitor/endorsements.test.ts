/** What the monitor allows in an endorsed commit. */
import { expect, it } from 'vitest';
import { encodeBody } from '../../../../client/wire/messages/codec.ts';
import { addNames } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote, type Message } from '../../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED } from '../../../../client/wire/messages/transaction.ts';
import { NoContradictions } from '../../../../node/testing/monitor/rules/contradictions.ts';
import { EndorsementsAreValid } from '../../../../node/testing/monitor/rules/endorsements.ts';
import { DecisionsFollow } from '../../../../node/testing/monitor/rules/evidence.ts';
import { failuresIn, type MakeRules, type Sent } from './stage.ts';

const rules: MakeRules = (findings, history) => [
  new EndorsementsAreValid(findings),
  new NoContradictions(findings),
  new DecisionsFollow(findings, history),
];
const txn = ['n1', 1, 7] as const;
const body = Buffer.from(encodeBody([[], ['k', null]]));
const endorse = (to: string, protocol = 0): Sent => [
  'n1',
  to,
  addNames([Tag.prepare, ...txn, 1, 5, protocol, body], { endorsed: true }),
];
const ok = (timestamp: number): Message => [Tag.vote, ...txn, Vote.ok, timestamp, null, null];
const accepts = (from: string, timestamp: number): Sent => [from, 'n1', addNames(ok(timestamp), { accepted: true })];
const decides = (decision: number): Sent => ['n1', 'n2', [Tag.decide, ...txn, decision, null]];
const proposes = (from: string, round: number, decision: number): Sent => [
  from,
  'n3',
  [Tag.accept, ...txn, round, from, decision],
];
const promises = (from: string, to: string, vote: number): Sent => [
  from,
  to,
  [Tag.promise, ...txn, 1, to, vote === 0 ? Vote.none : Vote.ok, vote, 1, 0, -1, '', UNDECIDED, null],
];

it("allows a commit at the partner's timestamp, and its recovery by the partner", () => {
  const sent = [endorse('n2'), accepts('n2', 6), decides(6), promises('n3', 'n2', 0), proposes('n2', 1, 6)];
  expect(failuresIn(rules, sent)).toEqual([]);
});

it.each<[string, Sent[], string]>([
  ['a decision on a plain vote', [['n2', 'n1', ok(5)], decides(5)], 'reports the decision'],
  ['a decision at another timestamp', [accepts('n2', 6), decides(5)], 'reports the decision'],
  [
    'a commit after a proposal to abort',
    [proposes('n1', 0, ABORT), accepts('n2', 5), decides(5)],
    'reports the decision',
  ],
  ['a second partner', [endorse('n3')], 'second replica'],
  ['an acceptance by the third replica', [accepts('n3', 5)], 'no endorsement supports'],
  ['an acceptance below the endorsement', [accepts('n2', 4)], 'no endorsement supports'],
  ['a coordinator that has lost its vote', [promises('n1', 'n2', 0)], 'has not voted OK'],
  ['a partner that has lost its acceptance', [accepts('n2', 5), promises('n2', 'n3', 5)], 'in which it has accepted'],
  [
    'a partner that ignores its acceptance',
    [accepts('n2', 5), promises('n3', 'n2', 0), proposes('n2', 1, 9)],
    'proposes',
  ],
])('reports %s', (_what, sent, failure) => {
  expect(failuresIn(rules, [endorse('n2'), ...sent])).toEqual([expect.stringContaining(failure)]);
});

it('reports an endorsement under another protocol', () => {
  expect(failuresIn(rules, [endorse('n2', 1)])).toEqual([expect.stringContaining('cannot decide')]);
});
