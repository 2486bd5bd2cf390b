/** A small help desk in tenants. */
import { z } from 'zod';
import { featurePrefix, tenant } from '../../../client/index.ts';

export const org = tenant<[id: string]>('org');
export const Ticket = z.object({ status: z.string(), rank: z.number().default(0) });
export const ticket = org
  .space('ticket', Ticket, { by: { status: (t) => [t.status, t.rank] } })
  .withKey<[id: number]>();
export const user = org.space(
  'user',
  z.object({ email: z.string(), nick: z.string().optional(), city: z.string().optional() }),
  {
    by: { email: (u) => u.email, nick: (u) => u.nick, city: (u) => u.city },
    unique: ['email', 'nick'],
    global: ['email', 'city'],
  },
);
export const tally = org.space<number>('tally');

export const open = { status: 'open' };
export const upTo = (count: number) => [...Array(count).keys()];
/** The rows as `tenant:id`. */
export const found = async (rows) => (await rows.toArray()).map(({ key }) => `${key[0][1]}:${key[2]}`);
export const globalEntries = async (db) =>
  (await db.list({ startsWith: featurePrefix('index', 'org/user') }).toArray()).filter(
    ({ value }) => value instanceof Uint8Array,
  ).length;
