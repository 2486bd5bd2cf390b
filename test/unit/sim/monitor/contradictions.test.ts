/** What a node may not say after what it has said. */
import { beforeEach, describe, expect, it } from 'vitest';
import { Tag, Vote, type Message } from '../../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED } from '../../../../client/wire/messages/transaction.ts';
import { NoContradictions } from '../../../../node/testing/monitor/rules/contradictions.ts';
import { Stage } from './stage.ts';

const txn = ['n1', 1, 7] as const;
const ok = (timestamp: number): Message => [Tag.vote, ...txn, Vote.ok, timestamp, null, null];
const refusal: Message = [Tag.vote, ...txn, Vote.stale, 3, 'k', null];
const promise = (round: number, timestamp: number, acceptedRound = -1): Message => [
  Tag.promise, ...txn, round, 'n3', timestamp === 0 ? Vote.none : Vote.ok, timestamp, 1, 0, acceptedRound, acceptedRound < 0 ? '' : 'n3', acceptedRound < 0 ? UNDECIDED : ABORT, null,
];
const accepted = (round: number): Message => [Tag.accepted, ...txn, round, 'n3'];
const accept = (round: number, decision: number): Message => [Tag.accept, ...txn, round, 'n3', decision];
const decide = (decision: number): Message => [Tag.decide, ...txn, decision, null];
const finished = (decision: number): Message => [Tag.finished, ...txn, decision];
const decided: Message = [Tag.decided, 'n1', 1, [7]];

let stage: Stage;
beforeEach(() => {
  stage = new Stage((findings) => [new NoContradictions(findings)]);
});

const says = (node: string, ...messages: Message[]): void => stage.pass([node, 'n9', ...messages]);

describe('a node keeps the rule', () => {
  it.each<[string, Message[]]>([
    ['by a vote, a promise that tells of it, acceptances in rising ballots, and an acknowledgement', [ok(5), accepted(0), promise(1, 5, 0), accepted(1), promise(2, 5, 1), accepted(3), decide(5), decided, finished(5)]],
    ['who refuses, and promises', [refusal, promise(1, 0), accepted(1), decide(ABORT)]],
    ['who could not write its vote, which is there after all', [[Tag.vote, ...txn, Vote.unable, 0, null, null], promise(1, 5), promise(2, 5)]],
    ['who promises unasked, and refuses then', [promise(1, 0), refusal]],
    ['who has forgotten an outcome that it need not remember', [decide(5), decided, finished(ABORT), finished(UNDECIDED)]],
  ])('%s', (_what, messages) => {
    says('n2', ...messages);
    expect(stage.failures).toEqual([]);
  });

  it('whatever the order in which its messages leave in one instant', () => {
    for (const message of [promise(2, 5), promise(1, 5), accepted(1)]) stage.send('n2', 'n3', message, { atMs: 1 });
    stage.endInstant();
    expect(stage.failures).toEqual([]);
  });
});

it('does not blame a node for what it goes on to send after a pause', () => {
  says('n2', promise(2, 5));
  stage.send('n2', 'n3', promise(1, 5), { isAccountable: false });
  says('n2', promise(3, 5));
  expect(stage.failures).toEqual([]);
  says('n2', promise(3, 5));
  expect(stage.failures).toHaveLength(1);
});

describe('the rule is broken', () => {
  it.each<[string, Message[], RegExp]>([
    ['by an OK vote after a promise', [promise(1, 0), ok(5)], /votes OK at 5, and has reported that it did not/],
    ['by two OK votes', [ok(5), ok(6)], /votes OK at 6, and has reported 5/],
    ['by an OK vote after a refusal', [refusal, ok(5)], /votes OK at 5, and has reported that it did not/],
    ['by a promise below another', [promise(2, 0), promise(1, 0)], /promises ballot 1.n3, and has promised 2.n3/],
    ['by the same promise twice', [promise(2, 0), promise(2, 0)], /promises ballot 2.n3, and has promised 2.n3/],
    ['by another timestamp told to a recoverer', [ok(5), promise(1, 4)], /reports to a recovery that it has voted OK at 4, but has reported that it has voted OK at 5/],
    ['by a vote kept from a recoverer', [ok(5), promise(1, 0)], /reports to a recovery that it has not voted OK/],
    ['by a refusal told as a vote', [refusal, promise(1, 5)], /but has reported that it has not voted OK/],
    ['by an acceptance kept from a recoverer', [accepted(1), promise(2, 0)], /does not report to a recovery ballot 1.n3/],
    ['by an acceptance below a promise', [promise(2, 0), accepted(1)], /accepts in ballot 1.n3, and has promised 2.n3/],
    ['by a promise after an acknowledged outcome', [decided, promise(1, 5)], /makes a promise, and has acknowledged the outcome/],
    ['by an acceptance after an acknowledged outcome', [decided, accepted(1)], /accepts a proposal, and has acknowledged/],
  ])('%s', (_what, messages, words) => {
    says('n2', ...messages);
    expect(stage.failures).toEqual([expect.stringMatching(words)]);
    expect(stage.failures[0]).toMatch(/^broken-word: of n1:1:7: n2 /);
  });

  it('by two values in one ballot, and by two decisions, whoever says so', () => {
    says('n3', accept(1, 5), accept(2, ABORT), accept(1, ABORT));
    expect(stage.failures.splice(0)).toEqual([expect.stringMatching(/proposes an abort in the ballot in which a commit at 5 was proposed/)]);
    says('n2', decide(5));
    says('n3', decide(6));
    says('n1', finished(5));
    expect(stage.failures).toEqual([expect.stringMatching(/n3 reports the decision, a commit at 6, but it was reported as a commit at 5/)]);
  });
});

it('holds nobody to what its disk has lost', () => {
  says('n2', promise(2, 5));
  stage.send('n2', 'n3', promise(1, 0), { remembers: false });
  stage.endInstant();
  expect(stage.failures).toEqual([]);
});
