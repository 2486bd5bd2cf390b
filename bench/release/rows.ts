/** The rows of the comparison with a release. */
import type { WorkloadName } from '../workloads/registry.ts';

export interface Row {
  readonly workload: WorkloadName;
  readonly callers: number;
  readonly nodes: number;
  /** Added to each direction of every connection. */
  readonly delayMs: number;
}

const row = (workload: WorkloadName, callers: number, nodes = 3, delayMs = 0): Row => ({
  workload,
  callers,
  nodes,
  delayMs,
});

/** In the order of measurement. Rows that leave a large history or an open watch behind come last on their clusters. */
export const rows = {
  put: row('put', 64),
  'put-1': row('put', 1),
  transfer: row('transfer', 64),
  'transfer-1': row('transfer', 1),
  call: row('call', 64),
  get: row('get', 64),
  list: row('ycsb-e', 64),
  watch: row('watch', 64),
  'put-10k': row('put-10k', 64),
  'seven-nodes': row('transfer', 149, 7),
  delay: row('transfer', 1, 3, 2),
} as const;

export type RowName = keyof typeof rows;
export const rowNames = Object.keys(rows) as RowName[];
