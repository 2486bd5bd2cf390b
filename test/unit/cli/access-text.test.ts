import { expect, it } from 'vitest';
import { collect } from '../../../client/cli/output/access-text.ts';
import { describeLogins } from '../../../client/diagnosis/login-text.ts';
import type { AccessStatus } from '../../../client/wire/messages/access-messages.ts';

it('--role may follow --no-role', () => expect(collect('ops', collect('shop', false))).toEqual(['shop', 'ops']));

it('dtp status names nodes that require no login or have outdated users, and clients without a login', () => {
  const locked: AccessStatus = { login: 'required', version: 2, logins: 0, refused: 0, notAllowed: 0, unsecured: [] };
  const unsecured = [{ address: '10.0.0.7', lacks: 'a login', sessions: 2, agoMs: 0 }] as const;
  const told: AccessStatus[] = [locked, { ...locked, version: 1 }, { ...locked, login: 'optional', unsecured }];
  expect(
    describeLogins(told.map((access, index) => ({ id: `n${index + 1}`, url: '', reachable: true, access }))),
  ).toEqual([
    'No login is required at n3: anyone who can connect may read and write all keys',
    'The newest users and roles are not in force at n2',
    'n3 accepted 10.0.0.7 without a login: 2 connected',
  ]);
});
