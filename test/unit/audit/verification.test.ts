import { expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { lostPut } from '../../../node/store/meta.ts';
import { withRows } from '../../../node/testing/faults/losses.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import { AuditStage, recomputed } from '../../sim/audit/stage.ts';
import { tryFlood, tryForgeries } from '../../sim/audit/trials.ts';

const KiB = 1_024;
const problemsIn = ({ problems }) =>
  problems.map(({ node, chain, kind, entry }) => `${node} ${chain} ${kind} ${entry}`);

it('names the first bad entry of every kind of forgery', async () => expect(await tryForgeries()).toEqual([]));

it('counts a flood of failed logins, which displaces nothing', async () => expect(await tryFlood()).toEqual([]));

it('tells a rotation from the deletion of the oldest file', async () => {
  const audit = await AuditStage.open(128 * KiB);
  await audit.act('n1', 60);
  const size = [...audit.logsOf('n1')].reduce(
    (sum, [name, { length }]) => sum + (name.startsWith('audit/admin') ? length : 0),
    0,
  );
  expect(size).toBe(16 * KiB);
  const [oldest] = await audit.entries({ node: 'n1', action: 'remove-recovery-point' });
  expect(oldest.number).toBeGreaterThan(50);
  expect(await audit.verify()).toMatchObject({ intact: true, complete: true, former: [] });
  audit.logsOf('n1').delete(audit.filesOf('n1')[0]);
  expect(problemsIn(await audit.verify())).toEqual([expect.stringMatching(/^n1 admin missing \d\d$/)]);
});

it('raises no alarm for a torn write, a restored recovery point, a new disk or a removed node', async () => {
  const audit = await AuditStage.open(256 * KiB, { nodes: 4, timing: { outcomeRetentionMs: 1_000 } });
  const { world, cluster, db, settle } = audit.stage;
  const { disk } = world.host('n2');
  const point = disk.image().table;
  await audit.act('n2', 3);
  await audit.whileDown('n2', () => {
    const file = audit.logsOf('n2').get(audit.filesOf('n2')[0]);
    file.write('{"number":8,"ti', file.indexOf(0));
    file.write('"}\n', file.indexOf(0) + 512);
  });
  await audit.whileDown('n2', () => {
    const logs = new Map([...disk.image().logs].filter(([name]) => name.startsWith('audit/')));
    cluster.restore('n2', { logs, table: withRows(point, [lostPut({ above: 0, why: 'it was restored' })]) });
  });
  const starts = await audit.entries({ node: 'n2', action: 'start' });
  expect(starts.map(({ details }) => [details.torn, details.dataLost])).toEqual([
    [undefined, undefined],
    [['admin'], undefined],
    [undefined, 'it was restored'],
  ]);
  expect(await audit.verify()).toMatchObject({ intact: true, complete: true, former: [] });

  await audit.whileDown('n2', () => cluster.wipe('n2'));
  const replaced = { node: 'n2', cause: 'disk-replaced', entries: expect.any(Number) };
  expect(await audit.verify()).toMatchObject({ intact: true, complete: true, former: [replaced] });

  await settle(db.changeMembers({ drain: ['n4'] }));
  await world.until(() => !cluster.ids.includes('n4'));
  await world.runFor(1_000);
  const verification = await audit.verify();
  expect(verification.nodes.filter(({ reachable }) => !reachable)).toEqual([]);
  expect(verification).toMatchObject({ intact: true, complete: true });
  expect(verification.former).toContainEqual({ node: 'n4', cause: 'node-removed', entries: expect.any(Number) });
  const [change] = await audit.entries({ action: 'change-members', outcome: 'done' });
  expect(change.details.members.map((member) => member.split(' ')[0])).toEqual(['n1', 'n2', 'n3']);
  expect(cluster.failures).toEqual([]);
});

it('says what it could not check: a node of 0.2.0, and one that is down', async () => {
  const releases = { ...allOf('present', 3), nodes: ['present', 'second', 'present'] };
  const audit = await AuditStage.open(256 * KiB, { releases });
  audit.stage.cluster.crash('n3', 60_000);
  await audit.stage.world.runFor(500);
  expect(await audit.verify()).toMatchObject({
    intact: true,
    complete: false,
    nodes: [
      { id: 'n1', recording: true, confirmedBy: [] },
      { id: 'n2', reachable: true, recording: false, reason: expect.stringContaining('release') },
      { id: 'n3', reachable: false },
    ],
  });
  await expect(audit.entries()).rejects.toMatchObject({ code: 'unreachable' });
  const gaps = [];
  expect(await audit.entries({ onGap: ({ node, kind }) => gaps.push(`${node} ${kind}`) })).not.toEqual([]);
  expect(gaps.sort()).toEqual(['n2 not-recording', 'n3 unreachable']);
  expect(audit.stage.cluster.failures).toEqual([]);
});

it.each([
  ['continues when a node comes back', 1_000, []],
  ['gives up a node that stays away', 600_000, ['n2']],
])('%s in the middle of a read', async (_name, downMs, lost) => {
  const audit = await AuditStage.open(64 * KiB);
  await audit.act('n2', 8);
  const crashAtSecondPage = () => {
    let pages = 0;
    const received = ({ to, message }) => {
      if (to === 'n2' && message[0] === Tag.auditLogWanted && message[2] === 'admin' && ++pages === 2)
        audit.stage.cluster.crash('n2', downMs);
    };
    audit.stage.cluster.rules.push({ received });
  };
  const ofN2 = { action: 'remove-recovery-point', node: 'n2' };
  const whole = await audit.entries(ofN2);
  const gaps = [];

  crashAtSecondPage();
  const entries = await audit.entries({ ...ofN2, onGap: ({ node }) => gaps.push(node) });
  expect(gaps).toEqual(lost);
  expect(entries.length === whole.length).toBe(lost.length === 0);

  crashAtSecondPage();
  const { intact, nodes } = await audit.verify();
  expect(nodes.filter(({ reachable }) => !reachable).map(({ id }) => id)).toEqual(lost);
  expect(intact).toBe(true);
});

it('reports no deletion if a disk is replaced between the reads of two chains', async () => {
  const audit = await AuditStage.open(256 * KiB);
  const { cluster, db, world, settle } = audit.stage;
  await audit.act('n2', 2);
  let isAsked = false;
  cluster.rules.push({
    sent({ to, message }) {
      isAsked ||= to === 'n2' && message[0] === Tag.auditLogWanted && message[2] === 'access';
    },
  });
  const verifying = db.auditLog.verify();
  await world.until(() => isAsked);
  await audit.whileDown('n2', () => cluster.wipe('n2'));

  const { problems, nodes } = await settle(verifying);
  expect(problems).toEqual([]);
  expect(nodes[1]).toMatchObject({ id: 'n2', reachable: false, reason: expect.stringContaining('another log') });
  const former = [{ node: 'n2', cause: 'disk-replaced' }];
  expect(await audit.verify()).toMatchObject({ intact: true, complete: true, former });
});

it('checks a single node against saved heads, and can ignore a settled incident', async () => {
  const audit = await AuditStage.open(256 * KiB, { nodes: 1, replicationFactor: 1 });
  await audit.act('n1', 3);
  const { heads } = await audit.verify();
  await audit.whileDown('n1', () => audit.rewrite('n1', (lines) => recomputed(lines.toSpliced(1, 2))));
  expect(await audit.verify()).toMatchObject({ intact: true, nodes: [{ confirmedBy: [] }] });
  expect(problemsIn(await audit.verify({ heads }))).toEqual(['n1 admin shortened 7']);

  await audit.whileDown('n1', () => audit.rewrite('n1', (lines) => lines.with(1, lines[1].replace('point', 'other'))));
  const since = (await audit.entries()).at(-1).time;
  expect(problemsIn(await audit.verify())).toEqual(['n1 admin altered 2']);
  expect(problemsIn(await audit.verify({ since }))).toEqual([]);
});
