/** Varies the constants of the adaptive mechanisms, so that no guarantee depends on their exact values. */
import { knobs, knobTable } from '../../../client/wire/knobs.ts';
import type { Random } from '../../../node/testing/world/random.ts';

/** By names such as `timeouts.factor`. */
export type KnobValues = Readonly<Record<string, number>>;

/** The other runs test the shipped values. */
const runChance = 0.5;
const knobChance = 0.25;

const rows = Object.entries<Record<string, readonly [number, number, number]>>(knobTable).flatMap(([group, each]) =>
  Object.entries(each).map(([name, row]) => ({
    group: group as keyof typeof knobs,
    name,
    path: `${group}.${name}`,
    row,
  })),
);

/** Each constant has its own stream, so a new row changes no other draw. */
export function drawKnobs(random: Random): KnobValues {
  const values: Record<string, number> = {};
  if (!random.chance(runChance)) return values;
  for (const { path, row } of rows) {
    const own = random.fork(path);
    if (!own.chance(knobChance)) continue;
    const value = own.between(row[1], row[2]);
    values[path] = row.every(Number.isInteger) ? Math.round(value) : value;
  }
  return values;
}

/** The values apply to the whole process, so runs must not overlap. */
export async function withKnobs<T>(values: KnobValues, run: () => Promise<T>): Promise<T> {
  const unknown = Object.keys(values).find((name) => !rows.some(({ path }) => path === name));
  if (unknown !== undefined) throw new RangeError(`the plan sets ${unknown}, which is not in client/wire/knobs.ts`);
  apply(values);
  try {
    return await run();
  } finally {
    apply({});
  }
}

function apply(values: KnobValues): void {
  for (const { group, name, path, row } of rows) Object.assign(knobs[group], { [name]: values[path] ?? row[0] });
}
