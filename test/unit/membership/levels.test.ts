import { beforeEach, describe, expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { fullViewOf } from '../../../client/wire/placement/full-view.ts';
import { Levels } from '../../../node/membership/levels.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { viewOf } from '../commit/topologies.ts';

const settleMs = 1_000;

/** One node of three, whose disk writes complete only when the test flushes them. */
class Stage {
  nowMs = 0;
  level = 1;
  readonly told: number[] = [];
  readonly held = new Set<string>();
  judged = 0;
  readonly writes: (() => void)[] = [];
  readonly levels: Levels;

  constructor({ known = 2, nodes = 3 } = {}) {
    const format = {
      owner: this,
      get level() {
        return this.owner.level;
      },
      raise: (level: number, done: () => void) =>
        void this.writes.push(() => {
          this.level = Math.max(this.level, level);
          done();
        }),
    };
    this.levels = new Levels({
      topology: new Topology(viewOf(nodes), 'n1'),
      known,
      format,
      settleMs,
      clients: { raised: () => {} },
      nowMs: () => this.nowMs,
      log: { info: () => {} },
    });
    this.levels.reportTo({
      raised: (level) => void this.told.push(level),
      hold: (node) => {
        this.held.add(node);
        return () => void this.held.delete(node);
      },
      judgeAgain: () => void this.judged++,
    });
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.levels.tick();
    this.flush();
  }

  flush(): void {
    for (const write of this.writes.splice(0)) write();
  }
}

let stage: Stage;
beforeEach(() => void (stage = new Stage()));

describe('the feature level of a cluster', () => {
  it('rises when all members have supported a higher one for long enough, and is announced once it is durable', () => {
    stage.levels.met('n2', 2);
    stage.pass(settleMs);
    expect([stage.level, stage.levels.status]).toEqual([
      1,
      { cluster: 1, program: 2, heldBackBy: ['n3'], risesInMs: null },
    ]);
    stage.levels.met('n3', 2);
    expect(stage.levels.status).toEqual({ cluster: 1, program: 2, heldBackBy: [], risesInMs: settleMs });
    stage.pass(settleMs - 1);
    expect(stage.level).toBe(1);
    stage.nowMs += 1;
    stage.levels.tick();
    expect([stage.levels.current, stage.told]).toEqual([1, []]);
    stage.flush();
    expect([stage.levels.current, stage.told]).toEqual([2, [2]]);
    expect(stage.levels.status).toEqual({ cluster: 2, program: 2, heldBackBy: [], risesInMs: null });
  });

  it('restarts its waiting period when a member is downgraded', () => {
    for (const node of ['n2', 'n3']) stage.levels.met(node, 2);
    stage.pass(settleMs - 1);
    stage.levels.met('n3', 1);
    stage.pass(settleMs);
    expect([stage.level, stage.levels.status.heldBackBy]).toEqual([1, ['n3']]);
    stage.levels.met('n3', 2);
    stage.pass(settleMs - 1);
    expect(stage.level).toBe(1);
    stage.pass(1);
    expect(stage.level).toBe(2);
  });

  it('rises no higher than the lowest level that any member supports', () => {
    stage = new Stage({ known: 4 });
    stage.levels.met('n2', 3);
    stage.levels.met('n3', 5);
    stage.pass(settleMs);
    expect([stage.level, stage.levels.status.heldBackBy]).toEqual([3, ['n2']]);
  });

  it('is adopted from a peer before any further message of that peer is processed', () => {
    stage.levels.onRaised('n2', [Tag.raised, 2]);
    expect([stage.level, [...stage.held]]).toEqual([1, ['n2']]);
    stage.flush();
    expect([stage.level, [...stage.held], stage.told]).toEqual([2, [], [2]]);
    stage.levels.onRaised('n3', [Tag.raised, 2]);
    expect([stage.writes.length, stage.held.size]).toEqual([0, 0]);
  });

  it('disconnects a node whose disk cannot store it, until the write succeeds', () => {
    stage.levels.onRaised('n2', [Tag.raised, 2]);
    stage.nowMs += 1_999;
    stage.levels.tick();
    expect([stage.judged, stage.levels.objectionTo('n2', 2)]).toEqual([0, null]);
    stage.nowMs++;
    stage.levels.tick();
    expect([stage.judged, stage.levels.objectionTo('n2', 2)?.[1]]).toEqual([1, 'not-ready']);
    stage.flush();
    expect([stage.level, stage.levels.objectionTo('n2', 2), stage.told]).toEqual([2, null, [2]]);
  });

  it('stops the node if this release does not support it', () => {
    expect(() => stage.levels.onRaised('n2', [Tag.raised, 3])).toThrow(
      'node n2 has raised the cluster to level 3, and this program supports level 2',
    );
  });

  it('rises at once in a new cluster or on an operator’s request, unless a member holds it back', () => {
    stage.levels.bootstrapped();
    let done = 0;
    stage.levels.finish(() => done++);
    expect([stage.writes.length, done]).toEqual([0, 1]);
    for (const node of ['n2', 'n3']) stage.levels.met(node, 2);
    stage.levels.finish(() => done++);
    expect(done).toBe(1);
    stage.flush();
    expect([stage.level, done]).toEqual([2, 2]);

    const alone = new Stage({ nodes: 1 });
    alone.levels.bootstrapped();
    alone.flush();
    expect(alone.level).toBe(2);
  });

  it('is written once, however long the disk takes, and concurrent requests wait for that write', () => {
    for (const node of ['n2', 'n3']) stage.levels.met(node, 2);
    stage.nowMs += settleMs;
    stage.levels.tick();
    stage.levels.tick();
    let done = 0;
    stage.levels.finish(() => done++);
    stage.levels.onRaised('n3', [Tag.raised, 2]);
    expect([stage.writes.length, done, [...stage.held]]).toEqual([1, 0, ['n3']]);
    stage.flush();
    expect([stage.told, done, stage.held.size]).toEqual([[2], 1, 0]);
  });

  it('keeps out releases that do not support it', () => {
    expect(stage.levels.objectionTo('n2', 1)).toBe(null);
    stage.level = 2;
    expect(stage.levels.objectionTo('n2', 2)).toBe(null);
    expect(stage.levels.objectionTo('n2', 1)?.[2]).toMatch(
      /^the cluster is at feature level 2, and the program of node n2 supports level 1\./,
    );
  });
});

it('a released member does not hold the level back, and is told to upgrade', () => {
  const view = fullViewOf(viewOf(4));
  const withLast = (out: string) => ({ ...view, members: view.members.with(3, { ...view.members[3], out }) });
  const topology = new Topology(withLast('evacuating'), 'n1');
  const format = { level: 4, raise: (level: number) => (format.level = level) };
  const levels = new Levels({ topology, known: 5, format, settleMs: 0, nowMs: () => 0 });
  for (const id of ['n2', 'n3']) levels.met(id, 5);
  levels.tick();
  expect(levels.status).toMatchObject({ cluster: 4, heldBackBy: ['n4'] });
  topology.adopt(withLast('released'));
  levels.viewChanged();
  levels.tick();
  expect(levels.status).toMatchObject({ cluster: 5, heldBackBy: [] });
  expect(levels.objectionTo('n4', 4)?.[2]).toContain('Install the version');
});

it('a node that joins a cluster does not raise its level when its own bootstrap ends', () => {
  const format = { level: 4, raise: (level: number) => (format.level = level) };
  const topology = new Topology(fullViewOf(viewOf(2)), 'n1');
  const levels = new Levels({ topology, known: 5, format, settleMs, nowMs: () => 0 });
  levels.met('n2', 5);
  levels.bootstrapped();
  expect(levels.status).toMatchObject({ cluster: 4, risesInMs: settleMs });
});
