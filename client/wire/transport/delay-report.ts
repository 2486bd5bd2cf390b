/** What a node reports about its disk and its links to other nodes, in the trailing map of `pong`. */
import type { Delay } from './delay-estimate.ts';

/** By node id: the round trip to that node, and under the reporter's own id its flush. */
export type DelayReport = ReadonlyMap<string, Delay>;

export const noDelays: DelayReport = new Map();

/** In a node's status: a slow link to `peer`, or its own slow disk if that is null. */
export interface SlowPart {
  readonly peer: string | null;
  readonly ms: number;
  readonly usualMs: number;
}

/** How close a node is to its limits (node/membership/step-aside.ts). */
export interface Strain {
  readonly busyPercent: number;
  /** Messages queue on several of its links. */
  readonly isCongested: boolean;
}

export const noStrain: Strain = { busyPercent: 0, isCongested: false };

export function decodeStrain(fields: unknown): Strain {
  if (!Array.isArray(fields)) return noStrain;
  const [busyPercent, isCongested] = fields as unknown[];
  return Number.isFinite(busyPercent)
    ? { busyPercent: busyPercent as number, isCongested: isCongested === true }
    : noStrain;
}

type Row = [node: string, lowMs: number, highMs: number];

export function encodeDelays(report: DelayReport): Row[] {
  return [...report].map(([node, delay]) => [node, ...delay]);
}

/** A report is only a hint, so malformed rows are ignored. Null if there is no report. */
export function decodeDelays(rows: unknown): DelayReport | null {
  if (!Array.isArray(rows)) return null;
  return new Map(rows.filter(isRow).map(([node, lowMs, highMs]) => [node, [lowMs, highMs]]));
}

function isRow(row: unknown): row is Row {
  if (!Array.isArray(row)) return false;
  const [node, lowMs, highMs] = row as Row;
  return typeof node === 'string' && Number.isFinite(lowMs) && Number.isFinite(highMs) && lowMs >= 0 && lowMs <= highMs;
}
