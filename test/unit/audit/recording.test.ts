import { expect, it } from 'vitest';
import { entryInWords } from '../../../client/cli/output/audit-text.ts';
import { BypassedIndexes } from '../../../client/cli/data/bypassed-indexes.ts';
import { featurePrefix, space } from '../../../client/index.ts';
import { diagnose } from '../../../client/diagnosis/diagnose.ts';
import { TokenLogin } from '../../../client/wire/auth/login.ts';
import { Tag, tagNames } from '../../../client/wire/messages/messages.ts';
import { actionOf } from '../../../node/audit/actions.ts';
import { checkConfig } from '../../../node/config.ts';
import { Users } from '../../../node/access/users.ts';
import { matrix } from '../../sim/access/matrix.ts';
import { committing } from '../../sim/access/requests.ts';
import { AuditStage } from '../../sim/audit/stage.ts';

const KiB = 1_024;
const single = { nodes: 1, replicationFactor: 1 };
const brief = ({ user, action, outcome }) => `${user} ${action} ${outcome}`;

it('records every request that needs operate or admin', () => {
  const context = { users: () => new Users(0, null), prefixes: [], schemaVersionOf: () => 0 };
  const probe = { view: { epoch: 1, partitions: 4 }, session: { peer: {} }, number: 1, ticket: new Uint8Array(32) };
  const unrecorded = Object.entries(matrix)
    .filter(([name]) => !['get', 'read', 'commit', 'watch'].includes(name))
    .flatMap(([, cases]) => cases)
    .filter(([, , allowed]) => !allowed.includes('analyst'))
    .map(([, request]) => request(probe))
    .filter((message) => message[0] !== Tag.resolve || message.length === 8)
    .filter((message) => actionOf(message[0]).describe(message, context) === null);
  expect(unrecorded.map(([tag]) => tagNames.get(tag))).toEqual([]);
});

it('tells the checks for indexes from a refused list, and names the missing permission', async () => {
  const audit = await AuditStage.open(1_024 * KiB, single);
  const { db, settle } = audit.stage;
  await settle(db.access.setRole('clerk', { read: [['account']], write: [['account']] }));
  const { token } = await settle(db.access.addUser('ann', { roles: ['clerk'] }));
  const ann = await audit.stage.connect({ token });
  await settle(new BypassedIndexes([['account', 1]]).refuseUnknownIndexes(ann, false, {}));
  // The check of older commands needs a right on the index.
  await expect(settle(ann.list(featurePrefix('index', 'account')).toArray())).rejects.toThrow('has indexes');
  await settle(Promise.all([1, 2, 3].map((id) => ann.set(space('account')(id), 0))));
  const list = (selector) => settle(ann.list(selector, { keysOnly: true }).toArray());
  await expect(list({ startsWith: featurePrefix('index', 'account') })).rejects.toThrow(
    "may not read the rows of 'index:account' (dtp role set --feature).",
  );
  const refused = await audit.entries({ outcome: 'refused' });
  expect(refused.map(brief)).toEqual(['ann check-indexes refused', 'ann list refused']);

  await expect(list({ startsWith: [['account']] })).rejects.toThrow("the range that begins at [ [ 'account' ] ].");
  await expect(list({ start: ['account', 1] })).rejects.toThrow('must lie under one permitted prefix');
  await expect(settle(ann.workflows.list().next())).rejects.toThrow('every workflow (dtp role set --feature workflow)');
});

it('records logins, refusals and changes of users, without secrets, values or control characters', async () => {
  const audit = await AuditStage.open(1_024 * KiB, single);
  const { stage } = audit;
  const { db, settle } = stage;
  await settle(db.access.setRole('clerk', { read: [['account']], write: [['account']] }));
  const { token } = await settle(db.access.addUser('ann', { roles: ['clerk'] }));
  const ann = await stage.connect({ token });
  const nasty = 'x\u001b[2J\n\u009b\u202e"';
  await settle(ann.set(['account', nasty], 'the value'));
  await stage.world.runFor(5);
  await expect(settle(ann.get(['staff', nasty]))).rejects.toMatchObject({ code: 'not-allowed' });
  await expect(settle(ann.auditLog.verify())).rejects.toMatchObject({ code: 'not-allowed' });
  const claiming = (user) => ({
    claim: { user },
    salted: (_environment, _salt, _costs, done) => done(new Uint8Array(32)),
  });
  for (const login of [claiming('ann'), claiming('my password'), new TokenLogin(`dtp_simulated_${'1'.repeat(64)}`)])
    await stage.probe({ login });
  await settle(db.access.removeUser('ann'));

  const ofAnn = await audit.entries({ user: 'ann' });
  expect(ofAnn.map(brief)).toEqual(
    ['login done', 'write requested', 'write done', 'read refused', 'read-audit-log refused', 'login refused'].map(
      (words) => `ann ${words}`,
    ),
  );
  expect(ofAnn[2]).toMatchObject({
    address: 'host2',
    details: { keys: [['account', nasty]], request: ofAnn[1].number },
  });
  expect(
    (await audit.entries({ action: 'login', outcome: 'refused' })).map(({ user, details }) => [user, details.method]),
  ).toEqual([
    ['ann', 'password'],
    [undefined, 'password'],
    [undefined, 'token'],
  ]);
  expect(await audit.entries({ user: 'administrator', outcome: 'done', since: ofAnn[0].time })).toMatchObject([
    { action: 'remove-user', details: { name: 'ann' } },
  ]);
  expect(await audit.entries({ user: 'administrator', outcome: 'done', until: ofAnn[0].time })).toMatchObject([
    { action: 'login', details: { method: 'certificate' } },
    { action: 'set-role', details: { name: 'clerk', read: [['account']], admin: false } },
    { action: 'add-user', details: { name: 'ann', roles: ['clerk'], addedTokens: [ofAnn[0].details.tokenId] } },
  ]);
  const files = audit
    .filesOf('n1', '')
    .map((name) => String(audit.logsOf('n1').get(name)).replace(/\0+$/, ''))
    .join('');
  expect(files).toMatch(/^[ -~\n]+$/);
  expect(
    ['the value', 'my password', token.slice(-64), '1'.repeat(64)].filter((secret) => files.includes(secret)),
  ).toEqual([]);
  for (const entry of ofAnn) expect(entryInWords(entry, { paint: (_style, text) => text })).toMatch(/^[ -~]+$/);
});

it('records every written key under its prefixes, whichever call wrote it', async () => {
  const audit = await AuditStage.open(4_096 * KiB);
  const { db, settle } = audit.stage;
  const many = Array.from({ length: 300 }, (_, i) => ['account', 'many', i]);
  await settle(db.transaction((tx) => [...many, ['other', 1], 'accounting'].forEach((key) => tx.set(key, 1))));
  await settle(Promise.all([1, 2, 3].map(() => db.add(['account', 'sum'], 1))));
  await expect(settle(db.add(['account', 'sum'], 1, { max: 3 }))).rejects.toMatchObject({ code: 'bound-crossed' });
  await settle(db.expire(['account', 'sum'], { expireInMs: 60_000 }));
  await settle(db.deleteAll(['account', 'many']));
  const keysOf = async (action) =>
    (await audit.entries({ action, outcome: 'done' })).flatMap(({ details }) => details.keys);
  const sorted = (keys) => keys.map(String).sort();
  expect(sorted(await keysOf('write'))).toEqual(sorted([...many, ...Array(4).fill(['account', 'sum'])]));
  expect(sorted(await keysOf('delete'))).toEqual(sorted(many));
  expect(await audit.entries({ prefix: ['account', 'sum'], outcome: 'failed' })).toMatchObject([
    { details: { error: 'boundMax' } },
  ]);
});

it('does nothing before its entry is durable, and nothing if it cannot be written', async () => {
  const audit = await AuditStage.open(256 * KiB, single);
  const { world, db, settle } = audit.stage;
  const { faults } = world.host('n1').disk;
  const hasEntry = () => audit.filesOf('n1').some((name) => audit.logsOf('n1').get(name).includes('"restart"'));
  let hadEntry;
  audit.stage.cluster.nodes.get('n1').onRestart = () => (hadEntry = hasEntry());
  faults.delayMs = 300;
  await audit.stage.ask(await audit.stage.probe({ certificate: {} }), () => [Tag.restart, 0]);
  expect(hadEntry).toBe(true);

  // The files of the admin chain are allocated, but those of the writes are not.
  Object.assign(faults, { delayMs: 0, full: true });
  await audit.act('n1', 12);
  expect(audit.filesOf('n1')).toHaveLength(2);
  const refused = await audit.stage.ask(
    await audit.stage.probe({ certificate: {} }),
    committing({ writes: [['account', 1]] }),
  );
  expect(refused.slice(2)).toEqual(['unavailable', expect.stringContaining('cannot write its audit log')]);
  faults.readOnly = true;
  await expect(settle(db.removeRecoveryPoint('n1', 'any'))).rejects.toMatchObject({ code: 'disk-failed' });
  const problems = diagnose({ nodes: [...(await settle(db.status())), { id: 'n2', reachable: true }] });
  expect(problems.filter(({ id }) => id.startsWith('audit')).flatMap(({ details }) => details)).toEqual([
    expect.stringMatching(/^n1 cannot write its audit log/),
    'Requests to n2 are not recorded in the audit log',
  ]);
  expect(await audit.verify()).toMatchObject({
    intact: true,
    nodes: [{ reason: expect.stringContaining('cannot write') }],
  });

  Object.assign(faults, { full: false, readOnly: false });
  await world.runFor(2_000);
  expect(await settle(db.get(['account', 1]))).toBeUndefined();
  await settle(db.set(['account', 1], 1));
  expect(await audit.verify()).toMatchObject({ intact: true, nodes: [{ recording: true }] });
  expect((await audit.entries({ action: 'remove-recovery-point' })).at(-1).details.error).toBe('disk-failed');
});

it('does not let a reused request number pass off a commit as refused', async () => {
  const audit = await AuditStage.open(256 * KiB, single);
  const probe = await audit.stage.probe({ certificate: {} });
  const number = probe.say(committing({ writes: [['account', 1]] })(probe));
  probe.session.send([Tag.viewWanted, number]);
  await audit.stage.world.runFor(200);
  expect(await audit.stage.settle(audit.stage.db.get(['account', 1]))).toBe(1);
  expect((await audit.entries({ action: 'write' })).map(({ outcome }) => outcome)).toEqual(['requested', 'unknown']);
});

it('follows new entries through a restart, until the signal', async () => {
  const audit = await AuditStage.open(256 * KiB);
  const stop = new AbortController();
  const seen = [];
  const options = {
    follow: true,
    action: 'remove-recovery-point',
    signal: stop.signal,
    onGap: ({ kind }) => seen.push(kind),
  };
  const following = (async () => {
    for await (const { node, outcome } of audit.stage.db.auditLog.entries(options)) seen.push(`${node} ${outcome}`);
  })();
  await audit.act('n1', 1);
  await audit.stage.world.runFor(500);
  audit.stage.cluster.crash('n1', 1_000);
  await audit.stage.world.runFor(4_000);
  await audit.act('n1', 1);
  await audit.stage.world.runFor(500);
  stop.abort();
  await audit.stage.settle(following);
  expect(seen).toEqual(['n1 requested', 'n1 failed', 'unreachable', 'n1 requested', 'n1 failed']);
});

const usual = { bytesMax: 512 * KiB * KiB, writes: [] };

it.each([
  [{}, undefined],
  [{ login: 'required' }, usual],
  [{ login: 'optional', audit: false }, undefined],
  [{ audit: true }, usual],
  [{ audit: { writes: ['a', ['b', 'c'], []] } }, { ...usual, writes: ['\x02a\0', '\x02b\0\x02c\0', ''] }],
  [{ audit: { writes: 'a' } }, 'audit.writes'],
  [{ audit: { writes: [{}] } }, 'audit.writes[0]'],
  [{ audit: { bytesMax: 1_000 } }, 'audit.bytesMax'],
  [{ audit: 'yes' }, 'audit'],
])('reads the configuration %j', (settings, expected) => {
  const result = checkConfig({ cluster: 'shop', nodes: [{ id: 'n1', url: 'ws://127.0.0.1:7101' }], ...settings });
  expect('config' in result ? result.config.audit : result.faults[0].path).toEqual(expected);
});
