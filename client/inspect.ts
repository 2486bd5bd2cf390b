import { inspect as inspectInFull } from 'node:util';

const charactersMax = 200;
const bigintBitsMax = 4_096;

/** Any value in a line short enough for an error message. */
export function inspect(value: unknown): string {
  // Its decimal digits would be cut off anyway, and a million of them take a second to work out.
  if (typeof value === 'bigint' && BigInt.asIntN(bigintBitsMax, value) !== value) return `a bigint beyond ${bigintBitsMax} bits`;
  const text = inspectInFull(value, { depth: 1, maxArrayLength: 8, maxStringLength: 80, breakLength: Infinity });
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax)}...`;
}
