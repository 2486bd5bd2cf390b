import type { View } from '../../client/wire/placement/view.ts';
import type { StoreLabel } from '../store/meta.ts';
import { placementInWords } from './topology.ts';

/** The label that this node's store must have. */
export function labelOf(view: View, node: string): StoreLabel {
  return { cluster: view.cluster, node, partitions: view.partitions, placement: placementInWords(view) };
}
