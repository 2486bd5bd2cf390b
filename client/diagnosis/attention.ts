/** The results of a diagnosis. This file imports nothing, because the dashboard's page compiles it too. */

export type Level = 'critical' | 'warning' | 'ok';

/** Something that an operator should know about. */
export interface AttentionItem {
  readonly level: Level;
  readonly title: string;
  /** The effect on callers. */
  readonly meaning: string;
  readonly details?: readonly string[];
  readonly commands?: readonly { readonly purpose: string; readonly command: string }[];
  /** A section of the manual, as its file name and anchor. */
  readonly manual?: string;
}

/** Counts of partitions by how many of their replicas can vote. */
export interface Availability {
  readonly total: number;
  readonly replicas: number;
  /** Fewer than all replicas, but a majority. */
  readonly degraded: number;
  /** Of these, the ones that one more failure would make unavailable. */
  readonly atRisk: number;
  readonly unavailable: number;
}
