/** Every call honours an option or refuses it. */
import { expect, it } from 'vitest';
import { space } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';

const user = space('user', { by: { name: (u) => u.name }, unique: ['name'] });
const name = user.by.name.equals('a');

const callsOf = (db, snapshot) => ({
  get: (o) => db.get('k', o),
  getMany: (o) => db.getMany(['k'], o),
  entry: (o) => db.entry('k', o),
  has: (o) => db.has('k', o),
  set: (o) => db.set('k', 1, o),
  'indexed set': (o) => db.set(user(1), {}, o),
  delete: (o) => db.delete('k', o),
  'indexed delete': (o) => db.delete(user(1), o),
  setIfAbsent: (o) => db.setIfAbsent('k', 1, o),
  setIfVersion: (o) => db.setIfVersion('k', 1, 1, o),
  deleteIfPresent: (o) => db.deleteIfPresent('k', o),
  deleteIfVersion: (o) => db.deleteIfVersion('k', 1, o),
  expire: (o) => db.expire('k', null, o),
  add: (o) => db.add('k', 1, o),
  transaction: (o) => db.transaction(() => {}, o),
  list: (o) => db.list(['k'], o).toArray(),
  first: (o) => db.first(name, o),
  page: (o) => db.page(['k'], Object.assign(o, { limit: 1 })),
  count: (o) => db.count(name, o),
  snapshot: (o) => db.snapshot(o),
  setMany: (o) => db.setMany([['k', 1]], o),
  deleteAll: (o) => db.deleteAll(['k'], o),
  'deleteAll of a lookup': (o) => db.deleteAll(name, o),
  watch: (o) => db.watch(['k'], o).next(),
  follow: (o) => db.follow(['k'], o).next(),
  reindex: (o) => db.reindex(user, o),
  'snapshot.get': (o) => snapshot.get('k', o),
  'snapshot.getMany': (o) => snapshot.getMany(['k'], o),
  'snapshot.has': (o) => snapshot.has('k', o),
  'snapshot.count': (o) => snapshot.count(['k'], o),
  status: (o) => db.status(o),
  explain: (o) => db.explain('n1:1:1', o),
  recent: (o) => db.recent(1, o),
  settle: (o) => db.settle('n1:1:1', 'abort', o),
  checkpoint: (o) => db.checkpoint('n1', 'p', o),
  recoveryPoints: (o) => db.recoveryPoints(o),
  removeRecoveryPoint: (o) => db.removeRecoveryPoint('n1', 'p', o),
  verify: (o) => db.verify(o),
  heal: (o) => db.heal(o),
  restart: (o) => db.restart('n1', o),
  restartAndWait: (o) => db.restartAndWait('n1', o),
  finishUpgrade: (o) => db.finishUpgrade(o),
  maintenance: (o) => db.maintenance({ nodes: ['n1'], forMs: 0 }, o),
  members: (o) => db.members(o),
  planChange: (o) => db.planChange({ remove: ['n1'] }, o),
  changeMembers: (o) => db.changeMembers({ remove: ['n1'] }, o),
  waitForChange: (o) => db.waitForChange(o),
  'access.users': (o) => db.access.users(o),
  'access.setRole': (o) => db.access.setRole('r', {}, o),
  'access.addUser': (o) => db.access.addUser('u', {}, o),
  'access.removeUser': (o) => db.access.removeUser('u', o),
  'auditLog.entries': (o) => db.auditLog.entries(o).next(),
  'auditLog.verify': (o) => db.auditLog.verify(o),
  'ledger.add': (o) => db.ledger.add('k', o),
  'ledger.history': (o) => db.ledger.history('k', o).next(),
  'ledger.root': (o) => db.ledger.root(o),
  'ledger.prove': (o) => db.ledger.prove('k', 1, o),
  'ledger.redact': (o) => db.ledger.redact('k', 1, Object.assign(o, { reason: 'r' })),
  'ledger.verify': (o) => db.ledger.verify(o),
  'ledger.blocks': (o) => db.ledger.blocks(o).next(),
});

it.each([
  ['an unknown option', () => ({ timeout: 5 }), /no option timeout/],
  ['a timeout that is not a number', () => ({ timeoutMs: '5' }), /timeoutMs/],
  ['an aborted signal', () => ({ signal: AbortSignal.abort() }), /AbortSignal/],
])('every call rejects %s', async (_, options, message) => {
  await simulate({ nodes: 1 }, async ({ db }) => {
    const snapshot = await db.snapshot();
    const others = [];
    for (const [method, call] of Object.entries(callsOf(db, snapshot))) {
      const attempt = async () => call(options());
      const outcome = await attempt().then(
        () => 'resolved',
        (error) => error.message,
      );
      if (!message.test(outcome)) others.push(`${method}: ${outcome}`);
    }
    expect(others).toEqual([]);
    await snapshot.close();
  });
});

it('the reads of a transaction accept the options that a helper also passes to db', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.set('k', 1);
    const read = (reader) => reader.get('k', { signal: new AbortController().signal, timeoutMs: 1_000 });
    expect(await db.transaction(read)).toBe(1);
  }));

it('a call refuses what it would ignore', async () => {
  await simulate({ nodes: 1 }, async ({ db }) => {
    await expect(db.get('k', AbortSignal.abort())).rejects.toThrow(/an object expected/);
    await expect(db.set('k', 1, new Date())).rejects.toThrow(/an object expected/);
    await expect(db.getMany('k')).rejects.toThrow(/keys: an array/);
    await expect(db.verify({ partitions: 3 })).rejects.toThrow(/partitions: an array/);
    await db.transaction((tx) => {
      for (const method of ['get', 'getMany', 'entry', 'has', 'delete'])
        expect(() => tx[method](['k'], { limit: 1 })).toThrow(`tx.${method} takes no options, so limit`);
      for (const method of ['next', 'count', 'first'])
        expect(() => tx[method](['k'], { limit: 1 })).toThrow('there is no option limit');
      for (const method of ['min', 'max', 'expire'])
        expect(() => tx[method]('k', 1, { expireInMs: 1 })).toThrow(`tx.${method} takes no options`);
      ['a', 'b'].forEach(tx.delete.bind(tx));
    });
  });
});
