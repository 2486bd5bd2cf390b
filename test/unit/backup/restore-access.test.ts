import { expect, it } from 'vitest';
import { mergeAccess } from '../../../client/backup/restore/access.ts';
import { firstRecord } from '../../../client/wire/auth/access-record.ts';

const first = firstRecord(Buffer.alloc(32));
const role = (name, read = []) => ({ name, read, write: [], operate: false, admin: false });
const user = (name, roles, certificatesSinceMs = 0) => ({
  name,
  roles,
  password: null,
  tokens: [],
  certificatesSinceMs,
});
const recordOf = (users, roles) => ({ ...first, users: [...first.users, ...users], roles: [...first.roles, ...roles] });
const saved = recordOf([user('ann', ['shop']), user('bob', []), user('eve', [])], [role('shop'), role('unused')]);
const live = recordOf([user('bob', [], 5_000), user('new', ['fresh'])], [role('fresh')]);
const merged = (selection) => {
  const { record, differences } = mergeAccess(live, saved, selection);
  const names = (all) => all.map(({ name }) => name).join(' ');
  return { record, differences, users: names(record.users), roles: names(record.roles) };
};

it('restores deleted entries, and undoes no revocation', () => {
  const { users, roles, record, differences } = merged({});
  expect([users, roles]).toEqual(['administrator ann bob eve new', 'admin fresh shop unused']);
  expect(record.users[2].certificatesSinceMs).toBe(5_000);
  expect(differences).toContainEqual({ kind: 'user', name: 'bob', action: 'changed' });
});

it('restores one user with the roles that it needs', () => {
  expect(merged({ user: ['ann'] })).toMatchObject({ users: 'administrator ann bob new', roles: 'admin fresh shop' });
  expect(() => merged({ user: ['Ann'] })).toThrow('the backup has no user "Ann"');
});

it('restores the exact state on request', () => {
  expect(merged({ overwrite: true, deleteNew: true }).record).toEqual(saved);
});

it('never leaves a cluster without an administrator', () => {
  const demoted = { ...first, users: [user('administrator', []), user('root', ['admin'])] };
  expect(() => mergeAccess(first, demoted, { user: ['administrator'], overwrite: true })).toThrow(
    'no user would be left',
  );
});
