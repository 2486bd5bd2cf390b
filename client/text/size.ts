/** Formats sizes for display. */
const sizes: readonly (readonly [bytes: number, name: string])[] = [
  [1_024 ** 4, 'TiB'],
  [1_024 ** 3, 'GiB'],
  [1_024 ** 2, 'MiB'],
  [1_024, 'KiB'],
];

/** A number of bytes, in the largest unit of which there is at least one. */
export function size(bytes: number): string {
  const [unit, name] = sizes.find(([each]) => bytes >= each) ?? [1, 'bytes'];
  return `${name === 'bytes' ? bytes : (bytes / unit).toFixed(bytes < 10 * unit ? 1 : 0)} ${name}`;
}
