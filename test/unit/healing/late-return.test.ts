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
