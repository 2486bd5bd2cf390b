import { expect, it } from 'vitest';
import { Absences } from '../../../node/healing/absences.ts';

/** The seconds from the return of n2 until it counts as lost, if it has this fault all the time. */
function secondsUntilLost(fault, { isRequested }) {
  const health = {
    observedFaultOf: (id) => (id === 'n2' ? fault : null),
    isOwnFault: (_id, observed) => observed !== null,
    flushMsOf: () => 0,
  };
  let seconds = 0;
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
  for (; seconds < 100 && !absences.verdicts.lost.includes('n2'); seconds++) health.onJudged('n2', 1_000, fault);
  return seconds;
}

it.each(['late', 'lagging', 'slow-disk'])('a requested restart excuses the fault %s for a minute', (fault) => {
  expect(secondsUntilLost(fault, { isRequested: true })).toBe(60);
  expect(secondsUntilLost(fault, { isRequested: false })).toBe(5);
});

it.each(['unreachable', 'failed-disk'])('the fault %s counts as soon as the node has been back', (fault) => {
  expect(secondsUntilLost(fault, { isRequested: true })).toBe(5);
});
