/** Key parts sort by type first, so a bound compares meaningfully only with parts of its own type. */
import type { EncodedKey } from './keys.ts';

/** The encoded parts of one type are those with `from <= part < to`. */
export interface PartType {
  readonly name: string;
  readonly from: EncodedKey;
  readonly to: EncodedKey;
}

const partTypes: readonly PartType[] = [
  { name: 'bytes', from: '\x01', to: '\x02' },
  { name: 'string', from: '\x02', to: '\x03' },
  { name: 'bigint', from: '\x0b', to: '\x1e' },
  { name: 'number', from: '\x21', to: '\x22' },
  { name: 'boolean', from: '\x26', to: '\x28' },
];

/** The type of the part at this offset, or undefined if none starts there. */
export function partTypeAt(key: EncodedKey, at: number): PartType | undefined {
  const code = key.charAt(at);
  return partTypes.find(({ from, to }) => code >= from && code < to);
}
