/** Scripted checks of the audit log. Each returns its failures. */
import { TokenLogin } from '../../../client/wire/auth/login.ts';
import { committing } from '../access/requests.ts';
import { drawPlan } from '../plan/plan.ts';
import { runPlan } from '../run.ts';
import { AuditStage, recomputed } from './stage.ts';

const KiB = 1_024;

/** The admin chain of n2 has a start entry and 12 others. `expected`: the kind and first entry of the first problem. */
type Forgery = readonly [what: string, change: (audit: AuditStage) => void, expected: string];

const editing = (change: (lines: string[]) => string[]) => (audit: AuditStage) => audit.rewrite('n2', change);
const blamed = (lines: string[]): string[] =>
  lines.with(5, (lines[5] as string).replace('administrator', 'somebody else'));

function deleteFiles(audit: AuditStage, start: string): void {
  for (const name of [...audit.logsOf('n2').keys()]) if (name.startsWith(start)) audit.logsOf('n2').delete(name);
}

export const forgeries: readonly Forgery[] = [
  ['an edited entry', editing(blamed), 'altered 6'],
  ['a line that is no entry', editing((lines) => lines.with(3, 'nothing')), 'altered 4'],
  ['an inserted copy', editing((lines) => lines.toSpliced(4, 0, lines[3] as string)), 'altered 5'],
  ['a removed entry', editing((lines) => lines.toSpliced(5, 1)), 'missing 6'],
  ['removed first entries', editing((lines) => lines.slice(2)), 'missing 1'],
  ['a removed last entry', editing((lines) => lines.slice(0, -1)), 'rewritten 13'],
  ['a removed end', editing((lines) => lines.slice(0, 7)), 'rewritten 8'],
  ['an end that is hidden behind a zero', editing((lines) => lines.with(9, `\0${lines[9]}`)), 'rewritten 10'],
  ['an edit with recomputed hashes', editing((lines) => recomputed(blamed(lines))), 'rewritten 6'],
  ['a removal with recomputed hashes', editing((lines) => recomputed(lines.toSpliced(3, 2))), 'rewritten 4'],
  ['a deleted folder', (audit) => deleteFiles(audit, 'audit/'), 'deleted 1'],
  [
    'a shortened chain that does not grow',
    (audit) => audit.rewrite('n2', (lines) => lines.slice(0, 1), 'writes'),
    'shortened 2',
  ],
];

/** Changes the log of n2 in each way while it is down. The first problem must name the first bad entry. */
export async function tryForgeries(): Promise<string[]> {
  const audit = await AuditStage.open(256 * KiB);
  const { stage } = audit;
  await audit.act('n2', 6);
  await stage.ask(await stage.probe({ certificate: {}, node: 'n2' }), committing({ writes: [['account', 1]] }));
  await stage.world.runFor(200);
  const ids = stage.cluster.ids;
  const logs = ids.map((id) =>
    [...audit.logsOf(id)]
      .filter(([name]) => name.startsWith('audit/'))
      .map(([name, bytes]) => [name, Buffer.from(bytes)] as const),
  );
  const faults: string[] = [];
  for (const [what, change, expected] of [['nothing', () => {}, ''] as const, ...forgeries]) {
    // All logs go back, so that no node has heads of the previous forgery.
    ids.forEach((id, i) => {
      stage.cluster.crash(id, 10);
      for (const name of [...audit.logsOf(id).keys()]) if (name.startsWith('audit/')) audit.logsOf(id).delete(name);
      for (const [name, bytes] of logs[i] ?? []) audit.logsOf(id).set(name, Buffer.from(bytes));
    });
    change(audit);
    await stage.world.until(() => stage.cluster.nodes.size === ids.length);
    do await stage.world.runFor(200);
    while ((await stage.settle(stage.db.status())).some(({ reachable }) => !reachable));
    const { problems, complete } = await audit.verify();
    const found = problems
      .slice(0, 1)
      .map(({ kind, entry }) => `${kind} ${entry}`)
      .join();
    if (!complete || found !== expected || problems.some(({ node }) => node !== 'n2'))
      faults.push(
        `audit-verdict: ${what} gives ${JSON.stringify(problems.map(({ message }) => message))}, not ${expected}`,
      );
  }
  return [...faults, ...stage.cluster.failures];
}

/** Failed logins from many addresses must be counted, and must displace nothing. */
export async function tryFlood(): Promise<string[]> {
  const audit = await AuditStage.open(128 * KiB, { nodes: 1, replicationFactor: 1 });
  const { stage } = audit;
  const attempts = 200;
  await audit.act('n1', 2);
  const fail = (): Promise<unknown> => stage.probe({ login: new TokenLogin(`dtp_simulated_${'0'.repeat(64)}`) });
  await fail();
  const before = await audit.entries();
  for (let i = 1; i < attempts; i++) await fail();
  stage.db = await stage.connect({}, { certificate: {} });
  const after = await audit.entries({ onGap: () => {} });
  const displaced = before.filter(({ hash }) => !after.some((entry) => entry.hash === hash));
  const failed = after.filter(({ action, outcome }) => action === 'login' && outcome === 'refused');
  const counted = failed.reduce((sum, { details }) => sum + ((details['count'] as number | undefined) ?? 1), 0);
  return [
    ...(displaced.length > 0 ? [`audit-flood: ${displaced.length} entries were pushed out`] : []),
    ...(counted === attempts ? [] : [`audit-flood: ${counted} of ${attempts} failed logins are counted`]),
    ...stage.cluster.failures,
  ];
}

/** The other replicas commit a write while its coordinator's disk is slow. Then the coordinator dies. */
export async function trySlowEntry(): Promise<string[]> {
  const audit = await AuditStage.open(256 * KiB);
  const { stage } = audit;
  const probe = await stage.probe({ certificate: {}, node: 'n1' });
  const { faults } = stage.world.host('n1').disk;
  faults.delayMs = 500;
  await stage.ask(probe, committing({ writes: [['account', 1]] }));
  await audit.whileDown('n1', () => (faults.delayMs = 0));
  const isCommitted = (await stage.settle(stage.db.get(['account', 1]))) !== undefined;
  const entries = await audit.entries({ action: 'write', outcome: 'requested' });
  return isCommitted && entries.length === 1
    ? stage.cluster.failures
    : [`audit-gap: ${entries.length} entries; committed: ${isCommitted}`];
}

/** An ordinary run with crashes, in which all writes are audited. Files rotate in every other one. */
export async function tryAuditedCrashes(seed: number): Promise<readonly string[]> {
  const faults = ['crash', 'crash-all', 'crash-after-answer', 'slow-disk'];
  const plan = drawPlan({ seed, workload: 'counter', faults, nodes: 3, releases: 'present' });
  const audit = { bytesMax: (seed % 2 === 0 ? 64 : 4_096) * KiB, writes: [''] };
  const timing = { ...plan.shape.timing, tickIntervalMs: 30 };
  return (await runPlan({ ...plan, readers: [], crowds: [], shape: { ...plan.shape, timing, audit } })).failures;
}
