/**
 * The constants of the adaptive mechanisms. None of them affects safety.
 *
 * Each row has the value, and then the range from which simulated runs draw another one (test/sim/plan/knobs.ts). If
 * all three are whole numbers, so is the drawn one. Read a value where it is used, because a copy would not vary.
 */
export const knobTable = {
  pauses: {
    /** Longer than any normal operation of a node, and than the ticks of an idle embedded node. */
    standstillMs: [750, 650, 900],
  },
  timeouts: {
    /** A commit takes up to two round trips, and the queues may double meanwhile. */
    factor: [4, 3, 8],
    /** Locks must be released eventually, however slow the nodes are. */
    msMax: [30_000, 15_000, 40_000],
  },
} as const satisfies Record<string, Record<string, readonly [value: number, least: number, most: number]>>;

type Knobs = { readonly [G in keyof typeof knobTable]: Readonly<Record<keyof (typeof knobTable)[G], number>> };

const valuesOf = (rows: Record<string, readonly number[]>): object =>
  Object.fromEntries(Object.entries(rows).map(([name, [value]]) => [name, value]));

export const knobs = Object.fromEntries(
  Object.entries(knobTable).map(([group, rows]) => [group, valuesOf(rows)]),
) as Knobs;
