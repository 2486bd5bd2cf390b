/** Gives simulated machines a capacity. */
import { inspect } from '../../../client/inspect.ts';
import type { Setting } from '../setting.ts';
import type { World } from './world.ts';

export interface ResourceLimits {
  /** Of each link to or from another node. */
  linkBytesPerSecond?: number | undefined;
  /** Of the journal and the table together. */
  diskBytesPerSecond?: number | undefined;
  /** 1 stands for one core, and 0.01 for a hundredth of it. */
  processorSpeed?: number | undefined;
}

const names: readonly string[] = ['linkBytesPerSecond', 'diskBytesPerSecond', 'processorSpeed'];

/** Limits `hosts`, and their links with `peers`. Returns a function that ends the limits. */
export function limitResources(
  world: World,
  hosts: readonly string[],
  peers: readonly string[],
  limits: ResourceLimits,
): () => void {
  for (const [name, value] of Object.entries(limits)) {
    if (!names.includes(name)) throw new RangeError(`limit: there is no limit ${name}; there are ${names.join(', ')}`);
    if (value !== undefined && !(typeof value === 'number' && value > 0)) {
      throw new RangeError(`limit: ${name} must be a number above 0, not ${inspect(value)}`);
    }
  }
  const ends: (() => void)[] = [];
  const change = (setting: Setting<number>, value: number | undefined, divisor: number): void => {
    if (value !== undefined) ends.push(setting.change(value / divisor));
  };
  for (const host of hosts) {
    change(world.host(host).processorSpeed, limits.processorSpeed, 1);
    change(world.host(host).disk.bytesPerMs, limits.diskBytesPerSecond, 1_000);
    for (const peer of peers.filter((other) => other !== host)) {
      change(world.network.link(host, peer).bytesPerMs, limits.linkBytesPerSecond, 1_000);
      change(world.network.link(peer, host).bytesPerMs, limits.linkBytesPerSecond, 1_000);
    }
  }
  return () => ends.forEach((end) => end());
}
