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
  /** The recent part of the time in which it stalled or could not vote. Releases up to 0.5.0 do not report it. */
  readonly uselessPercent: number | null;
}

export const noStrain: Strain = { busyPercent: 0, uselessPercent: null };

/** Release 0.5.0 takes the second field for a report of congested links. */
export const encodeStrain = (strain: Strain): unknown[] => [strain.busyPercent, false, strain.uselessPercent];

export function decodeStrain(fields: unknown): Strain {
  if (!Array.isArray(fields) || !Number.isFinite(fields[0])) return noStrain;
  return {
    busyPercent: fields[0] as number,
    uselessPercent: Number.isFinite(fields[2]) ? (fields[2] as number) : null,
  };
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
