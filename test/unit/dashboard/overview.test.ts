/** What the dashboard derives from the nodes' reports. */
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { diagnose } from '../../../client/diagnosis/diagnose.ts';
import { Charts } from '../../../client/dashboard/charts.ts';
import { Operations } from '../../../client/dashboard/operations.ts';
import { ReplicaGroups } from '../../../client/diagnosis/replicas.ts';
import { readManual } from '../../../dist/client/dashboard/manual.js';

const ids = ['n1', 'n2', 'n3', 'n4'];
/** Four partitions, each on three consecutive nodes. */
const groups = new ReplicaGroups({ members: [], partitions: 4, replicationFactor: 3 }, (partition) =>
  [0, 1, 2].map((at) => ids[(partition + at) % 4]),
);
const down = { reachable: false, reason: 'connection refused' };

function attentionTo(changes: Record<string, object>) {
  const peers = ids.map((id) => ({ id, up: changes[id] !== down }));
  const nodes = ids.map((id) => ({
    id,
    ...(changes[id] === down ? down : { reachable: true, peers, ...changes[id] }),
  }));
  return diagnose({ nodes, groups }).map(({ level, title, meaning }) => `${level}: ${title}. ${meaning}`);
}

describe('attention', () => {
  const full = { disk: { state: 'failing', part: 'journal', problem: 'ENOSPC', refusal: 'full' } };
  const blocked = {
    count: 1,
    first: [{ transaction: 'n4:1:2', protocol: '2pc', waitsFor: ['n4'], sinceMs: 1, keys: 1 }],
  };

  it.each([
    [{}, []],
    [
      { n2: down },
      [/^critical: n2 is down. Reads and writes continue.*One more failure can make 3 of 4 partitions unavailable/],
    ],
    [{ n1: down, n2: down }, [/^critical: n1, n2 are down. Writes fail in 2 of 4 partitions/]],
    [{ n1: down, n2: down, n3: down, n4: down }, [/No node answers/]],
    [
      { n1: down, n2: full },
      [/n1 is down. Writes fail in 2 of 4/, /^critical: The disk of n2 rejects writes. Writes fail in 2 of 4/],
    ],
    [{ n1: { activity: { freeBytes: 2 ** 20 } } }, [/^warning: n1 has only 1.0 MiB/]],
    [{ n3: { doubtful: { partitions: 1 } } }, [/^warning: n3 is resyncing. Reads and writes continue/]],
    [
      { n2: down, n3: { doubtful: { partitions: 1 } } },
      [/n2 is down. Calls can fail in 2 of 4/, /^critical: n3 is resyncing/],
    ],
    [{ n2: { reachable: false, reason: 'no answer' } }, [/^warning: There is no answer from n2/]],
    [{ n1: { peers: [{ id: 'n2', up: false }] } }, [/^warning: Running nodes are not connected/]],
    [{ n4: down, n1: { transactions: { blocked } } }, [/n4 is down/, /^critical: Transactions are blocked/]],
    [{ n1: { loading: { phase: 'loading' } } }, [/^critical: A restore or bulk import has closed the cluster/]],
    [{ n1: { lag: { sameVersionDiffers: 1 } } }, [/^critical: Replicas contradict/]],
    [{ n1: { lag: { lastAgreementMs: 1e6 } } }, [/^warning: Replicas lag/]],
    [{ n1: { lag: { lastAgreementMs: 1e6 } }, n2: down }, [/n2 is down/]],
    [{ n1: { disk: { damagedRows: 1 } } }, [/corrupt data/]],
    [{ n1: { clients: 95, clientsMax: 100 } }, [/client limit/]],
    [{ n1: { encryption: { keyId: 'a' } } }, [/Encryption at rest is incomplete/]],
    [
      { n1: { audit: { error: 'EIO', tamperedFiles: 1 } } },
      [/^critical.*cannot be written/, /^critical.*was changed/, /keep no audit log/],
    ],
    [{ n1: { backup: { atMs: null, ageMs: 1e8 } } }, [/no recent backup/]],
    [{ n1: { backup: { atMs: null, ageMs: 1e8 } }, n2: { backup: { atMs: 1, ageMs: 1 } } }, []],
    [{ n1: { port: { isExposed: true, tls: null } } }, [/^warning: TLS needs attention/]],
  ])('for %j', (changes, expected) => {
    expect(attentionTo(changes)).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
  });

  it('advises a restore only if there is no replica to resync from', () => {
    const nodes = ids.map((id) => ({ id, reachable: true, doubtful: { partitions: 1 } }));
    const advises = (state) => diagnose(state).some(({ details }) => /restore a backup/.test(details.join()));
    expect([advises({ nodes: nodes.slice(0, 1) }), advises({ nodes, groups })]).toEqual([true, false]);
  });

  it('ignores a brief recovery', () => {
    const after = (inDoubtForMs: number) => attentionTo({ n1: { transactions: { inDoubtForMs } } });
    expect([after(1_000), after(3_000)]).toEqual([[], [expect.stringContaining('in doubt')]]);
  });

  it('links only to sections that the manual has', async () => {
    const links = readdirSync('client/diagnosis')
      .map((name) => readFileSync(`client/diagnosis/${name}`, 'utf8'))
      .join()
      .match(/[\w-]+\.md#[\w-]+/g);
    expect(links.length).toBeGreaterThan(10);
    for (const link of links)
      expect([link, (await readManual(link))?.markdown]).toEqual([link, expect.stringMatching(/\S/)]);
    for (const link of ['../README.md#limits', 'errors.md#none', 'none.md#none'])
      expect(await readManual(link)).toBeNull();
  });
});

describe('the charts', () => {
  const sample = (atMs: number, fields: object) => ({
    ...{
      atMs,
      durationMs: 1_000,
      commits: 0,
      aborts: 0,
      reads: 0,
      errors: 0,
      cpuMs: 0,
      commitLatency: [],
      flushLatency: [],
    },
    ...fields,
  });

  it('add up nodes whose clocks differ, and take quantiles over all their commits', () => {
    const charts = new Charts();
    charts.add(
      'n1',
      { wallMs: 100_600, samples: [sample(100_400, { commits: 98, cpuMs: 250, commitLatency: [98] })] },
      100_600,
    );
    charts.add(
      'n2',
      { wallMs: 160_600, samples: [sample(160_100, { commits: 2, commitLatency: [0, 0, 0, 2] })] },
      100_600,
    );
    expect(charts.takeChanges(101_000)).toEqual([]);
    expect(charts.takeChanges(102_000)).toMatchObject([
      { at: 100, commits: 100, commitP50: 0.05, commitP99: 0.75, cpuPercent: { n1: 25, n2: 0 } },
    ]);
    expect([charts.takeChanges(103_000), charts.all.length]).toEqual([[], 1]);
    charts.takeChanges(401_000);
    expect(charts.all).toEqual([]);
  });

  it('spread the sample of an idle node over its seconds', () => {
    const charts = new Charts();
    charts.add('n1', { wallMs: 1e9, samples: [sample(1e9, { durationMs: 1e8, reads: 1e5 })] }, 1e9);
    expect(charts.takeChanges(1e9).map(({ reads }) => reads)).toEqual(Array(299).fill(1));
  });
});

it('estimates the time that operations have left', () => {
  const operations = new Operations();
  const at = (nowMs: number, done: number, partitions: number) =>
    operations.update(
      [{ id: 'n1', progress: [{ what: 'copying', done, total: 100, unit: 'bytes' }], doubtful: { partitions } }],
      nowMs,
    );
  expect(at(0, 10, 64).map(({ leftMs }) => leftMs)).toEqual([null, null]);
  expect(at(2_000, 20, 48)).toMatchObject([
    { done: 20, leftMs: 16_000 },
    { what: 'n1: resyncing', done: 16, total: 64, leftMs: 6_000 },
  ]);
});
