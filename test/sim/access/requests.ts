/** The key requests that probes send. Request numbers are filled in when they are sent. */
import { encodeKey, type Key } from '../../../client/keys/keys.ts';
import { encodeBody } from '../../../client/wire/messages/codec.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import { NEWEST } from '../../../client/wire/messages/range-messages.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import type { Probe } from './probe.ts';

const deadlineMs = 2_000;
const dtp = 0;

export type Request = (probe: Probe) => Message;
export type Span = readonly [from: string, to: string];

/** The range from the first key under `first` to the last key under `last`. */
export const span = (first: Key, last = first): Span => [encodeKey(first), `${encodeKey(last)}\xff`];

export const reading =
  (tag: typeof Tag.get | typeof Tag.read, ...keys: Key[]): Request =>
  ({ view }) => [tag, 0, deadlineMs, view.epoch, keys.map(encodeKey)];

export const readingAt =
  (at: number, ...keys: Key[]): Request =>
  ({ view }) => [Tag.getAt, 0, deadlineMs, view.epoch, keys.map(encodeKey), at, null];

export const listing =
  (range: Span, { limit = 10, flags = 0, first = 0 } = {}): Request =>
  ({ view }) => [Tag.range, 0, deadlineMs, view.epoch, ...range, first, view.partitions, NEWEST, limit, flags, null];

export const watching =
  (range: Span, since = 0): Request =>
  ({ view }) => [Tag.watch, 0, deadlineMs, view.epoch, ...range, 0, view.partitions, since, null, 0, null];

interface Touched {
  /** Keys that were read as absent. */
  readonly reads?: readonly Key[];
  readonly writes?: readonly Key[];
  readonly value?: Uint8Array | null;
  readonly adds?: readonly Key[];
  readonly ranges?: readonly Span[];
  readonly at?: number;
}

export const committing =
  (touched: Touched): Request =>
  (probe) => {
    const { reads = [], writes = [], value = encodeValue(1), adds = [], ranges = [], at = 1 } = touched;
    const { epoch, partitions } = probe.view;
    const written = [...new Set(writes.map(encodeKey))]
      .sort()
      .sort((a, b) => partitionOf(a, partitions) - partitionOf(b, partitions));
    const body = encodeBody([
      [...new Set(reads.map(encodeKey))].flatMap((key) => [key, 0]),
      written.flatMap((key) => [key, value]),
      [],
      ranges.flatMap((range) => [...range, 0, partitions, at]),
    ]);
    const operations =
      adds.length === 0 ? null : adds.flatMap((key) => [0, encodeKey(key), encodeValue(1), null, null]);
    return [Tag.commit, 0, deadlineMs, probe.number++, epoch, dtp, 0, true, body, operations];
  };

/**
 * Queries the outcome of a transaction at the probe's node. `offset` is relative to the probe's next transaction
 * number.
 */
export const resolving =
  (offset: number, ticket: (probe: Probe) => unknown): Request =>
  (probe) => {
    const { nodeId, incarnation } = probe.session.peer;
    const names = ticket(probe) === undefined ? [] : [{ ticket: ticket(probe) }];
    return [
      Tag.resolve,
      0,
      deadlineMs,
      nodeId,
      incarnation,
      Math.max(0, probe.number + offset),
      probe.view.epoch,
      [0],
      ...names,
    ] as Message;
  };
