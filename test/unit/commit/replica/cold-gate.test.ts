import { expect, it } from 'vitest';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import { encodeParsed, parseBody } from '../../../../node/commit/body.ts';
import { ColdGate, heldBytesMax } from '../../../../node/commit/replica/cold-gate.ts';
import { PageCache } from '../../../../node/runtime/lmdb/page-cache.ts';
import { ColdReads } from '../../../../node/store/reading/cold-reads.ts';

const partitionOf = () => 0;
const bodyOf = (keys, bytes = 1) => encodeParsed([[], keys.flatMap((key) => [key, Buffer.alloc(bytes)])], partitionOf);
const prepare = (number, body) => [Tag.prepare, 'n2', 1, number, 1, 10, 0, body];
const decide = (number, body = null) => [Tag.decide, 'n2', 1, number, 10, body];

/** Keys that begin with "cold" are on the disk. */
function coldReplica(waitingBody = () => null) {
  const loads = [];
  const load = (_keys, done) => loads.push(() => done(1));
  const pages = new PageCache({
    jobsMax: 2,
    residentMs: 1_000,
    cautionMs: 100,
    load,
    nowMs: () => 0,
    takeFaults: () => 8,
    nextTurn: () => {},
  });
  pages.afterRead(0);
  const head = (key) => key.startsWith('cold') && pages.beforeSeek(Buffer.from(key));
  const state = { passed: [], told: new Map(), toldAtVotes: [], ended: [] };
  const gate = new ColdGate({
    topology: { self: 'n1', keeps: () => true, partitionOf },
    store: { cold: new ColdReads(pages, head), head, versions: { holds: { isLoaded: true } } },
    ledger: { find: () => undefined, parse: (bytes) => parseBody(bytes, partitionOf) },
    waitingBody,
    gate: { toldBy: () => state.told },
    pass: (_from, message, _incarnation, told) => (state.passed.push(message), state.toldAtVotes.push(told)),
    endSession: (peer) => state.ended.push(peer),
  });
  const receive = (...messages) => {
    for (const message of messages) if (!gate.holds('n2', message, 1)) state.passed.push(message);
  };
  const finishLoads = () => {
    while (loads.length > 0) loads.pop()();
  };
  return Object.assign(state, { gate, receive, finishLoads });
}

const first = prepare(1, bodyOf(['cold', 'shared']));
const marks = [Tag.marks, 5, []];

it('lets warm transactions pass a cold one, also after marks', () => {
  const { receive, passed } = coldReplica();
  const warm = [prepare(2, bodyOf(['warm'])), decide(2)];
  receive(first, marks, ...warm);
  expect(passed).toEqual(warm);
});

it.each([
  ['its outcome', [first, decide(1)]],
  ['a transaction with a common key', [first, prepare(2, bodyOf(['shared', 'next'])), prepare(3, bodyOf(['next']))]],
  ['marks', [decide(1, bodyOf(['cold'])), marks, [Tag.marks, 6, []]]],
])('keeps %s behind a cold message', (_what, messages) => {
  const { receive, passed, finishLoads } = coldReplica();
  receive(...messages);
  expect(passed).toEqual([]);
  finishLoads();
  expect(passed).toEqual(messages);
});

it('loads the rows for an outcome whose prepare waits for room', () => {
  const { receive, passed, finishLoads } = coldReplica(() => bodyOf(['cold']));
  receive(decide(1));
  expect(passed).toEqual([]);
  finishLoads();
  expect(passed).toEqual([decide(1)]);
});

it('drops the messages of a session that has ended', () => {
  const { receive, passed, finishLoads, gate } = coldReplica();
  const ofNextSession = prepare(2, bodyOf(['cold too']));
  receive(first, decide(1));
  gate.peerDown('n2');
  receive(ofNextSession);
  finishLoads();
  expect(passed).toEqual([ofNextSession]);
});

it('judges a prepare by the data losses that its sender had reported before it', () => {
  const replica = coldReplica();
  replica.receive(first);
  replica.told = new Map([['n3', 7]]);
  replica.finishLoads();
  expect(replica.toldAtVotes).toEqual([new Map()]);
});

it('ends a session whose held messages exceed the bound', () => {
  const { receive, ended } = coldReplica();
  const body = bodyOf(['cold'], heldBytesMax / 128);
  for (let number = 1; number < 128; number++) receive(prepare(number, body));
  expect(ended).toEqual([]);
  receive(prepare(128, body));
  expect(ended).toEqual(['n2']);
});
