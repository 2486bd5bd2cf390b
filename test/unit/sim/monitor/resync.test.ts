/** What nodes may not say to each other while one gets back the data that it has lost. */
import { describe, expect, it } from 'vitest';
import { encodeBody } from '../../../../client/wire/messages/codec.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { ABORT } from '../../../../client/wire/messages/transaction.ts';
import { protocolVersion } from '../../../../client/wire/release.ts';
import { ResyncIsComplete } from '../../../../node/testing/monitor/rules/resync.ts';
import { failuresIn, Stage, type MakeRules, type Sent } from './stage.ts';

const rules: MakeRules = (findings, history) => [new ResyncIsComplete(findings, history)];
const digest = Buffer.alloc(16, 1);

/** About the transaction of that number, by n1, which writes a key. */
const prepare = (number: number, to: string): Sent => ['n1', to, [Tag.prepare, 'n1', 1, number, 1, 1, 0, encodeBody([[], ['k', Buffer.from([7])]])]];
const ok = (number: number, by: string, timestamp: number): Sent => [by, 'n1', [Tag.vote, 'n1', 1, number, Vote.ok, timestamp, null, null]];
const votes = (number: number, by: string, timestamp: number): Sent[] => [prepare(number, by), ok(number, by, timestamp)];
const decides = (number: number, decision: number): Sent => ['n1', 'n3', [Tag.decide, 'n1', 1, number, decision, null]];
/** n3 has lost its data. */
const reborn: Sent = ['n3', 'n1', [Tag.hello, protocolVersion, 'test', 'n3', 'b', 9, 9, 1, 0, null, 2]];
const attests = (by: string, to = 'n3'): Sent => [by, to, [Tag.attested, 1, [0]]];
const peeked: Sent[] = [['n1', 'n3', [Tag.peek, 1, 1, ['k'], false]], ['n3', 'n1', [Tag.peeked, 1, 0, false, [0, null], [0]]]];
const vouches: Sent = ['n3', 'n2', [Tag.vouch, 1, [0]]];
const drained: Sent = ['n2', 'n3', [Tag.drained, 1, [0], 50]];
const claims = (rebornAt: number): Sent => ['n1', 'n2', [Tag.claims, 1, ['n3', 'b', rebornAt, rebornAt, 1, 0]]];

describe('nodes resync by the rule', () => {
  it.each<[string, Sent[]]>([
    ['who lost its data and speaks when enough have attested', [reborn, attests('n1'), attests('n2'), ...peeked, ...votes(1, 'n3', 60)]],
    ['who lost its data and declines', [reborn, peeked[0] as Sent, ['n3', 'n1', [Tag.declined, 1]]]],
    ['who lost its data and says that it is out of sync', [reborn, ['n3', 'n1', [Tag.differ, 1, [0, false, 0, digest]]]]],
    ['who is drained when what it voted for is decided', [reborn, ...votes(1, 'n2', 30), vouches, decides(1, 30), drained]],
    ['who is drained of what is aborted later', [reborn, ...votes(1, 'n2', 30), vouches, drained, decides(1, ABORT)]],
    ['who is drained and votes for something else', [reborn, vouches, drained, claims(9), ...votes(1, 'n2', 60), decides(1, 60)]],
    ['who votes for a coordinator that knows of that loss', [reborn, claims(9), vouches, drained, ...votes(1, 'n2', 60)]],
    ['who was asked before it knew of that loss', [reborn, vouches, prepare(1, 'n2'), drained, ok(1, 'n2', 60), decides(1, ABORT)]],
  ])('%s', (_what, sent) => {
    expect(failuresIn(rules, sent)).toEqual([]);
  });
});

describe('a recovery that sent no proposal', () => {
  it.each([
    ['n2', 'committed', 0],
    ['n2', 'forgotten', 1],
    ['n1', 'committed', 1],
  ])('at %s with the outcome %s leaves %i failures', (node, outcome, failures) => {
    const stage = new Stage(rules);
    stage.pass(reborn, ...votes(1, 'n2', 30), vouches);
    stage.log(node, 'transaction recovered', { txn: 'n1:1:1', outcome });
    stage.pass(drained, decides(1, 30));
    expect(stage.failures).toHaveLength(failures);
  });
});

describe('the rule is broken', () => {
  it.each<[string, Sent[], RegExp]>([
    ['by an answer before enough have attested', [reborn, attests('n1'), ...peeked], /^broken-word: n3 returns what it may have forgotten of partition 0: 1 of 2 others/],
    ['by a vote before that', [reborn, ...votes(1, 'n3', 60)], /n3 votes on what it may have forgotten/],
    ['by one who is out of sync and attests for others', [reborn, attests('n3', 'n1')], /n3 attests what it may have forgotten/],
    ['by one who is out of sync and says it is sure', [reborn, ['n3', 'n1', [Tag.differ, 1, [0, true, 0, digest]]]], /n3 is sure of what it may have forgotten/],
    ['by attestations from before its data was lost again', [reborn, attests('n1'), attests('n2'), ['n3', 'n1', [Tag.hello, protocolVersion, 'test', 'n3', 'c', 19, 19, 1, 0, null, 2]], ...peeked], /0 of 2 others/],
    ['by one who is drained, and what it voted for is committed', [reborn, ...votes(1, 'n2', 30), vouches, drained, decides(1, 30)], /n2 says that all it voted for is decided, and has voted for n1:1:1, which is committed at 30/],
    ['by a vote for a coordinator that may not know of such a loss', [reborn, vouches, drained, claims(0), ...votes(1, 'n2', 60)], /n2 votes for n1:1:1, whose coordinator has not reported that n3 has lost its data/],
  ])('%s', (_what, sent, words) => {
    expect(failuresIn(rules, sent)).toEqual([expect.stringMatching(words)]);
  });
});
