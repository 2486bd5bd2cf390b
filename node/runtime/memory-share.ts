/** The factor for the sizes of caches and queues in this process. Only a node's own process lowers it, so simulations are repeatable. */
let share = 1;

export function setMemoryShare(factor: number): void {
  share = factor;
}

export const withinMemory = (usualSize: number): number => Math.ceil(share * usualSize);
