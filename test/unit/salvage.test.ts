/** Which of the transactions in the survivors' journals `dtp recover-majority` applies. */
import { expect, it } from 'vitest';
import { encodeBody } from '../../client/wire/messages/codec.ts';
import { ABORT, UNDECIDED } from '../../client/wire/messages/transaction.ts';
import { parseBody } from '../../node/commit/body.ts';
import { settleTransactions } from '../../node/salvage/transactions.ts';

const value = (text) => Buffer.from(text);
/** Has read `a` at version 10, and writes `a` and `b`. */
const transfer = (facts = {}) => ({
  id: { node: 'n1', incarnation: 1, number: 7 },
  body: encodeBody([
    ['a', 10],
    ['a', value('less'), 'b', value('more')],
  ]),
  epoch: 1,
  timestamp: 20,
  outcome: UNDECIDED,
  accepted: null,
  ...facts,
});

function survivor(record, rows = {}, needed = 1) {
  const ledger = {
    histories: [{ records: new Map(record === null ? [] : [[7, record]]) }],
    parse: (bytes) => parseBody(bytes, () => 0),
    isFinished: () => false,
  };
  return { data: { ledger, topology: { full: { needed } }, store: { entry: (key) => rows[key] } } };
}

const accepted = (round, decision) => transfer({ accepted: { ballot: { round, proposer: 'n2' }, decision } });
const endorsed = transfer({ accepted: { ballot: { round: 0, proposer: '' }, decision: 20 } });
const row = (version, text) => ({ version, value: value(text) });

it.each([
  ['only a vote survives', 'commit', [survivor(transfer(), { a: row(10, 'old') })], 20, 1],
  ['only a vote survives', 'abort', [survivor(transfer())], undefined, 1],
  [
    'another survivor knows of the abort',
    'commit',
    [survivor(transfer()), survivor(transfer({ outcome: ABORT }))],
    undefined,
    0,
  ],
  [
    'another survivor knows of the commit',
    'abort',
    [survivor(transfer()), survivor(transfer({ outcome: 25, body: null }))],
    25,
    0,
  ],
  ['only an evacuated node has a vote', 'commit', [survivor(transfer()), survivor(null, {}, 2)], undefined, 0],
  ['the highest ballot aborts', 'commit', [survivor(accepted(1, 25)), survivor(accepted(2, ABORT))], undefined, 0],
  ['only a partner survives', 'commit', [survivor(endorsed)], 20, 1],
  [
    'a partner has since received a conflicting write',
    'commit',
    [survivor(endorsed, { a: row(15, 'other') })],
    undefined,
    1,
  ],
  ['what it read has changed', 'commit', [survivor(transfer()), survivor(null, { a: row(15, 'other') })], undefined, 1],
  [
    'one of its writes is applied elsewhere',
    'abort',
    [survivor(transfer()), survivor(null, { a: row(22, 'less') })],
    22,
    1,
  ],
])('%s, with --in-doubt %s', (_what, policy, survivors, version, listed) => {
  const { writes, inDoubt } = settleTransactions(survivors, policy);
  expect([writes.get('a')?.version, writes.get('b')?.version, inDoubt.length]).toEqual([version, version, listed]);
});
