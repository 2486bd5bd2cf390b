import { expect, it } from 'vitest';
import { HealingReport } from '../../../node/healing/healing-report.ts';
import { MemberActions } from '../../../node/healing/member-actions.ts';
import { simulate } from '../../../node/testing/index.ts';

it('reports the end of a return although the member was unhealthy for a moment', () =>
  simulate({ seed: 1 }, async ({ db }) => {
    const { view } = await db.members();
    let isLate = false;
    const actions = new MemberActions({
      health: { isHealthy: (id) => id !== 'n2' || !isLate, faultOf: () => null },
      absences: { isBack: () => false, backInMs: () => 1, lostInMs: () => 1, isCutOff: true },
      maintenance: { remainingMs: () => 0 },
      wallMs: () => 0,
      nowMs: () => 0,
    });
    const statesIn = (each) => actions.update(each, null, new Map()).map(({ kind, state }) => `${kind} ${state}`);
    const members = view.members.map((member) => (member.id === 'n2' ? { ...member, out: 'evacuating' } : member));
    expect(statesIn({ ...view, members })).toEqual(['return waiting']);
    // The second delay comes after the end of the return.
    for (let delays = 0; delays < 2; delays++) {
      isLate = true;
      expect(statesIn(view)).toEqual(['evacuate waiting']);
      isLate = false;
      expect(statesIn(view)).toEqual(['return done']);
    }
  }));

it.each([
  ['return running, evacuate waiting, evacuate waiting, return running, return done', 'requested done'],
  ['return running, evacuate waiting, return done', 'requested done'],
  ['return running, evacuate waiting, evacuate running, return running', 'requested requested requested'],
  ['return running, evacuate blocked, return done', 'requested failed done'],
  ['evacuate running, return waiting, evacuate running, return waiting, evacuate done', 'requested done'],
])('%s is recorded as: %s', (steps, expected) => {
  const source = { healingActions: [] };
  const outcomes = [];
  const auditLog = { record: ({ outcome }) => outcomes.push(outcome) };
  const report = new HealingReport({ sources: [source], startedAt: 0, log: { info() {}, warn() {} }, auditLog });
  for (const [kind, state] of steps.split(', ').map((step) => step.split(' '))) {
    source.healingActions = [{ kind, node: 'n2', state, since: 1 }];
    report.tick();
  }
  expect(outcomes.join(' ')).toBe(expected);
});
