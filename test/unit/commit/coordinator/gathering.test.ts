import { describe, expect, it } from 'vitest';
import { Gathered, Tag, type Message } from '../../../../client/wire/messages/messages.ts';
import { SingleCoordinatorMode } from '../../../../node/commit/coordinator/flow/single-coordinator.ts';

function stage({ self = 'n1', nodes = 7, windowMs = 500 } = {}) {
  const members = Array.from({ length: nodes }, (_, i) => ({ id: `n${i + 1}`, url: '', weight: 1, zone: null }));
  const world = {
    nowMs: 0,
    busyShare: 0,
    isLinkSaturated: false,
    away: '',
    load: { within: 0, across: 0 },
    takesWrites: true,
  };
  const announcements: Message[] = [];
  const sessions = [
    { version: 2, send: (message: Message) => announcements.push(message) },
    { version: 1, send: () => expect.unreachable() },
  ];
  const singleCoordinator = new SingleCoordinatorMode({
    topology: { self, view: { epoch: 1, cluster: 'c', partitions: 16, replicationFactor: 3, members } },
    commits: world,
    windowMs,
    clients: { sessions },
    isStaying: (id) => id !== world.away,
    nowMs: () => world.nowMs,
    busyShare: () => world.busyShare,
    loadReport: world,
    crowdMin: 8,
    affinity: { reset() {} },
  });
  /** Applies this many concurrent commits across the cluster, from clients that follow the node's routing advice. */
  const under = (within: number, across: number, forMs = 2_000): string => {
    for (const untilMs = world.nowMs + forMs; world.nowMs < untilMs; world.nowMs += 50) {
      const { status } = singleCoordinator;
      world.load = {
        within: status === 'everything' ? within : within / nodes,
        across: status === 'nothing' ? across / nodes : across,
      };
      singleCoordinator.tick();
    }
    return singleCoordinator.status;
  };
  return { world, told: announcements, under };
}

describe('single-coordinator mode', () => {
  it('is used under a medium load, but not under a low or a high one', () => {
    const { under } = stage();
    expect([
      under(2, 0),
      under(64, 0),
      under(600, 0),
      under(85, 510),
      under(300, 1_800),
      under(9, 55),
      under(0, 1, 32_000),
    ]).toEqual(['nothing', 'everything', 'acrossGroups', 'everything', 'nothing', 'everything', 'nothing']);
  });

  it('is announced once while the load fluctuates around a threshold', () => {
    const { under, told: announcements } = stage();
    for (const callers of [9, 7, 9, 230, 210, 230]) under(callers, 0);
    expect(announcements).toEqual([
      [Tag.gather, Gathered.everything],
      [Tag.gather, Gathered.acrossGroups],
    ]);
  });

  it('ends when the processor is saturated, and resumes only with ample headroom', () => {
    const { under, world } = stage();
    const at = (busyShare: number, forMs?: number): string => {
      world.busyShare = busyShare;
      return under(9, 55, forMs);
    };
    expect([at(0.3), at(0.8), at(0.9), at(0.3), at(0.6, 20_000), at(0.3)]).toEqual([
      'everything',
      'everything',
      'nothing',
      'nothing',
      'nothing',
      'everything',
    ]);
  });

  it('continues through one second of processor saturation', () => {
    const { under, world } = stage();
    under(9, 55);
    const statuses = [1, 0.7, 1, 0.7].map((busyShare) => {
      world.busyShare = busyShare;
      return under(9, 55, 1_000);
    });
    expect(new Set(statuses)).toEqual(new Set(['everything']));
  });

  it('neither starts nor continues on a saturated link, and rests afterwards', () => {
    const { under, world } = stage();
    const at = (isLinkSaturated: boolean, forMs: number): boolean => {
      world.isLinkSaturated = isLinkSaturated;
      return under(32, 0, forMs) === 'everything';
    };
    expect([at(true, 2_000), at(false, 9_000), at(false, 2_000), at(true, 500)]).toEqual([false, false, true, false]);
  });

  it('runs on the first node, while it reaches all others and its disk accepts writes', () => {
    const { under, world } = stage();
    world.away = 'n5';
    expect(under(64, 0)).toBe('nothing');
    world.away = '';
    expect(under(64, 0)).toBe('everything');
    world.takesWrites = false;
    expect(under(64, 0, 50)).toBe('nothing');
  });

  it.each([{ self: 'n2' }, { nodes: 3 }, { nodes: 17 }, { windowMs: 0 }])('is not used with %j', (options) => {
    expect(stage(options).under(30, 0)).toBe('nothing');
  });
});
