/**
 * A role that may read the plain keys of a space can select the whole space, although it may not read its families. It learns only
 * whether there are any: node/ranges/whole-spaces.ts refuses an answer that would have one.
 */
import { fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Aborted } from '../../client/wire/messages/messages.ts';
import { RangeFlag, type RangeMessage, type Watch } from '../../client/wire/messages/range-messages.ts';
import type { Bounds } from '../../client/wire/placement/key-range.ts';
import { gapOfSpace, partsOfSpaceAt } from '../../client/wire/placement/space-range.ts';
import type { Rights } from './rights.ts';

/** Only all families at once are exempt. With a part of them, the role could search for their keys. */
export function areOwnFamilies({ from, to }: Bounds, rights: Rights): boolean {
  const space = partsOfSpaceAt(from);
  return space?.families.from === from && space.families.to === to && rights.mayReadRange(space.plain);
}

/** The ranges that the sender of a list or watch must be allowed to read. */
export function rangesToRead(message: RangeMessage | Watch, rights: Rights): Bounds[] {
  const { from, to, flags } = fieldsOf(message);
  const gap = (flags & RangeFlag.wholeSpace) === 0 ? undefined : gapOfSpace({ from, to });
  if (gap === undefined) return [{ from, to }];
  const plain = { from, to: gap.from };
  const families = { from: gap.to, to };
  const isNarrowed =
    message[0] === Tag.watch && ((fieldsOf(message).resume ?? '') > gap.to || 'keys' in namesOf(message));
  return !isNarrowed && areOwnFamilies(families, rights) ? [plain] : [plain, families];
}

/** A commit that validates the absence of families must not name the one that has appeared. */
export function withoutFamilyKey(answer: Aborted, rights: Rights): Aborted {
  const { key } = fieldsOf(answer);
  if (key === null || rights.mayRead(key) || rights.mayWrite(key)) return answer;
  const families = partsOfSpaceAt(key)?.families;
  if (families === undefined || !areOwnFamilies(families, rights)) return answer;
  return (answer as unknown[]).with(3, families.from + '\0') as Aborted;
}
