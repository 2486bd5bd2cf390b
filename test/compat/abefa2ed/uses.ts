/** Uses of the types that 0.7.0 added. */
import * as dtp from 'dtp-cluster';

export type { FieldName, IndexDefinition, IndexField, IndexFields, KeyOfId, TypedLookup } from 'dtp-cluster';
export type { Filter, FinishedSaga, FirstOptions, StatusPageOptions, TypesOfOwnFields } from 'dtp-cluster';

interface User {
  email: string;
  shop: string;
  rank: number;
  tags: string[];
}

declare const User: dtp.Schema<User, User>;

const user = dtp.space('user', User, {
  version: 1,
  by: { email: { lowerCase: 'email' }, rank: ['shop', 'rank'], tag: { each: 'tags' } },
  unique: ['email'],
});

export async function rows(db: dtp.Database, options: dtp.InsertOptions): Promise<number> {
  const key = await db.insert(user, { email: 'ann@example.com', shop: 'north', rank: 1, tags: [] }, options);
  const patch: dtp.Patch<User> = { rank: 2 };
  const promote: dtp.Update<User> = (row) => ({ ...row, rank: row.rank + 1 });
  const changed: User = await db.update(key, patch);
  await db.transaction((tx) => tx.update(tx.insert(user, changed), promote));
  await db.migrate([user]);
  const first = await db.first(user.by.rank.equals('north', 2), { where: (row) => row.tags.length === 0 });
  return (first?.value.rank ?? 0) + (await db.count(user.by.tag.equals('vip'), { where: (row) => row.rank > 1 }));
}

export async function pages(db: dtp.Database, sagas: dtp.SagaPageOptions): Promise<(Date | null)[]> {
  const options: dtp.RunPageOptions = { workflow: 'approval', status: 'waiting', limit: 10 };
  const runs: dtp.StatusPage<dtp.ListedRun> = await db.workflows.page(options);
  const page: dtp.StatusPage<dtp.ListedSaga> = await db.sagaPage({ ...sagas, cursor: runs.next ?? null });
  db.work(dtp.queue('mail'), () => {}, { outageMs: 1_000 });
  return page.isScanning ? [] : page.runs.map(({ startedAt }) => startedAt);
}
