/** An application's spaces. Version 2 converts euros to cents, which changes one index, and adds another. */
export function spacesOf(dtp, version, toLowerCase = (text) => text.toLowerCase()) {
  const by = { email: (row) => toLowerCase(row.email), price: (row) => row.price };
  const convert = (row) => ({ ...row, price: 100 * row.price });
  const options =
    version === 1
      ? { version, by, unique: ['email'] }
      : { version, by: { ...by, city: (row) => row.city }, unique: ['email'], migrations: { 2: convert } };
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
