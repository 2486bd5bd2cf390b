/** An application of 0.7.0. Its orders have schema versions, and its other spaces have none. */
import { z } from 'zod';

/** Version 2 converts euros to cents, which changes one index, and adds another. */
export function ordersOf(dtp, version) {
  const by = { email: { lowerCase: 'email' }, price: 'price' };
  const step = { convert: (row) => ({ ...row, price: 100 * row.price }), keepsIndexes: ['email'] };
  const options =
    version === 1
      ? { version, by, unique: ['email'] }
      : { version, by: { ...by, city: 'city' }, unique: ['email'], migrations: { 2: step } };
  return {
    order: dtp.space('order', options),
    tenantOrder: dtp.tenant('org').space('order', { ...options, global: ['email', 'price'] }),
  };
}

export const orderCount = 300;
export const orderOf = (id) => ({ email: `U${id}@example.com`, city: 'Oslo', price: id });

/** Each order is stored twice: under a plain key or in a family, and in one of two tenants. */
export function keysOf({ order, tenantOrder }, id) {
  return [id % 3 === 0 ? order.family('web')(id) : order(id), tenantOrder.in(id % 2 === 0 ? 'acme' : 'bolt')(id)];
}

const Customer = z.object({
  email: z.string(),
  shop: z.string(),
  rank: z.number().optional(),
  tags: z.array(z.string()).default([]),
});

/** An earlier build had the field `fax`. */
export function unversionedOf(dtp, hasFax = false) {
  const schema = hasFax ? Customer.extend({ fax: z.string() }) : Customer;
  const by = {
    email: { lowerCase: 'email' },
    rank: ['shop', 'rank'],
    tag: { each: 'tags' },
    initial: (row) => row.email[0],
  };
  return {
    customer: dtp.space('customer', schema, { by, unique: ['email'] }),
    member: dtp.tenant('org').space('member', schema, { by, unique: ['email'], global: ['email'] }),
    note: dtp.space('note', z.string()),
  };
}

/** The earlier build writes the first one. */
export const customers = [
  { email: 'Ann@example.com', shop: 'north', rank: 2, tags: ['new', 'vip'] },
  { email: 'Bob@example.com', shop: 'north', rank: 1, tags: ['vip'] },
  { email: 'Cy@example.com', shop: 'north', tags: [] },
];
