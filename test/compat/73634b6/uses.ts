/**
 * Uses of the types, as programs have them that are compiled in strict mode. It is compiled and never run: by `npm run build`, and by
 * types.test.ts against what the package declares.
 */
import {
  BoundCrossed,
  commitProtocols,
  connect,
  Database,
  DtpError,
  errorCodes,
  limits,
  nodeFlags,
  TransactionOutcomeUnknown,
  type Bounds,
  type ClientStats,
  type CommitProtocol,
  type ConnectOptions,
  type ErrorCode,
  type Key,
  type KeyPart,
  type NodeRecoveryPoints,
  type NodeStatus,
  type NodeVerification,
  type OperationOptions,
  type PartitionDivergence,
  type RecoveryPoint,
  type ReplicaFaults,
  type Settled,
  type Trace,
  type TraceDecision,
  type TraceEvent,
  type TraceMessage,
  type TraceVote,
  type TraceEventKind,
  type Transaction,
  type TransactionOptions,
  type TransactionSummary,
  type Verification,
  type VerifyOptions,
  type VersionedValue,
  type WriteOptions,
  type Written,
} from 'dtp-cluster';
import {
  seeds,
  simulate,
  SimulationFailed,
  type ChaosLevel,
  type ClientOptions,
  type Random,
  type SimulateOptions,
  type Simulation,
  type SimulationReport,
  type TestCluster,
} from 'dtp-cluster/testing';

interface Account {
  readonly owner: string;
  readonly balance: bigint;
}

const options: ConnectOptions = {
  nodes: ['ws://127.0.0.1:7101'],
  cluster: 'shop',
  connectTimeoutMs: 1,
  timeoutMs: undefined,
  maxAttempts: 1,
  protocol: 'dtp',
  cacheBytes: 0,
};

export async function singleKeys(db: Database): Promise<string> {
  const key: Key = ['account', 1, 2n, true, new Uint8Array(1)];
  const part: KeyPart = 'alice';
  const operation: OperationOptions = { timeoutMs: 1_000, signal: AbortSignal.timeout(5) };
  const write: WriteOptions = { ...operation, protocol: '2pc' };
  const unknown: unknown = await db.get(key);
  const account: Account | undefined = await db.get<Account | undefined>(['account', part], operation);
  const [first, second]: (Account | undefined)[] = await db.getMany<Account | undefined>([key, 'b'] as const, {
    ...write,
    maxAttempts: 3,
  });
  const entry: VersionedValue<Account> | undefined = await db.entry<Account>(key);
  const written: Written = await db.set(key, { owner: 'a', balance: 1n }, write);
  const { version, transaction }: { version: number; transaction: string } = await db.delete(key);
  const balances: (bigint | undefined)[] = [account, first, second, entry?.value].map((each) => each?.balance);
  return `${String(unknown)} ${balances.join()} ${written.version < version} ${transaction}`;
}

async function deposit(tx: Transaction, id: string, amount: bigint): Promise<bigint> {
  const { balance } = await tx.get<Account>(['account', id]);
  tx.set(['account', id], { owner: id, balance: balance + amount } satisfies Account);
  return balance + amount;
}

export async function transactions(db: Database): Promise<number> {
  const tried: TransactionOptions = { maxAttempts: 5, timeoutMs: 1_000, protocol: commitProtocols[0] };
  const balance: bigint = await db.transaction((tx) => deposit(tx, 'alice', 10n), tried);
  const nothing: void = await db.transaction((tx) => {
    const bounds: Bounds<number> = { min: 0 };
    tx.add(['stock', 'apples'], -3, bounds);
    tx.add('total', 3n, { max: 10n });
    tx.min('lowest', 1);
    tx.max('highest', 1n);
    tx.delete('old');
  });
  const sum: number = await db.transaction(async (tx) => {
    const numbers: number[] = await tx.getMany<number>(['a', 'b']);
    const entry: VersionedValue<number> | undefined = await tx.entry<number>('c');
    return numbers.reduce((total, each) => total + each, entry?.value ?? 0);
  });
  const name: string | undefined = await db.transaction((tx) => tx).then((tx) => tx.name);
  return Number(balance) + sum + (name ?? String(nothing)).length;
}

export function errors(error: unknown): string {
  if (error instanceof BoundCrossed) return String(error.details['bound']);
  if (error instanceof TransactionOutcomeUnknown) return error.message;
  if (!(error instanceof DtpError)) throw error;
  const code: ErrorCode = error.code;
  const facts: boolean = error.definite && error.retryable && errorCodes[code].retryable;
  switch (error.code) {
    case 'conflict':
    case 'deadline-exceeded':
    case 'unreachable':
    case 'unavailable':
    case 'overloaded':
      return `${facts} ${error.advice}`;
    default:
      return new DtpError('invalid-argument', 'why', { key: 1 }).name;
  }
}

export async function operating(): Promise<unknown[]> {
  await using db = await connect(options);
  const status: NodeStatus[] = await db.status();
  const urls: string[] = status
    .filter((node) => node.reachable || node.reason !== undefined)
    .map(({ id, url }) => id + url);
  const story: Trace = await db.explain('n1:1:1');
  const recent: TransactionSummary[] = await db.recent(5);
  type Told = readonly [TraceEventKind, TraceMessage | undefined, TraceVote | undefined, TraceDecision | undefined];
  const told = ({ what, message, vote, decision }: TraceEvent): Told => [what, message, vote, decision];
  const look: VerifyOptions = { partitions: [1], onProgress: (read: number, of: number) => void (read / of) };
  const found: Verification = await db.verify(look);
  const nodes: readonly NodeVerification[] = found.nodes;
  const divergent: readonly PartitionDivergence[] = found.divergent;
  const faults: ReplicaFaults | undefined = divergent[0]?.replicas['n1'];
  const point: RecoveryPoint = await db.checkpoint('n1', 'name');
  const points: NodeRecoveryPoints[] = await db.recoveryPoints();
  const left: RecoveryPoint[] = await db.removeRecoveryPoint('n1', 'name');
  const settled: Settled = await db.settle('n1:1:1', 'commit');
  const version: number = settled.outcome === 'committed' ? settled.version : 0;
  const { attempts, retries, lost, resolved }: ClientStats = db.stats;
  const protocols: readonly CommitProtocol[] = commitProtocols;
  const flags: readonly string[] = nodeFlags;
  const most: number = limits.valueBytesMax;
  await db.heal();
  await db.close();
  return [
    urls,
    story.events.map(told),
    recent[0]?.outcome,
    nodes[0]?.keys,
    faults?.missing,
    point.takenAt.getTime(),
    points[0]?.points,
    left.length,
    version,
    attempts + retries + lost + resolved,
    protocols,
    flags,
    most,
  ];
}

export async function testing(): Promise<number> {
  const level: ChaosLevel = 'light';
  const client: ClientOptions = { name: 'shop', timeoutMs: 5 };
  const how: SimulateOptions = {
    seed: 'x',
    nodes: 3,
    replicationFactor: 3,
    chaos: level,
    simulatedMsMax: 1,
    stepsMax: 1,
  };
  const scene = async ({ db, cluster, sleep, now, random, log }: Simulation): Promise<number> => {
    const shop: Database = await cluster.connect(client);
    const all: TestCluster = cluster;
    const chance: Random = random;
    const killed: Promise<void> = all.crashAt('n1', 'send decide', { nth: 1, when: 'after' });
    all.partition(['n1'], ['n2'], 'one-way').heal();
    await Promise.all([killed, sleep(5), shop.set('a', chance.pick([1, 2])), all.calm()]);
    log(`${now()}`);
    return db.get<number>('a');
  };
  const reports: SimulationReport<number>[] = await seeds(5, (seed) => simulate({ ...how, seed }, scene), { from: 5 });
  return reports.reduce((sum, { result, simulatedMs, steps }) => sum + result + simulatedMs + steps, 0);
}

export const seedOf = (error: unknown): string | number | null =>
  error instanceof SimulationFailed ? error.seed : null;
