/** Merges the users and roles of a backup into those of a running cluster. */
import { isDeepStrictEqual } from 'node:util';
import { encodeAccess, decodeAccess, type AccessRecord } from '../../wire/auth/access-record.ts';
import { BackupFault } from '../fault.ts';

export interface AccessSelection {
  /** If neither is given, all users and roles are selected. Selecting a user also selects its missing roles. */
  readonly user?: readonly string[] | undefined;
  readonly role?: readonly string[] | undefined;
  readonly overwrite?: boolean | undefined;
  readonly deleteNew?: boolean | undefined;
}

export interface AccessDifference {
  readonly kind: 'user' | 'role';
  readonly name: string;
  /** `changed` and `new` are left as they are. */
  readonly action: 'put back' | 'overwrite' | 'delete' | 'changed' | 'new';
}

type Named = { readonly name: string };

/** Throws BackupFault. */
export function mergeAccess(
  live: AccessRecord,
  saved: AccessRecord,
  selection: AccessSelection,
): { record: AccessRecord; differences: AccessDifference[] } {
  const differences: AccessDifference[] = [];
  const isAll = selection.user === undefined && selection.role === undefined;
  const merge = <T extends Named>(
    kind: 'user' | 'role',
    now: readonly T[],
    then: readonly T[],
    needed: string[],
  ): T[] => {
    const named = (selection[kind] ?? []).map((name) => name.normalize());
    const unknown = named.find((name) => !then.some((each) => each.name === name));
    if (unknown !== undefined) throw new BackupFault('absent', `the backup has no ${kind} ${JSON.stringify(unknown)}.`);
    const merged = new Map(now.map((each) => [each.name, each]));
    for (const old of then) {
      const { name } = old;
      const present = merged.get(name);
      const isSelected = isAll || named.includes(name) || (present === undefined && needed.includes(name));
      if (!isSelected || isDeepStrictEqual(present, old)) continue;
      const action = present === undefined ? 'put back' : selection.overwrite === true ? 'overwrite' : 'changed';
      if (action !== 'changed') merged.set(name, old);
      differences.push({ kind, name, action });
    }
    for (const { name } of isAll ? now : []) {
      if (then.some((each) => each.name === name)) continue;
      const isDeleted = selection.deleteNew === true && !needed.includes(name);
      if (isDeleted) merged.delete(name);
      differences.push({ kind, name, action: isDeleted ? 'delete' : 'new' });
    }
    return [...merged.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  };
  const users = merge('user', live.users, saved.users, []);
  const roles = merge(
    'role',
    live.roles,
    saved.roles,
    users.flatMap((user) => user.roles),
  );
  const hasOldPasswords = users.some((user) => user.password !== null && saved.users.includes(user));
  if (hasOldPasswords && !isDeepStrictEqual(live.costs, saved.costs))
    throw new BackupFault(
      'refused',
      'the passwords in the backup were hashed with different cost parameters than this cluster uses. Add the users again.',
    );
  const record = { ...live, users, roles };
  const fault = decodeAccess(encodeAccess(record));
  if (typeof fault === 'string') throw new BackupFault('refused', `nothing was changed, because ${fault}.`);
  return { record, differences };
}
