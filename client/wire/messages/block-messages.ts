/** Between nodes, from feature level 3 on: copies of whole partitions in blocks (../blocks/block.ts). */
export const blockMessages = {};
