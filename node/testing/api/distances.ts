/** Checks the `distances` option of `simulate`. */
import { inspect } from '../../../client/inspect.ts';
import type { Distance } from '../world/geography.ts';

/** Two places and the round trip between them. A place is a node, a region, a zone, or a list of these. */
export type SimulatedDistance = readonly [
  one: string | readonly string[],
  other: string | readonly string[],
  roundTripMs: number,
];

/** With longer round trips, nodes with default settings take each other for dead when they connect. */
const roundTripMsMax = 600;

/** The nodes' regions, or their zones. */
type Labels = Readonly<Record<string, string>> | undefined;

export function checkDistances(distances: unknown, nodes: readonly string[], labels: readonly Labels[]): Distance[] {
  const malformed = (value: unknown): RangeError =>
    new RangeError(`distances: a list such as [['n1', 'n2', 12]] expected, not ${inspect(value)}`);
  const nodesAt = (place: unknown): string[] =>
    [place].flat().flatMap((name) => {
      const found = nodes.filter((node) => node === name || labels.some((of) => (of?.[node] ?? node) === name));
      if (found.length > 0) return found;
      const known = new Set([...nodes, ...labels.flatMap((of) => Object.values(of ?? {}))]);
      throw new RangeError(
        `distances: there is no node, region or zone ${inspect(name)}; there are ${[...known].join(', ')}`,
      );
    });
  if (!Array.isArray(distances)) throw malformed(distances);
  return distances.map((row: unknown) => {
    if (!Array.isArray(row) || row.length !== 3) throw malformed(row);
    const [one, other, ms] = row as unknown[];
    if (typeof ms === 'number' && ms >= 0 && ms <= roundTripMsMax) return [nodesAt(one), nodesAt(other), ms];
    throw new RangeError(`distances: a round trip from 0 to ${roundTripMsMax} ms expected, not ${inspect(ms)}`);
  });
}
