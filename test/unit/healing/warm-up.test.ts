import { expect, it } from 'vitest';
import { Absences } from '../../../node/healing/absences.ts';

/** The seconds from the return of n2 until it counts as lost, if it is late at first and then has this fault. */
function secondsUntilLost(fault, { isRequested, lateSeconds = 0 }) {
  let seconds = 0;
  const current = () => (seconds < lateSeconds ? 'late' : fault);
  const health = {
    observedFaultOf: (id) => (id === 'n2' ? current() : null),
    isOwnFault: (_id, observed) => observed !== null,
    flushMsOf: () => 0,
  };
  const absences = new Absences({
    topology: { self: 'n1', serving: ['n1', 'n2', 'n3', 'n4'] },
    peers: { isUp: () => true },
    health,
    maintenance: { remainingMs: () => 0 },
    replaceAfterMs: 5_000,
    nowMs: () => 1_000 * seconds,
  });
  absences.look();
  if (isRequested) absences.announced('n2', 'restarting');
  absences.announced('n2', 'stopping');
  absences.peerDown('n2');
  absences.peerUp('n2');
  for (; seconds < 100 && !absences.verdicts.lost.includes('n2'); seconds++) health.onJudged('n2', 1_000, current());
  return seconds;
}

it.each(['late', 'lagging', 'slow-disk'])('a requested restart excuses the fault %s for a minute', (fault) => {
  expect(secondsUntilLost(fault, { isRequested: true })).toBe(60);
  expect(secondsUntilLost(fault, { isRequested: false })).toBe(5);
});

it.each(['unreachable', 'failed-disk'])('the fault %s counts as soon as the node has been back', (fault) => {
  expect(secondsUntilLost(fault, { isRequested: true })).toBe(5);
});

it.each(['unreachable', 'failed-disk'])('an excused delay does not shorten the wait for the fault %s', (fault) => {
  expect(secondsUntilLost(fault, { isRequested: true, lateSeconds: 10 })).toBe(15);
  expect(secondsUntilLost(fault, { isRequested: false, lateSeconds: 3 })).toBe(5);
});
