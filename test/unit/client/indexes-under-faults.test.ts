/** Property: after random writes and a concurrent reindex under faults, the entries of each index equal the rows. */
import { expect, it } from 'vitest';
import { DtpError, featurePrefix, space } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';
import { seedsFor } from '../../effort.ts';

const by = { email: (u) => u.email, tag: (u) => new Set(u.tags) };
const user = space('user', { by, unique: ['email'] });

it.each(seedsFor('indexes under faults').map((seed) => seed + 1))('indexes equal rows, seed %i', async (seed) => {
  await simulate({ seed }, async ({ db, cluster, random, sleep }) => {
    const anyUser = () => user(random.below(8));
    const anyValue = () => ({
      email: random.chance(0.2) ? undefined : random.below(10),
      tags: [random.below(3), random.below(3)],
    });
    const actions = [
      (client) => client.set(anyUser(), anyValue()),
      (client) => client.set(anyUser(), anyValue(), { expireInMs: 1 + random.below(3_000) }),
      (client) => client.set(anyUser(), anyValue(), { keepExpiry: true }),
      (client) => client.expire(anyUser(), random.chance(0.5) ? null : { expireInMs: 2_000 }),
      (client) => (random.chance(0.7) ? client.delete(anyUser()) : client.deleteAll(user.by.tag.equals(0))),
      (client) =>
        client.transaction(async (tx) => {
          const keys = [anyUser(), anyUser()];
          const values = await tx.getMany(keys);
          keys.forEach((key, i) => (values[1 - i] === undefined ? tx.delete(key) : tx.set(key, values[1 - i])));
        }),
      async (client) => {
        const [found, rows] = await client.transaction(async (tx) => {
          tx.set(anyUser(), { tags: [random.below(3)] });
          return [await tx.list(user.by.tag.equals(1)).toArray(), await tx.list(user).toArray()];
        });
        // A row and its entries expire in separate commits.
        const lasting = (list) => list.filter(({ expiresAt }) => expiresAt === undefined);
        expect(lasting(found)).toEqual(lasting(rows).filter(({ value }) => value.tags.includes(1)));
      },
    ];
    let successes = 0;
    const attempt = (call) =>
      call.then(
        () => ++successes,
        (error) => {
          const expected = ['unique-violation', 'outcome-unknown', 'index-not-built'];
          if (!(error instanceof DtpError && (error.retryable || expected.includes(error.code)))) throw error;
          return 0;
        },
      );

    // Rows from before the definition, with e-mail values that no writer uses.
    for (let id = 0; id < 12; id++) await db.set(['user', id], { email: 100 + id, tags: [id % 3] });
    const clients = await Promise.all([1, 2, 3].map(() => cluster.connect()));
    cluster.chaos('normal');
    const writers = clients.map(async (client) => {
      for (let i = 0; i < 25; i++) await attempt(random.pick(actions)(client));
    });
    const isBuilt = (await attempt(db.reindex(user))) > 0;
    await Promise.all(writers);
    await cluster.calm();
    if (!isBuilt) await db.reindex(user);
    await sleep(10_000);

    const rows = await db.list(user).toArray();
    const emails = rows.filter(({ value }) => value.email !== undefined).sort((a, b) => a.value.email - b.value.email);
    const tagged = [0, 1, 2].flatMap((tag) => rows.filter(({ value }) => value.tags.includes(tag)));
    expect(successes).toBeGreaterThan(10);
    expect(new Set(emails.map(({ value }) => value.email)).size).toBe(emails.length);
    expect(await db.list(user.by.email.range()).toArray()).toEqual(emails);
    for (const row of emails) expect(await db.first(user.by.email.equals(row.value.email))).toEqual(row);
    expect(await db.list(user.by.tag.range()).toArray()).toEqual([...new Set(tagged)]);
    expect(await db.count({ startsWith: featurePrefix('index', 'user') })).toBe(emails.length + tagged.length + 2);
  });
});
