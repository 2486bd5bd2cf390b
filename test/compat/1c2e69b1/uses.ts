/** Uses of the types that 0.6.0 added. */
import * as dtp from 'dtp-cluster';

export type { DroppedField, DuplicateValue, EraseOptions, FailingRow, NextOptions, PlainPart } from 'dtp-cluster';
export type { FamilyUsage, FeatureUsage, IndexUsage, Size, SpaceUsage, TenantUsage, UsageOptions } from 'dtp-cluster';

interface User {
  email: string;
  tags: string[];
  cents: number;
}

declare const User: dtp.Schema<User, User>;

const toCents: dtp.MigrationFunction = (old, key) => ({ ...old, cents: old.euros * 100, id: key });
const step: dtp.MigrationStep<'email'> = { convert: toCents, keepsIndexes: ['email'], dropFields: ['fax'] };
const migrations: dtp.Migrations<'email'> = { 2: null, 3: toCents, 4: step };

const user = dtp.space('user', User, {
  version: 4,
  migrations,
  by: {
    email: (row) => row.email.toLowerCase(),
    tag: (row) => new Set(row.tags),
    rich: (row, key) => [row.cents, key.length],
  },
  unique: ['email'],
});
const untyped = dtp.space<User>('guest', { version: 2, migrations: { 2: toCents }, by: { email: (row) => row.email } });

export async function migrate(db: dtp.Database, signal: AbortSignal): Promise<readonly string[]> {
  const options: dtp.MigrateOptions = {
    dropFields: ['fax'],
    onProgress: ({ phase, rows, rewritten }: dtp.MigrateProgress) => void [phase, rows + rewritten],
    signal,
  };
  const check: dtp.MigrationCheck = await db.migrate(user, { ...options, dryRun: true });
  const { built, dropped }: dtp.Migrated = await db.migrate(check.canMigrate ? user : untyped, options);
  return [...built, ...dropped, ...check.droppedFields.map(({ field }) => field)];
}

export function lookUp(db: dtp.Database, key: dtp.Key): Promise<number | undefined> {
  return db.transaction(async (tx) => {
    const row = await tx.first(user.by.email.equals('ann@example.com'));
    const count: number = await tx.count(user.by.rich.range({ start: await tx.next('number', { after: 7 }) }));
    return row === undefined ? (await tx.get(user.from(key)))?.cents : row.value.cents + count;
  });
}

const org: dtp.Tenant<[id: string]> = dtp.tenant<[id: string]>('org');
const memberOptions: dtp.TenantSpaceOptions<User, 'email'> = { by: { email: (row) => row.email }, global: ['email'] };
const member: dtp.TenantSpace<User, User, 'email', 'email', [id: string]> = org.space('member', User, memberOptions);
const ticket = org.space<{ status: string }>('ticket', { by: { status: (row) => row.status } }).withKey<[id: number]>();

export async function tenants(db: dtp.Database): Promise<number> {
  const acme: dtp.TenantSelector<[id: string]> = org('acme');
  const own: dtp.SpaceInTenant<User, User, 'email', [id: string], dtp.PlainPart[]> = member.in('acme');
  const key: dtp.TenantKey<[id: string], [id: number]> = ticket.in('acme')(17);
  const found = await db.first(member.by.email.equals('ann@example.com'));
  const tenantId: string = found?.key[0][1] ?? key[0][1];
  await db.migrate(member);
  await using snapshot = await db.snapshot({ tenant: org(tenantId) });
  const count = await db.transaction((tx) => tx.count(own.by.email.range()), { snapshot: acme });
  const usage: dtp.Usage = await db.usage({ tenant: acme });
  return count + usage.bytes + (await snapshot.count(own)) + (await db.erase(acme, { onProgress() {} }));
}

const unknownFields: dtp.UnknownFieldOptions = { unknownFields: 'refuse' };
const welcome = dtp.queue('welcome', User, unknownFields);
const approval = dtp.workflow(
  'approval',
  (wf): Promise<number | string> => wf.race([() => wf.now(), () => wf.step('ask', () => 'yes')]),
  { stopBranches: true },
);

export async function work(db: dtp.Database): Promise<readonly string[] | undefined> {
  db.work(welcome, (job) => void job.idempotencyKey.length);
  await db.skip((await db.queues.pauseAll()) + (await db.queues.resumeAll()));
  await db.flushBackup({ timeoutMs: 1_000 });
  await db.restore('series', { pauseWork: true, requireCleanEnd: true, requireConfirmedTime: true });
  const result = await db.workflowResult(approval, 'a');
  return result.status === 'compensated' && result.restored === true ? result.possibleUndos : undefined;
}
