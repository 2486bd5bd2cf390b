/** The state of an upgrade as derived from the status of nodes of several releases, and finishing it. */
import { describe, expect, it } from 'vitest';
import { describeUpgrade } from '../../../client/diagnosis/upgrade-text.ts';
import { describe as describeCommand } from '../../../client/cli/cluster/upgrade.ts';
import { upgradeIn, type NodeLevel, type NodeStatus } from '../../../client/index.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { FakeCluster, scriptAll } from './fake-cluster.ts';

const dayMs = 86_400_000;
const plain = { paint: (_style: string, text: string) => text };

function node(id: string, level: Partial<NodeLevel> = {}): NodeStatus {
  const told = { cluster: 1, program: 2, heldBackBy: [], risesInMs: null, ...level };
  return { id, url: `ws://${id}:1`, reachable: true, version: '0.2.0', level: told };
}
const old = (id: string): NodeStatus => ({ id, url: `ws://${id}:1`, reachable: true });
const down = (id: string): NodeStatus => ({ id, url: `ws://${id}:1`, reachable: false, reason: 'connection refused' });

const textOf = (nodes: readonly NodeStatus[]): string => describeCommand(upgradeIn(nodes), false, plain).join('\n');

describe('an upgrade', () => {
  it('is held back by first-release nodes, which report no upgrade status', () => {
    const nodes = [node('n1', { heldBackBy: ['n3'] }), node('n2', { heldBackBy: ['n3'] }), old('n3')];
    expect(upgradeIn(nodes)).toEqual({
      nodes: [
        ...['n1', 'n2'].map((id) => ({ id, version: '0.2.0', level: 2 })),
        { id: 'n3', version: '0.1.0', level: 1 },
      ],
      level: 1,
      levelMax: 2,
      heldBackBy: ['n3'],
      olderClientsAt: [],
      risesInMs: null,
    });
    expect(textOf(nodes)).toContain('held back by n3, which runs 0.1.0.\nInstall the newest of these versions on n3');
  });

  it('completes as soon as one node that can finish it has seen all others, and shows the earliest such time', () => {
    const nodes = [
      node('n1', { heldBackBy: ['n3'] }),
      node('n2', { risesInMs: 2 * dayMs }),
      node('n3', { risesInMs: dayMs }),
    ];
    expect(upgradeIn(nodes)).toMatchObject({ level: 1, heldBackBy: [], risesInMs: dayMs });
    expect(textOf(nodes)).toContain('in 24 h, and until then you can roll back.\ndtp upgrade --finish');
  });

  it('is held back by a node that no other has seen, but not by a known node that is down', () => {
    const unknown = [node('n1', { heldBackBy: ['n3'] }), node('n2', { heldBackBy: ['n3'] }), down('n3')];
    expect(textOf(unknown)).toContain('held back by n3, which does not answer.\nStart n3; dtp status');
    expect(upgradeIn([node('n1', { risesInMs: 5 }), node('n2', { risesInMs: 5 }), down('n3')]).heldBackBy).toEqual([]);
  });

  it('is not in progress if the highest level is in use, whichever nodes connected since, or if no node answers', () => {
    const nodes = [node('n1', { cluster: 2, heldBackBy: ['n3'] }), node('n2'), down('n3')];
    expect(upgradeIn(nodes)).toMatchObject({ level: 2, levelMax: 2, heldBackBy: [], risesInMs: null });
    expect(upgradeIn([old('n1'), old('n2')])).toMatchObject({ level: 1, levelMax: 1, heldBackBy: [] });
    expect(upgradeIn([down('n1')])).toMatchObject({ level: null, levelMax: null });
    for (const each of [nodes, [old('n1')], [down('n1')]]) expect(describeUpgrade(upgradeIn(each))).toEqual([]);
    expect(textOf([down('n1')])).toMatch(/^n1 +does not answer$/m);
  });
});

describe('db.finishUpgrade', () => {
  /** Nodes whose level rises when one of them gets the request. */
  function clusterWith(heldBackBy: readonly string[]) {
    const cluster = new FakeCluster();
    let level = 1;
    scriptAll(cluster, (message, session) => {
      if (message[0] === Tag.raiseLevel) level = 2;
      if (message[0] !== Tag.raiseLevel && message[0] !== Tag.status) return false;
      const risesInMs = level === 2 || heldBackBy.length > 0 ? null : dayMs;
      session.send([
        Tag.statusIs,
        message[1],
        { version: '0.2.0', level: { cluster: level, program: 2, heldBackBy, risesInMs } },
      ]);
      return true;
    });
    return cluster;
  }

  it('asks one node, once', async () => {
    const cluster = clusterWith([]);
    const db = await cluster.connect();
    await cluster.world.until(() => cluster.nodes.every(({ sessions }) => sessions.size > 0));
    expect(await cluster.world.settle(db.finishUpgrade())).toMatchObject({ level: 2, levelMax: 2, risesInMs: null });
    expect(await cluster.world.settle(db.finishUpgrade())).toMatchObject({ level: 2 });
    expect(cluster.received(Tag.raiseLevel).length).toBe(1);
  });

  it('sends no request while a node holds the upgrade back', async () => {
    const cluster = clusterWith(['n3']);
    const db = await cluster.connect();
    expect(await cluster.world.settle(db.finishUpgrade())).toMatchObject({ level: 1, heldBackBy: ['n3'] });
    expect(cluster.received(Tag.raiseLevel)).toEqual([]);
  });
});
