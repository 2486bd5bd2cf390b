/**
 * The stored description of a table of the gateway.
 *
 *   [[table, name, 'definition'], 0]   the definition, which every write to the table reads
 *   [[table, name, 'definition'], 1]   the progress of a pass over its rows
 *   [[table, ''], name]                the list of tables, which has its own permission; true while a change is unfinished
 */
import { featureFamily } from '../../keys/feature-keys.ts';
import type { Parts } from '../../keys/space.ts';

export interface KeyAttribute {
  readonly name: string;
  readonly type: 'S' | 'N' | 'B';
}

export interface KeySchema {
  /** The attributes of the partition key, then those of the sort key. */
  readonly key: readonly KeyAttribute[];
  /** How many of them form the partition key. Only a global index can have more than one. */
  readonly partitionLength: number;
}

export interface Throughput {
  readonly ReadCapacityUnits: number;
  readonly WriteCapacityUnits: number;
}

/** It is reported, and never enforced. */
export interface Billing {
  /** Undefined for billing per request. */
  throughput?: Throughput | undefined;
  onDemand?: object | undefined;
  warm?: object | undefined;
  tableClass?: string | undefined;
}

type Status = 'CREATING' | 'ACTIVE' | 'DELETING';

export interface IndexDefinition extends KeySchema, Billing {
  readonly name: string;
  readonly isLocal: boolean;
  readonly projection: 'ALL' | 'KEYS_ONLY' | 'INCLUDE';
  readonly included: readonly string[] | undefined;
  status: Status;
  /** The index is being deleted, but lookups through `tableSpace` may still trust it. */
  isTrusted?: boolean;
}

export const isMaintained = ({ status, isTrusted }: IndexDefinition): boolean =>
  status !== 'DELETING' || isTrusted === true;

export interface TableDefinition extends KeySchema, Billing {
  readonly name: string;
  readonly id: string;
  readonly createdMs: number;
  /** Grows with each change. */
  revision: number;
  status: Status;
  indexes: IndexDefinition[];
  timeToLive: { readonly attribute: string; status: 'ENABLING' | 'ENABLED' | 'DISABLING' } | undefined;
  isProtected: boolean;
  tags: Map<string, string>;
}

export const tableList = featureFamily('table', '');
export const definitionKey = (name: string): Parts => [featureFamily('table', name, 'definition'), 0];
export const progressKey = (name: string): Parts => [featureFamily('table', name, 'definition'), 1];
