/** Uses of the types that 0.2.0 added, in strict mode. types.test.ts compiles this file; it is never run. */
import { connect, space, upgradeIn } from 'dtp-cluster';
import type * as dtp from 'dtp-cluster';
import { simulate, type SimulateOptions } from 'dtp-cluster/testing';

declare const db: dtp.Database;
declare const signal: AbortSignal;
declare const schema: dtp.Schema<{ to: string; tries?: number }, { to: string; tries: number }>;
const call = { timeoutMs: 5, signal };

export async function connecting(): Promise<dtp.Database[]> {
  const tls: dtp.TlsOptions = {
    authority: 'authority.pem',
    certificate: new Uint8Array(),
    key: 'key.pem',
    minVersion: 'TLSv1.3',
    allowPlain: false,
  };
  return Promise.all([connect(), connect({ tls, token: 't' }), connect({ user: 'ann', password: 'p' })]);
}

export async function typedKeys(): Promise<unknown[]> {
  const account: dtp.Space<{ balance: bigint }> = space<{ balance: bigint }>('account');
  const key: dtp.TypedKey<{ balance: bigint }> = account('alice');
  const family: dtp.Key = [['order', 'bob'], 17];
  const mail = space('mail', schema);
  const counter = space<number>('counter');
  const expiry: dtp.Expiry = { expireInMs: 5 };
  const options: dtp.SetOptions = { expireAt: new Date(), protocol: '2pc', ...call };
  const written: dtp.Written = await db.set(mail(1), { to: 'ann' }, options);
  // @ts-expect-error The value must have the type of its space.
  await db.set(key, { balance: 1 });
  const balance: bigint | undefined = (await db.get(key))?.balance;
  const [first, second] = await db.getMany([key, mail.family('a')(1)]);
  const due: Date | undefined = (await db.entry(key))?.expiresAt;
  const next: number = await db.transaction(async (tx) => {
    tx.set(key, { balance: (await tx.get(key))?.balance ?? 0n }, expiry);
    tx.add(counter(1), 1, { max: 5, expireInMs: 5 });
    return tx.next(counter(2));
  });
  return [family, written.version, balance, first?.balance, second?.tries, due, next];
}

export async function ranges(): Promise<unknown[]> {
  const bobs = space<{ item: string }>('order').family('bob');
  const typed: dtp.TypedSelector<{ item: string }> = { prefix: bobs, start: bobs(17) };
  const selector: dtp.Selector = { prefix: ['a'], startsWith: 'a', start: ['a', 1], end: ['a', 2] };
  const instants: dtp.ReadTimestamp[] = [1, new Date(), 'now'];
  const partitions: dtp.Share = [0, 512];
  const counting: dtp.CountOptions = { at: instants[0], partitions, ...call };
  const rowOptions: dtp.RowOptions = { limit: 1, reverse: true, keysOnly: false, pageSize: 5 };
  const listing: dtp.ListOptions = { ...counting, ...rowOptions, cursor: 'c' };
  const list: dtp.Listing<dtp.Row<number>> = db.list<number>(selector, listing);
  const seen: unknown[] = [list.at satisfies number | undefined, list.cursor satisfies string | undefined];
  for await (const { key, value, version, expiresAt } of db.list(typed)) seen.push(key, value.item, version, expiresAt);
  const keys: dtp.Row<undefined>[] = await db.list([], { keysOnly: true }).toArray();
  const count: number = await db.count(selector, counting);
  await db.transaction(async (tx) => {
    const rows: dtp.Rows<dtp.Row<string>> = tx.list<string>(selector, rowOptions);
    seen.push(await rows.toArray(), (await tx.count(bobs)) + 1);
  });
  const at: dtp.SnapshotOptions = { at: new Date(), ...call };
  await using past: dtp.Snapshot = await db.snapshot(at);
  seen.push(past.at + past.time.getTime(), (await past.get(bobs(1)))?.item, await past.getMany<number>(['a']));
  seen.push((await past.entry('a'))?.version, await past.list(bobs, rowOptions).toArray(), await past.count([]));
  const clearing: dtp.DeleteAllOptions = { dryRun: true, everything: true, onProgress: (n: number) => void n, ...call };
  const deleted: number = await db.deleteAll([], clearing);

  const watching: dtp.WatchOptions = { from: 'cursor', partitions, keysOnly: false, heartbeatMs: 5, ...call };
  await using watch: dtp.Watch<number> = db.watch<number>(selector, watching);
  await watch.ready;
  for await (const batch of watch) {
    const { version, cursor, changes }: dtp.ChangeBatch<number> = batch;
    const change: dtp.Change<number> | undefined = changes[0];
    seen.push(version, cursor, watch.cursor, change?.deleted === false ? change.value + 1 : change?.expired);
  }
  await watch.close();
  return [seen, keys, count, deleted];
}

export async function access(): Promise<unknown[]> {
  const access: dtp.Access = db.access;
  const prefix: dtp.Prefix = ['shop'];
  const rights: dtp.RoleRights = { read: [prefix], write: [prefix], operate: true, admin: false };
  const user: dtp.NewUser = { roles: ['shop'], password: 'p', certificate: true };
  const change: dtp.UserChange = { roles: [], password: null, certificate: 'new' };
  const tokens: dtp.NewToken[] = [await access.addUser('robot'), await access.addToken('robot', call)];
  const changes: dtp.AccessChange[] = [
    await access.setRole('shop', rights, call),
    await access.addUser('ann', user, call),
    await access.changeUser('ann', change, call),
    await access.revokeToken('robot', tokens[0]?.id ?? '', call),
    await access.removeUser('ann', call),
    await access.removeRole('shop', call),
    await access.import((await access.export(call)) ?? new Uint8Array(), call),
  ];
  const [role]: dtp.Role[] = await access.roles(call);
  const [known]: dtp.User[] = await access.users(call);
  return [tokens[0]?.token, changes[0]?.unconfirmed, role?.read, known?.hasPassword, known?.tokens[0]?.madeAt];
}

export async function operating(): Promise<unknown[]> {
  const joining: dtp.JoiningNode = { id: 'n4', url: 'ws://n4:7101', weight: 1, zone: null };
  const shape: dtp.ShapeChangeRequest = {
    join: [joining],
    drain: ['n1'],
    dead: ['n2'],
    replicas: 3,
    placement: 'chain',
  };
  const requests: dtp.ChangeRequest[] = [
    shape,
    { weights: { n1: 2 }, zones: { n1: null } },
    { replace: 'n1', url: 'u' },
  ];
  const plan: dtp.ChangePlan = await db.planChange(requests[0] ?? { abort: true }, call);
  const share: dtp.NodePlan | undefined = plan.nodes[0];
  const views: dtp.VersionedView[] = [await db.members(call), await db.changeMembers(plan, call)];
  const onProgress = ({ moves, waitsFor }: dtp.ChangeProgress): void => void [moves?.done, moves?.total, waitsFor];
  const waiting: dtp.WaitForChangeOptions = { gone: ['n1'], onProgress, signal };
  const view: dtp.FullView = await db.waitForChange(waiting);
  const member: dtp.FullMember | undefined = view.members[0];

  const order: dtp.RestartOrder = db.restartOrder();
  const restarting: dtp.RestartAndWaitOptions = { onProgress: (n: number, what: string) => void [n, what], ...call };
  const restarted: dtp.Restarted = await db.restartAndWait('n1', restarting);
  const status: dtp.NodeStatus = await db.restart('n1', call);
  const level: dtp.NodeLevel | undefined = status.level;
  const history: dtp.NodeHistory | null | undefined = status.history;
  const membership: dtp.ChangeStatus | undefined = status.membership;
  const work: dtp.Work | undefined = status.progress?.[0];
  const upgrades: dtp.Upgrade[] = [upgradeIn([status]), await db.finishUpgrade(call)];
  const release: dtp.NodeRelease | undefined = upgrades[0]?.nodes[0];
  return [
    [plan.partitions, plan.copies, plan.remarks, plan.shape.replicationFactor, share?.gains, share?.loses],
    [views[0]?.version, view.change?.moves, view.placement, view.gone, member?.state, member?.formerUrls],
    [order.nodes, order.callsWait, restarted.incarnation, restarted.tookMs, status.version, status.dataBytes],
    [level?.cluster, level?.program, history?.readableFrom, history?.largeFamilies, work?.done, work?.unit],
    [membership?.isSteward, membership?.toCopy, upgrades[0]?.heldBackBy, upgrades[0]?.risesInMs, release?.version],
  ];
}

export async function testing(): Promise<Date> {
  const options: SimulateOptions = {
    gathering: true,
    history: { windowMs: 1, bytesMax: 1 },
    roles: { shop: { read: [['shop']] } },
    users: { checkout: ['shop'] },
  };
  const { result } = await simulate(options, ({ cluster, date }) => cluster.connect({ user: 'checkout' }).then(date));
  return result;
}
