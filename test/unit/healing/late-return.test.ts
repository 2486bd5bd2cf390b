import { expect, it } from 'vitest';
import { Absences } from '../../../node/healing/absences.ts';
import { Replanning } from '../../../node/healing/replanning.ts';
import { Situation } from '../../../node/healing/situation.ts';
import { simulate } from '../../../node/testing/index.ts';

it.each([
  { othersLateMs: 0, undoneAtMs: 5_000 },
  { othersLateMs: 3_000, undoneAtMs: 12_000 },
])('a stuck return is undone after $undoneAtMs ms if the others were late for $othersLateMs ms', (each) =>
  simulate({ seed: 1, nodes: 4 }, async ({ db }) => {
    const { view } = await db.members();
    const serving = view.members.map(({ id }) => id);
    const health = {
      faultOf: () => null,
      observedFaultOf: () => null,
      isLinkBroken: () => false,
      isOwnFault: () => true,
      flushMsOf: () => 0,
      onJudged: null,
    };
    let nowMs = 0;
    const options = { replaceAfterMs: 1_000, nowMs: () => nowMs, wallMs: () => nowMs };
    const absences = new Absences({ ...options, health, topology: { serving }, peers: { isUp: () => true } });
    absences.look();
    for (const id of serving) health.onJudged(id, each.othersLateMs, 'late');

    const state = { isWritable: true, roomBytes: 1e9, dataBytes: 0, outOfSync: new Set(), lost: [] };
    const situation = new Situation(view, new Map(serving.map((id) => [id, state])), health);
    Object.defineProperty(situation, 'failedReturns', { value: ['n2'] });
    situation.stuckReceivers = ({ members }) => (members[1].out ? [] : ['n2']);
    const replanning = new Replanning({ ...options, absences });
    while (nowMs < 20_000 && !replanning.nextView(situation, false)?.members[1].out) nowMs += 500;
    expect(nowMs).toBe(each.undoneAtMs);
  }),
);

function afterProbation() {
  const member = { id: 'n4', out: 'released' };
  const scene = { nowMs: 0, fault: null, isHealthy: true, maintenanceMs: 0, member };
  const health = {
    observedFaultOf: (id) => (id === 'n4' ? scene.fault : null),
    isHealthy: () => scene.isHealthy,
    isOwnFault: (_, fault) => fault !== null,
    flushMsOf: () => 0,
    onJudged: null,
  };
  const absences = new Absences({
    health,
    topology: { serving: ['n1', 'n2', 'n3'], out: ['n4'], full: { members: [member] } },
    peers: { isUp: () => true },
    maintenance: { remainingMs: () => scene.maintenanceMs, changedAt: () => 0 },
    replaceAfterMs: 1_000,
    nowMs: () => scene.nowMs,
  });
  absences.look();
  health.onJudged('n4', 1_000, null);
  absences.look();
  scene.fault = 'late';
  health.onJudged('n4', 1_000, 'late');
  return { scene, absences };
}

it.each([
  { change: { nowMs: 59_000 }, back: ['n4'] },
  { change: { nowMs: 60_000 }, back: [] },
  { change: { fault: 'unreachable' }, back: [] },
  { change: { isHealthy: false }, back: [] },
  { change: { maintenanceMs: 1 }, back: [] },
])('after a passed probation, a delay and $change, the members that are back are $back', ({ change, back }) => {
  const { scene, absences } = afterProbation();
  Object.assign(scene, change);
  absences.look();
  expect(absences.verdicts.back).toEqual(back);
});

it('a passed probation does not count for the next evacuation', () => {
  const { scene, absences } = afterProbation();
  scene.member.healed = { since: 5, evacuations: 2 };
  absences.look();
  expect(absences.verdicts.back).toEqual([]);
});

it('a member that most nodes have found unhealthy must pass its probation again', () => {
  const { scene, absences } = afterProbation();
  for (const isHealthy of [false, true]) {
    scene.isHealthy = isHealthy;
    absences.look();
  }
  expect(absences.verdicts.back).toEqual([]);
});
