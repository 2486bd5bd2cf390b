/** Explains why something cannot be a part of an index's value. */
import { types } from 'node:util';

export function whyNoPart(part: unknown, isOfLookup: boolean, isDeclared: boolean): [reason: string, advice: string] {
  if (part === undefined)
    return ['The lookup has no value.', 'Check the variable or the parameter of the request that it comes from.'];
  if (part === null)
    return ['No lookup finds a field that is null.', 'To find such rows, list the space with the option where.'];
  if (types.isDate(part)) return ['The date has no time value.', 'Check the text or the number that it was made from.'];
  if (Number.isNaN(part)) return ['It has no place among numbers.', 'Check the text or the calculation that gave it.'];
  const kinds = 'A part is a string, number, bigint, boolean, Date or Uint8Array';
  const advice = isOfLookup ? 'Look up a value of such a type.' : 'Correct the row, or change the index.';
  if (!Array.isArray(part) && !types.isSet(part)) return [`${kinds}.`, advice];
  if (isOfLookup) return [`${kinds}; look up one element at a time, or spread the parts of a compound value.`, advice];
  const remedy = isDeclared ? 'index the elements of an array with { each }' : 'several values of one row go in a Set';
  return [`${kinds}; ${remedy}.`, advice];
}
