/** The table of nodes, and the changes of their states that the charts mark. */
import { duration } from '../text/duration.ts';
import { stateOf } from '../cli/output/status-text.ts';
import type { NodeRow, Overview } from './model.ts';
import { isRunning, type NodeReport } from '../diagnosis/node-report.ts';
import type { ReplicaGroups } from '../diagnosis/replicas.ts';
import { plural } from '../diagnosis/problem.ts';
import { groupedByMachine } from '../wire/placement/domains.ts';

const levels = { red: 'critical', yellow: 'warning', green: 'ok' } as const;
const eventWindowMs = 300_000;
const eventsMax = 12;

function dataOf({ reachable, doubtful, lag }: NodeReport): string {
  if (!reachable) return 'unknown';
  if (doubtful) return `${plural(doubtful.partitions, 'partition')} out of sync`;
  const { partitionsBehind = 0, lastAgreementMs = null } = lag ?? {};
  if (partitionsBehind > 0) return `behind in ${plural(partitionsBehind, 'partition')}`;
  return lastAgreementMs === null ? 'not compared yet' : `matched the others ${duration(lastAgreementMs)} ago`;
}

export class NodeTable {
  #known = new Map<string, { readonly row: NodeRow; readonly incarnation: number | undefined }>();
  #events: Overview['events'][number][] = [];

  update(nodes: readonly NodeReport[], groups: ReplicaGroups, nowMs: number): Pick<Overview, 'nodes' | 'events'> {
    const previous = this.#known;
    this.#known = new Map();
    for (const node of groupedByMachine(nodes, groups.view.members)) {
      const before = previous.get(node.id);
      const row = rowOf(node, nodes, groups, before?.row);
      const { id, uptimeMs, incarnation = before?.incarnation } = node;
      if (incarnation !== before?.incarnation)
        this.#events.push({ atMs: nowMs - (uptimeMs ?? 0), what: `${id} started` });
      else if (before !== undefined && before.row.state !== row.state)
        this.#events.push({ atMs: nowMs, what: `${id}: ${row.state}` });
      this.#known.set(id, { row, incarnation });
    }
    for (const id of previous.keys()) if (!this.#known.has(id)) this.#events.push({ atMs: nowMs, what: `${id} left` });
    this.#events = this.#events
      .filter(({ atMs }) => atMs > nowMs - eventWindowMs)
      .sort((a, b) => a.atMs - b.atMs)
      .slice(-eventsMax);
    return { nodes: [...this.#known.values()].map(({ row }) => row), events: this.#events };
  }
}

function rowOf(node: NodeReport, all: readonly NodeReport[], groups: ReplicaGroups, before?: NodeRow): NodeRow {
  const { id, url, reachable, activity } = node;
  const [color, state] = !reachable && isRunning(node, all) ? (['yellow', 'no answer'] as const) : stateOf(node, all);
  // A poll may fall between two samples.
  const sample = activity?.samples.at(-1);
  const member = groups.view.members.find((each) => each.id === id);
  const last = reachable ? before : undefined;
  return {
    id,
    url,
    zone: member?.zone ?? null,
    machine: member?.machine ?? null,
    region: member?.region ?? null,
    version: node.version ?? null,
    state,
    level: levels[color],
    uptimeMs: node.uptimeMs ?? null,
    data: ['evacuated', 'returning'].includes(state)
      ? 'held by the others'
      : reachable && groups.view.replicationFactor === 1 && !node.doubtful
        ? 'only replica'
        : dataOf(node),
    primary: groups.primaryOf(id),
    cpuPercent: sample === undefined ? (last?.cpuPercent ?? null) : (100 * sample.cpuMs) / sample.durationMs,
    memoryBytes: sample?.memoryBytes ?? last?.memoryBytes ?? null,
    dataBytes: node.dataBytes ?? null,
    freeBytes: activity?.freeBytes ?? null,
  };
}
