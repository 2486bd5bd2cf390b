/** Checks the `distances` option of `simulate`. */
import { inspect } from '../../../client/inspect.ts';
import type { Distance } from '../world/geography.ts';

/** Two places and the round trip between them. A place is a node or a list of nodes. */
export type SimulatedDistance = readonly [
  one: string | readonly string[],
  other: string | readonly string[],
  roundTripMs: number,
];

/** With longer round trips, nodes with default settings take each other for dead when they connect. */
const roundTripMsMax = 600;

export function checkDistances(distances: unknown, nodes: readonly string[]): Distance[] {
  const malformed = (value: unknown): RangeError =>
    new RangeError(`distances: a list such as [['n1', 'n2', 12]] expected, not ${inspect(value)}`);
  const nodesAt = (place: unknown): string[] =>
    [place].flat().flatMap((name) => {
      const found = nodes.filter((node) => node === name);
      if (found.length > 0) return found;
      throw new RangeError(`distances: there is no node ${inspect(name)}; there are ${nodes.join(', ')}`);
    });
  if (!Array.isArray(distances)) throw malformed(distances);
  return distances.map((row: unknown) => {
    if (!Array.isArray(row) || row.length !== 3) throw malformed(row);
    const [one, other, ms] = row as unknown[];
    if (typeof ms === 'number' && ms >= 0 && ms <= roundTripMsMax) return [nodesAt(one), nodesAt(other), ms];
    throw new RangeError(`distances: a round trip from 0 to ${roundTripMsMax} ms expected, not ${inspect(ms)}`);
  });
}
