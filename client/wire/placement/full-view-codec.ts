/**
 * The encoding of full views in their system key, on disk and in messages: a MessagePack map, with the moves as a flat
 * array of numbers.
 */
import { Packr } from 'msgpackr';
import { each } from '../messages/flat.ts';
import type { FullView } from './full-view.ts';
import { limits } from '../limits.ts';
import { BadEncoding, readPlain } from '../messages/plain-reader.ts';
import type { Version } from '../messages/transaction.ts';
import { validateView } from './view-check.ts';

/**
 * A view and the version of its key, which the transaction that writes the next view must have read. Version 0 means
 * that the view comes from a configuration.
 */
export interface VersionedView {
  /** The members and the placement. */
  readonly view: FullView;
  /** The version at which the cluster stored this view. */
  readonly version: Version;
}

/** Members are given by index; -1 means none. */
type MoveFields = [epoch: number, partition: number, added: number, removed: number, isSettled: number];
type Encoded = Omit<FullView, 'moves'> & { readonly moves: readonly number[] };

const packr = new Packr({ useRecords: false, variableMapSize: true });

export function encodeView(view: FullView): Uint8Array {
  const positions = new Map<string | null, number>(view.members.map(({ id }, position) => [id, position]));
  const moves: number[] = [];
  for (const { epoch, partition, added, removed, isSettled } of view.moves) {
    moves.push(epoch, partition, positions.get(added) ?? -1, positions.get(removed) ?? -1, Number(isSettled));
  }
  return new Uint8Array(packr.pack({ ...view, moves } satisfies Encoded));
}

/** Returns the view, or an error message. Only nodes write views, so this checks only what could mislead a reader. */
export function decodeView(bytes: Uint8Array): FullView | string {
  try {
    const encoded = readPlain(bytes, limits.valueBytesMax) as Encoded;
    const routing = validateView(encoded);
    if (typeof routing === 'string') return routing;
    if (routing.replicas === undefined || !(encoded.needed <= routing.epoch)) return 'a view without its history';
    const idAt = (position: number): string | null => (position < 0 ? null : (encoded.members[position]?.id ?? null));
    const moves = [...each<MoveFields>(encoded.moves, 5)].map(([epoch, partition, added, removed, isSettled]) => ({
      epoch,
      partition,
      added: idAt(added),
      removed: idAt(removed),
      isSettled: isSettled === 1,
    }));
    return { ...encoded, moves };
  } catch (error) {
    if (error instanceof BadEncoding) return `a view with ${error.message}`;
    return 'a view that can’t be decoded';
  }
}
