/** The request for a page of a range, and its answer. */
import type { Peer } from '../connection/peer.ts';
import type { Fields } from '../wire/messages/fields.ts';
import type { GetAt, PackedRows, Ranged, RangeMessage, Watch } from '../wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../wire/messages/transaction.ts';

export type Page = Omit<Fields<Ranged>, 'request'> & {
  readonly hints?: readonly string[];
  /** Some of the rows that the page's index entries point to, from one replica. Flat: key, version, value. */
  readonly indexRows?: readonly (Key | Version | Value)[];
  /** Some of those rows from a majority, at the page's timestamp. */
  readonly rowsAt?: PackedRows;
  /** The page has only the first key of the range, and no timestamp. */
  readonly isPoint?: boolean;
  /** The timestamp may lack acknowledged updates of the rows on later pages. */
  readonly isOnlyPage?: boolean;
  /** In a count: the earliest expiry time of the counted rows, if any has one. */
  readonly firstDueMs?: number | undefined;
  readonly cursorKey?: Uint8Array;
};

/**
 * Where a list or watch sends its requests: to a replica of `partition` or, after a failure, to the fallback node
 * `detour`.
 */
export interface Route {
  readonly partition: number;
  detour: Peer | null;
}

export interface PageRequest {
  readonly route: Route;
  /** A watch request stays open while nothing changes, so it must not occupy the flow-control window for reads. */
  readonly isWatch: boolean;
  /** The node may answer without a majority. */
  readonly isLocal?: boolean;
  /** The lowest feature level of a node that knows the message. */
  readonly level?: number;
  readonly compose: (request: number, deadlineMs: number, epoch: number) => RangeMessage | GetAt | Watch;
}

export type Ask = (question: PageRequest) => Promise<Page>;
