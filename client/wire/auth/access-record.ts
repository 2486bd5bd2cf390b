/**
 * The users and roles of a cluster. They are stored in one system key, so a change is atomic and the key's version
 * shows how current a node's rights are. The record contains nothing that would let a reader log in.
 */
import { Packr } from 'msgpackr';
import { BadFrame, decodePlain } from '../messages/codec.ts';
import { limits } from '../limits.ts';
import { areValidCosts, defaultCosts, type Costs } from './password.ts';
import { isReserved, reservedKey } from '../placement/reserved-keys.ts';
import { isBytes, keyBytes, saltBytes, type Verifier } from './scram.ts';
import type { Key } from '../messages/transaction.ts';

export const accessKey = reservedKey('access');

export const loginModes = ['none', 'optional', 'required'] as const;
export type LoginMode = (typeof loginModes)[number];

export interface RoleRecord {
  readonly name: string;
  /** Encoded key prefixes. */
  readonly read: readonly Key[];
  readonly write: readonly Key[];
  readonly operate: boolean;
  readonly admin: boolean;
  /** The encoded names that the role was given as those of tenants, whether or not the database has such tenants. */
  readonly tenants?: readonly string[];
}

export interface UserRecord {
  readonly name: string;
  readonly roles: readonly string[];
  readonly password: (Verifier & { readonly salt: Uint8Array }) | null;
  readonly tokens: readonly (Verifier & { readonly madeAtMs: number })[];
  /** Accepts certificates whose validity starts at or after this time; null accepts none. */
  readonly certificatesSinceMs: number | null;
}

export interface AccessRecord {
  /**
   * The secret for values that all nodes must compute identically and no client may: tickets, masked digests, and salts
   * for unknown users.
   */
  readonly mask: Uint8Array;
  /** Shared by all passwords: different costs for some users would reveal that they exist. */
  readonly costs: Costs;
  readonly roles: readonly RoleRecord[];
  readonly users: readonly UserRecord[];
}

/** The default for a cluster that has no record yet. */
export function firstRecord(mask: Uint8Array): AccessRecord {
  return {
    mask,
    costs: defaultCosts,
    roles: [{ name: 'admin', read: [], write: [], operate: false, admin: true }],
    users: [{ name: 'administrator', roles: ['admin'], password: null, tokens: [], certificatesSinceMs: 0 }],
  };
}

export const nameRule = `a name of 1 to ${limits.nameLengthMax} letters, digits, inner spaces and . _ - @ +, a letter or digit first`;

/** Whether `name` is a valid user or role name in composed form (NFC). */
export function isAccessName(name: unknown): name is string {
  if (typeof name !== 'string' || name.length > limits.nameLengthMax) return false;
  return /^[\p{L}\p{N}][\p{L}\p{M}\p{N} ._@+-]*$/u.test(name) && name === name.trim().normalize();
}

const packr = new Packr({ useRecords: false, variableMapSize: true });

export const encodeAccess = (record: AccessRecord): Uint8Array => Uint8Array.from(packr.pack(record));

/** Returns the record, or an error message. Fields added by later releases are preserved. */
export function decodeAccess(bytes: Uint8Array): AccessRecord | string {
  if (bytes.length > limits.valueBytesMax) {
    return `users and roles would take ${bytes.length} bytes, more than ${limits.valueBytesMax}: there is room for some 3,000 users`;
  }
  try {
    const record = decodePlain(bytes, 'a record of users');
    return isRecord(record)
      ? (faultOf(record as AccessRecord) ?? (record as AccessRecord))
      : 'a record of users of the wrong shape';
  } catch (error) {
    if (error instanceof BadFrame) return error.message;
    throw error;
  }
}

function faultOf({ roles, users }: AccessRecord): string | null {
  const byName = new Map(roles.map((role) => [role.name, role]));
  if (byName.size < roles.length || new Set(users.map(({ name }) => name)).size < users.length)
    return 'a name is given twice';
  for (const user of users) {
    const unknown = user.roles.find((role) => !byName.has(role));
    if (unknown !== undefined)
      return `user ${user.name} would have the role ${unknown}, and there would be no such role (dtp role list)`;
  }
  const canLogIn = (user: UserRecord): boolean =>
    user.password !== null || user.tokens.length > 0 || user.certificatesSinceMs !== null;
  const isKept = users.some((user) => canLogIn(user) && user.roles.some((role) => byName.get(role)?.admin));
  return isKept
    ? null
    : 'no user would be left who has the admin right and can log in; add another administrator first';
}

type Check = (value: unknown) => boolean;

const mapOf =
  (checks: Record<string, Check>): Check =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(checks).every(([name, check]) => check(Reflect.get(value, name)));
const listOf =
  (check: Check): Check =>
  (value) =>
    Array.isArray(value) && value.every(check);
const orNull =
  (check: Check): Check =>
  (value) =>
    value === null || check(value);
const isFlag: Check = (value) => typeof value === 'boolean';
const isInstant: Check = (value) => Number.isSafeInteger(value) && !Number.isNaN(new Date(value as number).getTime());
const isKey: Check = (value) => isBytes(value, keyBytes);
const arePrefixes = listOf(
  (value) => typeof value === 'string' && value.length <= limits.keyBytesMax && !isReserved(value),
);
const verifier = { storedKey: isKey, serverKey: isKey };

const isRecord = mapOf({
  mask: isKey,
  costs: areValidCosts,
  roles: listOf(
    mapOf({
      name: isAccessName,
      read: arePrefixes,
      write: arePrefixes,
      operate: isFlag,
      admin: isFlag,
      tenants: (value) => value === undefined || arePrefixes(value),
    }),
  ),
  users: listOf(
    mapOf({
      name: isAccessName,
      roles: listOf(isAccessName),
      password: orNull(mapOf({ ...verifier, salt: (value) => isBytes(value, saltBytes) })),
      tokens: listOf(mapOf({ ...verifier, madeAtMs: isInstant })),
      certificatesSinceMs: orNull(isInstant),
    }),
  ),
});
