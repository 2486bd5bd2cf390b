/** What the role of one tenant can do and see, and what statistics say about tenants. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { conflictsIn } from '../../../client/admin/status.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { describeKey } from '../../../client/cli/output/key-meaning.ts';
import { describeStatus } from '../../../client/cli/output/status-text.ts';
import { tableRights } from '../../../client/cli/security/role.ts';
import { tenantMark } from '../../../client/formats/tenant-keys.ts';
import { featurePrefix, queue, tenant } from '../../../client/index.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { readRecord } from '../../../client/data/spaces/records.ts';
import { routerOf } from '../../../client/router-of.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { AuthenticatedClient } from '../../../node/access/authenticated-client.ts';
import { SchemaService } from '../../../node/schemas/service.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { tableNamed } from '../../sim/gateway/requests.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { entriesIn, inCluster } from '../backup/scene.ts';
import { failureOf } from '../embedded/helpers.ts';
import { withGateway } from '../gateway/simulated.ts';

const org = tenant('org');
const indexes = { by: { mail: (u) => u.mail, team: (u) => u.team }, unique: ['mail'], global: ['mail', 'team'] };
const user = org.space('user', indexes);
const counter = org.space('counter');
const own = user.in('acme');
const other = user.in('globex');
const rights = [org('acme'), featurePrefix('queue', 'mails-acme')];
const options = {
  nodes: apiNodes,
  roles: { acme: { read: rights, write: rights }, ops: { operate: true } },
  users: { ann: ['acme'], otto: ['acme', 'ops'] },
};

async function prepare(db) {
  await db.set(other('secret-id'), { mail: 'taken', team: 'red', note: 'secret' });
  await db.set(counter.in('acme', 'secret-region')(1), 1);
}

const contend = (db, key, callers, alsoWrite?) =>
  Promise.allSettled(
    Array.from({ length: callers }, (_, i) =>
      db.transaction(async (tx) => {
        tx.set(key, ((await tx.get(key)) ?? 0) + 1);
        alsoWrite?.(tx, i);
      }),
    ),
  );

/** All that the nodes send to this user, apart from the denials that repeat its requests. */
function responsesTo(name) {
  const spy = vi.spyOn(AuthenticatedClient.prototype, 'send');
  onTestFinished(() => spy.mockRestore());
  const textOf = (part) =>
    part instanceof Uint8Array
      ? Buffer.from(part).toString('latin1')
      : typeof part === 'object' && part !== null
        ? Object.values(part).map(textOf).join()
        : String(part);
  return () => textOf(spy.mock.calls.filter((_, i) => spy.mock.contexts[i].identity.name === name));
}

it('a tenant’s role does all its own work without a denial, and no response names another tenant', () => {
  const responses = responsesTo('ann');
  const denials = vi.spyOn(AuthenticatedClient.prototype, 'sendRefusal');
  onTestFinished(() => denials.mockRestore());
  return simulate(options, async ({ db, cluster, sleep }) => {
    await prepare(db);
    const ann = await cluster.connect({ user: 'ann' });
    const watch = ann.watch(org('acme'));
    await watch.ready;
    await db.transaction((tx) => [own, other].forEach((each, i) => tx.set(each(0), { mail: `both${i}` })));
    expect((await watch.next()).value.changes.map(({ key }) => key)).toEqual([[...own(0)]]);

    await ann.setMany([1, 2, 3].map((id) => [own(id), { mail: `m${id}`, team: 'red' }]));
    await ann.transaction(async (tx) => {
      const { key, value } = await tx.first(own.by.mail.equals('m1'));
      tx.set(key, { ...value, mail: 'm2' });
      tx.set(own(2), { ...value, mail: 'm1' });
      tx.set(own(10 + (await tx.next(counter.in('acme')('id')))), { mail: 'numbered' });
      tx.enqueue(queue('mails-acme'), 'hello');
    });
    expect(await ann.count(own.by.team.equals('red'))).toBe(3);
    expect(await ann.first(own.by.mail.equals('taken'))).toBeUndefined();
    expect(await ann.transaction((tx) => tx.get(own(2)), { snapshot: org('acme') })).toMatchObject({ mail: 'm1' });
    await ann.set(own(4), { mail: 'brief' }, { expireInMs: 100 });
    await sleep(200);
    await db.set(other(4), { mail: 'brief' });

    const refusal = await failureOf(ann.set(own(5), { mail: 'taken' }));
    expect(refusal).toMatchObject({ code: 'unique-violation', details: { index: 'mail', value: 'taken' } });
    expect(await failureOf(ann.setMany([[own(5), { mail: 'taken' }]]))).toMatchObject({ code: 'unique-violation' });
    // The loser of a conflict is sent the current values of its keys.
    const outcomes = await contend(
      ann,
      counter.in('acme')('hot'),
      6,
      (tx, i) => i > 2 && tx.set(own(5), { mail: 'taken' }),
    );
    expect(outcomes.filter(({ status }) => status === 'rejected')).toHaveLength(3);
    expect(await ann.usage()).toMatchObject({ tenants: [{ tenant: ['org', 'acme'] }], isComplete: false });

    const second = tenant('org').space('user', { ...indexes, version: 2, migrations: { 2: { keepsIndexes: true } } });
    await ann.set(second.in('acme')(6), { mail: 'newer' });
    expect(await ann.count(second.in('acme').by.team.equals('red'))).toBe(3);
    const records = [];
    await db.migrate(second, { onProgress: () => records.push(readRecord(routerOf(ann), 'org/user')) });
    expect(new Set((await Promise.all(records)).map(({ migration }) => migration?.rows ?? 0))).toEqual(new Set([0]));
    await ann.deleteAll(second.in('acme').by.team.equals('red'));
    await ann.deleteAll(org('acme'));
    await ann.set(second.in('acme')(1), { mail: 'last' });
    expect(await ann.erase(org('acme'))).toBe(2);
    expect(await db.reindex(second, { dryRun: true })).toEqual({ rows: 3, added: 0, removed: 0 });
    await watch.close();

    expect(denials.mock.calls).toEqual([]);
    expect(responses()).toContain('numbered');
    expect(responses()).not.toMatch(/globex|secret|both1/);
  });
});

it('a tenant’s role is denied all that spans tenants', () =>
  simulate(options, async ({ db, cluster }) => {
    await prepare(db);
    const ann = await cluster.connect({ user: 'ann' });
    const { transaction } = await ann.set(own(1), { mail: 'own', team: 'red' });
    const entry = [featureFamily('index', 'org/user', 'mail', 'taken')];
    expect(await db.get(entry)).toBeDefined();
    const ranges = [
      [],
      org('globex'),
      org('acme2'),
      org('acme', 'eu'),
      { startsWith: [['org', 'acme']] },
      org('acme\0'),
      user.all,
      { startsWith: featurePrefix('index', 'org/user') },
    ];
    const lookups = [
      user.by.mail.equals('taken'),
      user.by.mail.equals('free'),
      user.by.team.equals('red'),
      other.by.mail.equals('taken'),
    ];
    const calls = [
      ...[entry, other('secret-id'), other('absent'), user.in('acme', 'eu')(1)].flatMap((key) => [
        () => ann.get(key),
        () => ann.delete(key),
      ]),
      ...[...ranges, ...lookups].flatMap((each) => [
        () => ann.count(each),
        () => ann.first(each),
        () => ann.transaction((tx) => tx.first(each)),
      ]),
      ...ranges.map((each) => () => ann.watch(each).next()),
      () => ann.snapshot({ tenant: org('globex') }),
      () => ann.usage({ tenant: org('globex') }),
      () => ann.deleteAll(org('globex')),
      () => ann.erase(org('globex')),
      () => ann.erase(org('acme', 'eu')),
      () => ann.migrate(tenant('org').space('user', { version: 2 }), { dryRun: true }),
      () => ann.migrate(tenant('org').space('user', { version: 2 })),
      () => ann.reindex(user, { dryRun: true }),
      () => ann.status(),
      () => ann.recent(),
      () => ann.explain(transaction),
      () => ann.verify(),
    ];
    for (const [i, call] of calls.entries())
      expect(await failureOf(call()), `${i}: ${call}`).toMatchObject({ code: 'not-allowed' });
  }));

it('a tenant’s role cannot lift its erasure', () =>
  simulate(options, async ({ db, cluster }) => {
    await prepare(db);
    await db.set(own(1), {});
    await db.erase(org('acme'));
    const ann = await cluster.connect({ user: 'ann' });
    const mark = [['org', 'acme'], tenantMark];
    for (const call of [
      () => ann.delete(mark),
      () => ann.deleteAll([['org', 'acme']], { everything: true }),
      () => ann.set(mark, true, { expireInMs: 1 }),
      () => ann.add(mark, 1),
      () => ann.transaction((tx) => [mark, counter.in('acme')(1)].forEach((key) => tx.set(key, 1))),
    ])
      await expect(call()).rejects.toThrow('may not lift the erasure');
    expect(await failureOf(ann.set(own(1), {}))).toMatchObject({ code: 'tenant-erased' });
  }));

it('a role for one tenant cannot have operate, unlike one for a family or for all tenants', () =>
  simulate(options, async ({ db }) => {
    await prepare(db);
    const unused = tenant('shop');
    for (const prefix of [org('acme'), [['org', 'acme'], 'user'], unused(1), unused.space('item').in(1)()])
      for (const role of [
        { read: [prefix], operate: true },
        { write: [prefix], admin: true },
      ])
        await expect(db.access.setRole('new', role)).rejects.toThrow('limited to the tenant');
    await db.access.setRole('new', { read: [[['cart', 'bob']]], operate: true });
    for (const all of [[], [['org']]])
      await db.access.setRole('new', { read: [all], write: [org('acme')], operate: true });
  }));

it('a role that is older than the tenants is limited to its tenant, also in an open session and after a restart', () => {
  const roles = {
    early: { read: [[['org', 'acme']]], write: [[['org', 'acme']]], operate: true },
    family: { read: [[['cart', 'bob']]], operate: true },
    all: { read: [[['org']]], write: [org('acme')], operate: true },
  };
  const users = { eve: ['early'], bob: ['family'], al: ['all'] };
  return simulate({ nodes: 1, roles, users }, async ({ db, cluster }) => {
    const [eve, bob, al] = await Promise.all(Object.keys(users).map((name) => cluster.connect({ user: name })));
    const watch = eve.watch({ startsWith: [['org', 'acme']] });
    await watch.ready;
    await eve.recent();
    const watched = failureOf(watch.next());
    const longer = counter.in('acme', 'eu')(1);
    await db.set(longer, 1);
    expect(await watched).toMatchObject({ code: 'not-allowed' });
    const check = async () => {
      expect(await failureOf(eve.get(longer))).toMatchObject({ code: 'not-allowed' });
      await expect(eve.recent()).rejects.toThrow('operate in a role without a tenant');
      expect([await bob.count([['cart', 'bob', 'old']]), await al.get(longer)]).toEqual([0, 1]);
      await Promise.all([bob.recent(), al.recent()]);
    };
    await check();
    cluster.crash('n1');
    await cluster.restart('n1');
    await check();
    expect(await eve.erase(org('acme'))).toBe(0);
  });
});

it('a tenant’s role is exact where the rows are plain keys, also as a copy, and a role for the family is not', () =>
  simulate({ ...options, nodes: 1 }, async ({ db, cluster }) => {
    const mine = [...own(1)];
    const longer = [...user.in('acme', 'eu')(1)];
    await db.setMany([mine, longer].map((key) => [key, 1]));
    const { name, ...rights } = (await db.access.roles()).find((role) => role.name === 'acme');
    await db.access.setRole('copy', { read: rights.read, write: rights.write });
    const parsed = JSON.parse(JSON.stringify(rights));
    await db.access.setRole('json', parsed);
    for (const wrong of [{ tenants: 'org' }, { tenants: [['org', 'acme']] }, { operate: true }])
      await expect(db.access.setRole('json', { ...parsed, ...wrong })).rejects.toMatchObject({
        code: 'invalid-argument',
      });
    await db.access.setRole('family', { read: [[['org', 'acme']]] });
    await db.access.import(await db.access.export());
    const logIn = async (role) => cluster.connect({ token: (await db.access.addUser(role, { roles: [role] })).token });
    for (const handle of [await logIn(name), await logIn('copy'), await logIn('json')]) {
      expect(await handle.get(mine)).toBe(1);
      await expect(handle.get(longer)).rejects.toMatchObject({ code: 'not-allowed' });
      await expect(handle.set(longer, 2)).rejects.toMatchObject({ code: 'not-allowed' });
      await expect(handle.count({ startsWith: [['org', 'acme']] })).rejects.toMatchObject({ code: 'not-allowed' });
    }
    expect(await (await logIn('family')).get(longer)).toBe(1);
  }));

it('a tenant’s role reads no other tenant while a restore has written the rows, but not the name of the tenants', async () => {
  const backup = await inCluster(({ db, raw }) =>
    prepare(db).then(() => takeBackup(raw, new MemoryDisk().folder('b'))),
  );
  await inCluster(
    async ({ db, raw, cluster }) => {
      const ann = await cluster.connect({ user: 'ann' });
      const longer = counter.in('acme', 'secret-region')(1);
      const range = { from: encodeKey(longer), to: `${encodeKey(longer)}\0` };
      const readAsRestore = (client) =>
        new RawCluster(routerOf(client), {}).forRestore().during({}, (now) => entriesIn(now.rows(range)));
      // With a node down, the restore writes by transactions.
      cluster.crash('n3');
      const refusing = vi
        .spyOn(SchemaService.prototype, 'onRequest')
        .mockImplementation((client, [, request]) =>
          client.send([Tag.failed, request, 'change-refused', 'interrupted']),
        );
      onTestFinished(() => refusing.mockRestore());
      await expect(restoreCluster(raw, backup)).rejects.toThrow('interrupted');
      refusing.mockRestore();
      expect(await readAsRestore(db)).toHaveLength(1);
      await expect(readAsRestore(ann)).rejects.toMatchObject({ code: 'not-allowed' });

      await restoreCluster(raw, backup);
      await expect(ann.get(longer)).rejects.toMatchObject({ code: 'not-allowed' });
      expect([await db.get(longer), await ann.count(org('acme'))]).toEqual([1, 0]);
    },
    { ...options, roles: { ...options.roles, acme: { read: [[['org', 'acme']]] } }, nodes: 3 },
  );
});

it('the role of a service for all tenants creates, migrates and erases them', () => {
  const all = [['org'], [['org']], featurePrefix('index', 'org/user')];
  return simulate(
    { nodes: apiNodes, roles: { all: { read: all, write: all } }, users: { app: ['all'] } },
    async ({ cluster }) => {
      const db = await cluster.connect({ user: 'app' });
      await db.set(own(1), { mail: 'ann' });
      expect(await db.count(user.by.mail.equals('ann'))).toBe(1);
      expect(await db.migrate(tenant('org').space('user', { version: 2 }))).toMatchObject({
        rows: 1,
        dropped: ['mail', 'team'],
      });
      expect(await db.erase(org('acme'))).toBe(1);
      expect(await db.deleteAll([['org', 'acme']], { everything: true })).toBe(1);
    },
  );
});

it('conflicts count for tenants and their spaces, as far as the viewer may read them', () =>
  simulate(options, async ({ db, cluster }) => {
    await prepare(db);
    const otto = await cluster.connect({ user: 'otto' });
    await contend(otto, counter.in('acme')(1), 3);
    await contend(db, counter.in('globex')(1), 5);
    await contend(db, [['cart', 'bob'], 'tea'], 2);
    expect(otto.stats.conflicts).toMatchObject({
      spaces: [{ space: 'org/counter', reruns: 2 }],
      tenants: [{ tenant: "[ 'org', 'acme' ]", reruns: 2 }],
    });
    const lines = describeStatus(await db.status(), { paint: (_color, text) => text });
    expect(lines).toContain('By space: org/counter (6), cart (1)');
    expect(lines).toContain('By tenant: ["org","globex"] (4), ["org","acme"] (2)');
    expect(conflictsIn(await otto.status(), describeKey)).toMatchObject({ spaces: [], tenants: [{ reruns: 2 }] });
  }));

it('the gateway creates no table over tenants, and an older table shows a tenant’s role no other tenant', () =>
  withGateway({ ...options, exported: [user] }, async ({ db, call }) => {
    const table = (name) => {
      const { KeySchema, AttributeDefinitions, ...rest } = tableNamed(name);
      KeySchema.push({ AttributeName: 'space', KeyType: 'RANGE' });
      AttributeDefinitions.push({ AttributeName: 'space', AttributeType: 'S' });
      return { KeySchema, AttributeDefinitions, ...rest };
    };
    await db.migrate(tenant('shop').space('item'));
    expect(JSON.stringify(await call('CreateTable', table('shop')))).toContain('shop is the name of tenants');
    await call('CreateTable', table('org'));
    await prepare(db);
    await db.access.setRole('tables', { read: tableRights('org').read.slice(-2) });
    const login = { 'x-amz-security-token': (await db.access.addUser('bob', { roles: ['acme', 'tables'] })).token };
    const requests = {
      Scan: {},
      GetItem: { Key: { id: { S: 'globex' }, space: { S: 'user' } } },
      Query: { KeyConditionExpression: 'id = :id', ExpressionAttributeValues: { ':id': { S: 'globex' } } },
    };
    for (const [operation, body] of Object.entries(requests))
      expect(JSON.stringify(await call(operation, { TableName: 'org', ...body }, login))).toContain('AccessDenied');
  }));

it('the history forgets an erased tenant, and the erasure stays', () =>
  simulate({ nodes: apiNodes, history: { windowMs: 5_000 } }, async ({ db, sleep }) => {
    const { version: at } = await db.set(own(1), { mail: 'ann' });
    await db.erase(org('acme'));
    const reads = [org('acme'), user.by.mail.equals('ann')].map((each) => () => db.list(each, { at }).toArray());
    for (const read of reads) expect(await read()).toHaveLength(1);
    await sleep(120_000);
    for (const read of [...reads, () => db.watch(org('acme'), { from: at - 1 }).next()])
      expect(await failureOf(read())).toMatchObject({ code: 'history-gone' });
    expect(await failureOf(db.set(own(1), {}))).toMatchObject({ code: 'tenant-erased' });
  }));
