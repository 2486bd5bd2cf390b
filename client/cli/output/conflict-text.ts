/** The keys and spaces that cause most reruns, for `dtp status`. */
import type { Conflicts } from '../../index.ts';
import { conflictWindowMs } from '../../wire/conflict-counts.ts';
import { wrap, type Look } from './terminal.ts';

const shownMax = 5;

export function describeConflicts({ reruns, keys, spaces, tenants = [] }: Conflicts, { columns }: Look): string[] {
  if (reruns === 0) return [];
  const line = (title: string, items: readonly string[]): string[] =>
    items.length === 0 ? [] : [`${title}: ${items.slice(0, shownMax).join(', ')}`];
  return [
    '',
    `Reruns after conflicts in the last ${conflictWindowMs / 60_000} minutes: ${reruns}`,
    ...line(
      'By space',
      spaces.map((each) => `${each.space} (${each.reruns})`),
    ),
    ...line(
      'By tenant',
      tenants.map((each) => `${each.tenant} (${each.reruns})`),
    ),
    ...line(
      'By key',
      keys.map((each) => `${each.key} (${each.reruns})`),
    ),
  ].map((text) => wrap(text, columns));
}
