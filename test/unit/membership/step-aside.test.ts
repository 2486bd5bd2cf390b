import { expect, it } from 'vitest';
import { MeasuredDistances } from '../../../node/membership/distances.ts';
import { PeerRecords } from '../../../node/membership/peer-records.ts';
import { StepAside } from '../../../node/membership/step-aside.ts';

const calm = {
  lateMs: 0,
  busy: 0,
  isOverloaded: false,
  isOverloadedElsewhere: false,
  busyPercent: 0,
  uselessPercent: 0,
  roundTripMs: 1,
  lastRoundTripMs: 1,
  previousRoundTripMs: 1,
  meanLag: { peerMs: 0 },
};
const late = { roundTripMs: 50, lastRoundTripMs: 50, previousRoundTripMs: 50 };
const queueing = { isOverloaded: true, busy: 0.3, busyPercent: 20, ...late };
const weak = { busy: 1, isOverloaded: true, busyPercent: 5 };

/** Whether the node is aside after each phase of 15 seconds. The percentages are those of the other nodes. */
function asideAfter(phases) {
  const now = { ...calm, ms: 0 };
  const records = new PeerRecords();
  for (const id of ['n2', 'n3'])
    Object.assign(records.of(id), {
      usualRoundTripMs: 1,
      session: { __proto__: now, delays: new Map(), open: true, strain: now, peer: { nodeId: id } },
    });
  const distances = new MeasuredDistances('n1', records);
  const stepAside = new StepAside({
    nowMs: () => now.ms,
    pauses: now,
    busyShare: () => now.busy,
    log: { info() {} },
    topology: { self: 'n1', view: { replicationFactor: 3 } },
    // The link between the other nodes passes every test.
    peers: { records, distances, send: () => stepAside.onLinkIsQuick() },
    levels: { current: 6 },
    health: { inputs: { isOverloaded: () => now.isOverloaded }, mayBeLoad: () => now.isOverloadedElsewhere },
  });
  return phases.map((phase) => {
    Object.assign(now, calm, phase);
    for (const endMs = now.ms + 15_000; now.ms < endMs; stepAside.tick()) now.ms += 50 + now.lateMs;
    return distances.isUnhealthy;
  });
}

it.each([
  ['stalls alone', [{ lateMs: 20 }, {}], [true, false]],
  ['stalls like the others', [{ lateMs: 20, uselessPercent: 25 }], [false]],
  ['is late because it works', [{ lateMs: 20, busy: 0.7 }], [false]],
  ['pauses once', [{ lateMs: 15_000 }], [false]],
  ['is far busier, but not overloaded', [{ ...weak, isOverloaded: false }], [false]],
  ['is overloaded beside busy replicas', [{ ...weak, busyPercent: 50 }], [false]],
  ['has queues on its links', [queueing], [true]],
  ['has just emptied its queues', [{ ...queueing, lastRoundTripMs: 1 }], [false]],
  ['has one late heartbeat', [{ ...queueing, roundTripMs: 7 }], [false]],
  ['has uneven links', [{ ...queueing, previousRoundTripMs: 1 }], [false]],
  ['has short queues', [{ ...queueing, roundTripMs: 20, lastRoundTripMs: 20 }], [false]],
  ['reads its links late on a shared processor', [{ ...queueing, lateMs: 20 }], [false]],
  ['has peers that answer late', [{ ...queueing, meanLag: { peerMs: 20 } }], [false]],
  ['is weak for a while', [weak, {}, {}, {}, {}], [true, true, true, true, false]],
  ['stays the busiest without calls', [weak, ...Array(5).fill({ busy: 0.5 })], Array(6).fill(true)],
  ['passes the overload on', [weak, { isOverloadedElsewhere: true, busyPercent: 100 }, weak], [true, false, false]],
])('a node that %s', (_what, phases, expected) => {
  expect(asideAfter(phases)).toEqual(expected);
});
