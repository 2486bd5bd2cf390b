/** Between nodes, from feature level 3 on: copies of whole partitions in blocks (../../formats/blocks/block.ts). */
import { bytes, key, message, orNull, partitionList, partitions, request, uint } from './field-types.ts';

export const blockMessages = {
  /**
   * Requests the rows of these partitions, which are in order. The first begins behind `after`. `atMost`: about so many
   * bytes in a block. The name `totalBytes` allows several blocks, of which all but the last have the name `hasMore`.
   */
  fetch: message(160, request, partitions, ['after', orNull(key)], ['atMost', uint]),
  /**
   * The first `finished` partitions have no more rows, and the block may have the beginning of the next one. `declined`:
   * those of the finished ones that the sender left out, because it has no copy that is in sync.
   */
  fetched: message(161, request, ['block', bytes], ['finished', uint], ['declined', partitionList]),
};
