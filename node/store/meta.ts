/**
 * The store's own few facts, kept in its table: whose it is, how often it was opened, and where its journal begins.
 */
import type { Environment } from '../../client/wire/environment.ts';
import type { Replicas } from '../../client/wire/placement/view.ts';
import type { Disk, Put, Table } from '../runtime/runtime.ts';
import { openTable } from './encryption/encrypted-table.ts';
import { formatFields, readFormat, type Format } from './identity/directory-format.ts';
import type { Position } from './journal/block.ts';
import { InventoriedTable } from './inventory.ts';
import { bookkeepingPut, bookkeepingValue, metaKey } from './rows.ts';
import { replaceNode, StoreError } from './store-error.ts';

export interface StoreLabel {
  readonly cluster: string;
  readonly node: string;
  readonly partitions: number;
  /** What else places keys on nodes, in words: with another one this node would look for its data in the wrong places. */
  readonly placement: string;
}

/** `first`: the oldest segment that counts. The position: the journal was durable up to there when this was written. */
export interface JournalFacts extends Position {
  readonly first: number;
}

/** Others know better what this node did: its disk was lost, or is an older one. */
export interface Lost {
  /** The newest incarnation that they know of; 0 if they were not asked. */
  readonly above: number;
  readonly why: string;
  /** Nobody else has what it has forgotten, and an operator has accepted that it is lost: it goes on from what it has. */
  readonly isFinal?: boolean;
}

/** Since when, by the wall clock, a sole member has run programs of this level and had no older client. */
export interface QuietTime {
  readonly level: number;
  readonly sinceMs: number;
}

export interface Facts {
  readonly format: Format;
  readonly storeId: string;
  readonly incarnation: number;
  readonly quiet: QuietTime | null;
  /** The node did things that this disk does not have: it must not go on as if it remembered all its votes. */
  readonly lost: Lost | null;
  /** The incarnation in which it began after data was lost; 0 if it has all of it. */
  readonly rebornAt: number;
  /** The store was new, and the bootstrap of the cluster has not ended. */
  readonly isBootstrapping: boolean;
  /** An operator has put the cluster's data back to an earlier state, and the cluster does not know yet. */
  readonly isRewritten: boolean;
  /** `open`: it was new, and has not come to one yet. */
  readonly placement: Replicas | 'ring' | 'open';
  readonly journal: JournalFacts;
}

/** Null for a new store. Throws StoreError if it is not the one that was expected, or this program can't go on with it. */
export function readFacts(
  table: Pick<Table, 'get'>, expected: StoreLabel, program: Pick<Environment, 'release'> = {}, isViewTold = false,
): Facts | null {
  const found = read(table, 'identity');
  if (found === null) return null;
  const format = readFormat(found, program);
  refuse('other-cluster', 'cluster', found.cluster, expected.cluster);
  refuse('other-node', 'node', found.node, expected.node);
  refuse('other-partitions', 'partition count', found.partitions, expected.partitions);
  // Once the members have changed, the view says where keys lie.
  if (!isViewTold && !format.uses.includes('members')) refuse('other-placement', 'placement', found.placement, expected.placement);
  const journal = read(table, 'journal');
  const lost = read(table, 'lost');
  const reborn = read(table, 'reborn');
  const incarnation = read(table, 'incarnation');
  if (journal === null || incarnation === null) throw unreadable(journal === null ? 'journal' : 'incarnation');
  return {
    format,
    storeId: string(found, 'storeId'),
    incarnation: integer(incarnation, 'incarnation'),
    quiet: quietTimeIn(incarnation),
    lost: lost === null ? null : lostOf(lost),
    rebornAt: reborn === null ? 0 : integer(reborn, 'at'),
    isBootstrapping: read(table, 'unfounded') !== null,
    isRewritten: read(table, 'rewritten') !== null,
    placement: placementIn(table, format, integer(incarnation, 'incarnation')),
    journal: { first: integer(journal, 'first'), sequence: integer(journal, 'sequence'), offset: integer(journal, 'offset') },
  };
}

/** The node whose store this is; null for a new one. Throws StoreError. */
export function nodeIn(table: Pick<Table, 'get'>): string | null {
  const label = read(table, 'identity');
  return label && string(label, 'node');
}

/** False for a new store too. */
export function isPlacedAs(table: Table, { placement }: StoreLabel): boolean {
  return read(table, 'identity')?.['placement'] === placement;
}

function placementIn(table: Pick<Table, 'get'>, { uses }: Format, incarnation: number): Facts['placement'] {
  const view = read(table, 'view');
  if (!uses.includes('views')) return view?.['openIn'] === incarnation ? 'open' : 'ring';
  if (view?.['replicas'] === undefined) throw unreadable('view');
  return view['replicas'] as Replicas;
}

/** It holds for one incarnation: a program of the first release, which follows the ring and ignores the row, begins another. */
export function openPlacementPut(incarnation: number): Put {
  return put('view', { openIn: incarnation });
}

export function replicasPut(replicas: Replicas): Put {
  return put('view', { replicas });
}

/** 32 hex digits. */
export function newStoreId(randomUint32: () => number): string {
  return Array.from({ length: 4 }, () => randomUint32().toString(16).padStart(8, '0')).join('');
}

export function labelPut(label: StoreLabel, storeId: string, format: Format): Put {
  return put('identity', { ...formatFields(format), ...label, storeId });
}

/** Every release replaces this row when it opens the store, so a rollback ends the quiet time. */
export function incarnationPut(incarnation: number, quiet: QuietTime | null = null): Put {
  return put('incarnation', { incarnation, ...quiet });
}

function quietTimeIn(row: Record<string, unknown>): QuietTime | null {
  return 'sinceMs' in row ? { level: integer(row, 'level'), sinceMs: integer(row, 'sinceMs') } : null;
}

export function rebornPut(at: number): Put {
  return put('reborn', { at });
}

export function unfoundedPut(): Put {
  return put('unfounded', {});
}

export function rewrittenPut(): Put {
  return put('rewritten', {});
}

export function removalOf(name: 'lost' | 'unfounded' | 'rewritten' | 'view'): Put {
  return [metaKey(name), null];
}

export function lostPut({ above, why, isFinal = false }: Lost): Put {
  return put('lost', { above, why, ...(isFinal && { isFinal }) });
}

/**
 * Marks the store on this disk, which nobody may have open, as one that lost data: whoever opens it next begins anew. Durable when `done`
 * comes without an error.
 */
export function markLost(disk: Disk, lost: Lost, done: (error?: Error) => void): void {
  const table = new InventoriedTable(openTable(disk));
  table.write([lostPut(lost)], (error) => table.close(() => done(error)));
}

export function journalPut({ first, sequence, offset }: JournalFacts): Put {
  return put('journal', { first, sequence, offset });
}

function lostOf(facts: Record<string, unknown>): Lost {
  return { above: integer(facts, 'above'), why: string(facts, 'why'), ...(facts['isFinal'] === true && { isFinal: true }) };
}

type Difference = 'other-cluster' | 'other-node' | 'other-partitions' | 'other-placement';

function refuse(code: Difference, what: string, found: unknown, expected: unknown): void {
  if (found === expected) return;
  const toChange = code === 'other-placement' ? ' To change replicas, weights, zones, regions or machines, start with the former values and run dtp change.' : '';
  const message = `the data directory has ${what} ${JSON.stringify(found)}, and ${JSON.stringify(expected)} was expected. `
    + 'Nothing was touched: correct the configuration, or point to another directory.' + toChange;
  throw new StoreError(code, message, { found, expected });
}

function put(name: string, facts: object): Put {
  return bookkeepingPut(metaKey(name), Buffer.from(JSON.stringify(facts)));
}

function read(table: Pick<Table, 'get'>, name: string): Record<string, unknown> | null {
  const key = metaKey(name);
  const row = table.get(key);
  if (row === undefined) return null;
  const value = bookkeepingValue(key, row);
  try {
    const facts: unknown = JSON.parse(value.toString());
    if (typeof facts === 'object' && facts !== null) return facts as Record<string, unknown>;
  } catch {
    // Reported below, like JSON of another shape.
  }
  throw unreadable(name);
}

function integer(facts: Record<string, unknown>, name: string): number {
  const value = facts[name];
  if (!Number.isSafeInteger(value)) throw unreadable(name);
  return value as number;
}

function string(facts: Record<string, unknown>, name: string): string {
  const value = facts[name];
  if (typeof value !== 'string') throw unreadable(name);
  return value;
}

function unreadable(name: string): StoreError {
  return new StoreError('corrupt-table', `the record '${name}' of the data table can't be read. ${replaceNode}`, { name });
}
