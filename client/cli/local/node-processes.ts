/** `dtp node --processes`: several members on one machine, because a node uses one core. */
import { limits } from '../../wire/limits.ts';
import { InputError } from '../exit-codes.ts';
import type { JoinOptions } from './node-join.ts';

export function processCountIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= limits.membersMax) return Number(text);
  throw new InputError(`--processes takes a number from 1 to ${limits.membersMax}, not ${text}`, 'usage');
}

/** For the id `m4`, the nodes `m4-1`, `m4-2` and so on, on machine `m4` and at consecutive ports. */
export function processesOf(options: JoinOptions, count: number): JoinOptions[] {
  const { id, url, listen, machine = id } = options;
  return Array.from({ length: count }, (_, at) => ({
    ...options,
    id: `${id}-${at + 1}`,
    url: url && withPortRaised(url, at),
    listen: listen && withPortRaised(listen, at),
    machine,
  }));
}

function withPortRaised(address: string, by: number): string {
  return address.replace(/(?<=^|:)\d+$/, (port) => String(Number(port) + by));
}
