/** Formats durations for display. */
const units: readonly (readonly [ms: number, name: string])[] = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
];

/** Uses the largest unit that gives a value of at least two. */
export function duration(ms: unknown): string {
  if (typeof ms !== 'number' || !(ms >= 0)) return '';
  const [unitMs, name] = units.find(([each]) => ms >= 2 * each) ?? [1_000, 's'];
  return name === 's' ? `${(ms / unitMs).toFixed(ms < 10_000 ? 1 : 0)} s` : `${Math.floor(ms / unitMs)} ${name}`;
}
