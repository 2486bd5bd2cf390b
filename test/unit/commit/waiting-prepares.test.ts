/** A prepare that has waited for room in the store, and whose rows are not in memory by then. */
import { expect, it, vi } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { Participant } from '../../../node/commit/replica/participant.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { bodyOf } from './bodies.ts';
import { id, name } from './recovery/recovery-bench.ts';
import { Replica } from './replica.ts';
import { keysIn, viewOf } from './topologies.ts';

function waitingForRows() {
  const replica = Replica.open(new Topology(viewOf(3), 'n2'));
  const [key] = keysIn(replica.topology, 0, 1);
  const waitsForVoteRows = vi.fn().mockReturnValueOnce(true);
  const participant = new Participant({ ...replica, waitsForVoteRows, defer() {}, during: (work) => work() });
  const full = vi.spyOn(replica.store, 'full', 'get').mockReturnValue(true);
  participant.onPrepare('n1', [Tag.prepare, ...name, viewOf(3).epoch, 50, 0, bodyOf({}, { [key]: 'x' })]);
  full.mockRestore();
  replica.store.admission.relieve();
  return { replica, participant, key, load: waitsForVoteRows.mock.calls[0][1] };
}

it('gets its vote when the rows are loaded', () => {
  const { replica, load } = waitingForRows();
  expect(replica.ledger.find(id)).toBeUndefined();
  load();
  expect(replica.ledger.find(id)).toMatchObject({ state: 'prepared' });
});

it('gives its writes to an outcome that overtakes it, and takes no lock afterwards', () => {
  const { replica, participant, key, load } = waitingForRows();
  participant.onDecide('n1', [Tag.decide, ...name, 50, null]);
  load();
  expect([replica.text(key), replica.holder(key, true)]).toEqual(['x', null]);
});
