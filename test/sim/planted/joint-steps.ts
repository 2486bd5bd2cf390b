/** One joined transaction for each dangerous moment of the protocol. The bank reaches these moments only in some of its runs. */
import type { Branch, Database, Participant } from '../../../client/index.ts';
import { simulate, type SimulatedConnection, type Simulation } from '../../../node/testing/index.ts';

type Sql = Participant<SimulatedConnection>;
type Change = (branch: Branch<SimulatedConnection>) => Partial<Branch<SimulatedConnection>>;

function withBranches(real: Sql, change: Change): Sql {
  return {
    name: real.name,
    // Otherwise the kept decision would make up for a record that was deleted too early.
    keepDecisionsMs: 1,
    commit: (name) => real.commit(name),
    rollback: (name) => real.rollback(name),
    pending: (prefix) => real.pending(prefix),
    async begin(name, context) {
      const branch = await real.begin(name, context);
      return {
        handle: branch.handle,
        prepare: () => branch.prepare(),
        release: () => branch.release(),
        ...change(branch),
      };
    },
  };
}

function beforeFinish(participant: Sql, action: () => Promise<unknown>): Sql {
  const begin = participant.begin.bind(participant);
  participant.begin = async (name, context) => {
    const branch = await begin(name, context);
    const finish = branch.finish?.bind(branch);
    branch.finish = (decision) => action().then(() => finish?.(decision));
    return branch;
  };
  return participant;
}

const forgetful = (real: Sql): Sql => withBranches(real, (branch) => ({ finish: branch.finish?.bind(branch) }));

/** Each sets up its fault and returns the participant that the client joins. */
function momentsOf({ db, cluster, sleep }: Simulation): Record<string, (client: Database, real: Sql) => Sql> {
  const billing = cluster.database('billing');
  const recover = (): Promise<unknown> => db.participants.recover(forgetful(billing.participant(db)));
  const crashBeforeCommit = (restart: () => void) => (_client: Database, real: Sql) => {
    billing.once('before', 'commit', () => {
      billing.crash();
      restart();
    });
    return forgetful(real);
  };
  return {
    'the connection breaks before the commit': crashBeforeCommit(() => billing.restart()),
    'the database is down at the commit': crashBeforeCommit(() => void sleep(150).then(() => billing.restart())),
    'recovery rolls back before the decision': (_client, real) => {
      let runs = 0;
      return withBranches(real, (branch) => ({
        async prepare() {
          await branch.prepare();
          if (++runs > 1) return;
          await branch.release();
          await sleep(200);
          await recover();
        },
      }));
    },
    'recovery commits while the client holds the branch': (client, real) =>
      withBranches(real, () => ({
        async finish() {
          await recover();
          cluster.crashClient(client);
          return new Promise<never>(() => {});
        },
      })),
    'the answer to the decision is lost': (_client, real) =>
      withBranches(real, (branch) => ({
        async prepare() {
          await branch.prepare();
          cluster.partition(cluster.nodes, cluster.clients.slice(-1), 'one-way');
        },
        finish: async (decision) => branch.finish?.(decision),
      })),
    'recovery asks a deciding database just before its commit': (client) =>
      beforeFinish(billing.participant(client, { prepare: false }), () =>
        Promise.race([db.participants.recover(billing.participant(db, { prepare: false })), sleep(50)]),
      ),
  };
}

export async function tryJointSteps(seed: number): Promise<string[]> {
  const { result } = await simulate({ seed }, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    const billing = cluster.database('billing');
    const failures: string[] = [];
    for (const [moment, arrange] of Object.entries(momentsOf(simulation))) {
      const client = await cluster.connect();
      const participant = arrange(client, billing.participant(client));
      const transfer = client.transaction(
        async (tx) => {
          tx.add(moment, 1);
          await (await tx.join(participant)).add(moment, 1);
        },
        { timeoutMs: 1_000 },
      );
      await Promise.race([transfer.catch(() => {}), sleep(1_200)]);
      await sleep(500);
      cluster.crashClient(client);
      cluster.heal();
      await sleep(200);
      await db.participants.recover(billing.participant(db));
      const applied = [await db.get(moment), billing.get(moment)].map((count) => count ?? 0).join();
      if (applied !== '1,1') failures.push(`${moment}: applied ${applied} times`);
    }
    return failures;
  });
  return result;
}
