/** A refill and a join by blocks under bank transfers, with a SIGKILL of receiver and source in each phase. */
import { rmSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { eventually, useClusters } from '../harness.ts';
import { Machine, untilInPlace, untilView } from './machines.ts';
import { Transfers } from './transfers.ts';

const makeCluster = useClusters();
const rows = 12_000;
/** Copying and indexing are slow, so that each phase lasts long enough for a kill. */
const config = { partitions: 32, healing: { bytesPerSecondMax: 512 * 1_024 }, store: { checkpointSliceKeys: 8 } };

interface Status {
  readonly doubtful?: unknown;
  readonly lag?: { readonly keysPulled: number };
  readonly progress?: readonly { readonly what: string }[];
}

it('a refill and a join survive a kill in each phase', async () => {
  const cluster = await makeCluster({ nodes: 3, config });
  const [n1, n2, n3] = await Machine.founders(cluster);
  const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  onTestFinished(() => db.close());
  await untilInPlace(db, ['n1', 'n2', 'n3'], 3);
  for (let from = 0; from < rows; from += 500)
    await db.transaction((tx) => Array.from({ length: 500 }, (_, i) => tx.set(['row', from + i], 'x'.repeat(300))));
  const transfers = await Transfers.begin(db);

  const until = (what: string, { id }: Machine, holds: (status: Status) => boolean) =>
    eventually(
      `${id} ${what}`,
      async () => {
        const status = (await db.status({ timeoutMs: 1_000 })).find((node) => node.id === id && node.reachable);
        return status !== undefined && holds(status as Status);
      },
      120_000,
    );
  const isDoing = (what: string) => (status: Status) => status.progress?.some((work) => work.what === what) === true;
  const kill = async (machine: Machine, phase: string): Promise<void> => {
    await machine.kill();
    console.info(`killed ${machine.id} while ${phase}`);
    await machine.start();
  };
  const killInEachPhase = async (receiver: Machine): Promise<void> => {
    await until('copies', receiver, isDoing('catching up'));
    await kill(receiver, 'it copied');
    await until('copies again', receiver, isDoing('catching up'));
    await kill(n1, 'it sent blocks');
    await until('indexes', receiver, isDoing('indexing'));
    await kill(receiver, 'it indexed');
  };

  await transfers.underDtpAlone(async () => {
    await n3.kill();
    rmSync(n3.directory, { recursive: true });
    await n3.start();
    await killInEachPhase(n3);
    await until('resyncs', n3, (status) => Boolean(status.doubtful) && status.progress?.length === 0);
    await kill(n3, 'it resynced');
    await untilInPlace(db, ['n1', 'n2', 'n3'], 3);
  });

  const n4 = (await Machine.joining(cluster, 'n4', n2)).withFileOf(cluster);
  await n4.start();
  await killInEachPhase(n4);
  await untilView(db, 'a move is not settled', ({ moves }) => moves.some(({ isSettled }) => !isSettled));
  await kill(n4, 'it switched');
  await untilInPlace(db, ['n1', 'n2', 'n3', 'n4'], 3);
  await transfers.check(db);

  // Without n1, lists depend on the indexes of the two nodes that were filled by blocks.
  await n1.kill();
  expect(await db.count(['row'])).toBe(rows);
}, 900_000);
