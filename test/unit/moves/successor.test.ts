import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { RebalanceCoordinator } from '../../../node/moves/rebalance-coordinator.ts';
import { OwnCommits } from '../../../node/reserved/own-commits.ts';
import { Bench } from '../commit/coordinator/commits-bench.ts';
import { ScriptedOutbox } from '../commit/scripted-outbox.ts';
import { withMove } from '../commit/topologies.ts';

it('only one successor of a view commits', () => {
  const bench = new Bench();
  const { topology } = bench.replica;
  const coordinator = new RebalanceCoordinator({
    topology,
    views: { current: { version: 0 } },
    ownCommits: new OwnCommits({ topology, commits: bench.commits }),
    outbox: new ScriptedOutbox(),
  });
  const answers: Tag[] = [];
  for (const removed of ['n2', 'n3']) {
    coordinator.write(withMove(topology.view, 0, null, removed), ([tag]) => answers.push(tag));
    bench.run();
    for (const prepare of bench.prepares()) bench.vote(prepare);
    bench.answerReads();
  }
  expect(answers).toEqual([Tag.committed, Tag.aborted]);
});
