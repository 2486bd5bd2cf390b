/** The first line of `dtp status`: how bad the worst problem is, and what it means for callers. */
import { diagnose, type ClusterState } from '../../diagnosis/diagnose.ts';
import { plural } from '../../diagnosis/problem.ts';
import { wrap, type Look } from './terminal.ts';

export function describeVerdict(state: ClusterState, { paint, columns }: Look): string {
  const problems = diagnose(state);
  const worst = problems.find(({ level }) => level === 'critical') ?? problems.find(({ level }) => level === 'warning');
  if (worst === undefined) {
    const up = state.nodes.filter(({ reachable }) => reachable).length;
    const nodes = state.nodes.length === 1 ? 'the node is up' : `${up} of ${state.nodes.length} nodes are up`;
    return paint('green', wrap(`OK: ${nodes}, and nothing needs attention.`, columns));
  }
  const others = problems.length > 1 ? `See below for ${plural(problems.length - 1, 'more problem')}.` : '';
  const text = [`${worst.level.toUpperCase()}: ${worst.title}.`, worst.meaning, others].filter(Boolean).join(' ');
  return paint(worst.level === 'critical' ? 'red' : 'yellow', wrap(text, columns));
}
