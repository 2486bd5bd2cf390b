/** The IDs and ports of several members on one machine. The first keeps its own, so a running node can get siblings. */
import { limits } from '../../wire/limits.ts';
import { InputError } from '../exit-codes.ts';

const portMax = 65_535;

export function processCountIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= limits.membersMax) return Number(text);
  const limit = `${limits.membersMax}, the most members that a cluster can have`;
  throw new InputError(`--processes takes a number from 1 to ${limit}; not ${text}`, 'usage');
}

/** For `n1`: `n1`, `n1-2`, `n1-3` and so on. */
export const processId = (id: string, at: number): string => (at === 0 ? id : `${id}-${at + 1}`);

/** An address without a port stays as it is. */
export function withPortRaised(address: string, by: number): string {
  return address.replace(/(?<=^|:)\d+(?=\/?$)/, (port) => {
    if (Number(port) + by <= portMax) return String(Number(port) + by);
    throw new InputError(`The ports that follow ${address} exceed ${portMax}. Choose a lower port.`, 'usage');
  });
}

export function withSiblings<Node extends { readonly id: string; readonly url: string }>(
  first: Node,
  count: number,
): Node[] {
  return Array.from({ length: count }, (_, at) => ({
    ...first,
    id: processId(first.id, at),
    url: withPortRaised(first.url, at),
  }));
}

export function checkMemberCount(count: number): void {
  if (count <= limits.membersMax) return;
  const problem = `The cluster would have ${count} members, and can have at most ${limits.membersMax}.`;
  throw new InputError(`${problem} Run fewer processes on each machine.`, 'refused');
}
