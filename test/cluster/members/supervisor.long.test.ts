/** `dtp node --processes` with real processes under transfers. Each machine is a loopback address. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it } from 'vitest';
import { freePorts } from '../../../bench/free-ports.ts';
import { connect } from '../../../client/index.ts';
import { groupsIn } from '../../../client/wire/placement/full-view.ts';
import { useProjects } from '../deploy/folders.ts';
import { administrator, cliProgram, useServices } from '../deploy/processes.ts';
import { eventually, untilWhole } from '../harness.ts';
import { printing } from './healing.ts';
import { untilView } from './machines.ts';
import { Transfers } from './transfers.ts';

const newProject = useProjects();
const start = useServices();

const hostOf = (number) => `127.0.0.${number + 1}`;
const machineOf = (id) => id.split('-')[0];
const pidsOf = ({ output }, id) =>
  output
    .split('\n')
    .filter((line) => line.includes('"msg":"starting"'))
    .map((line) => JSON.parse(line))
    .filter(({ node }) => node === id)
    .map(({ pid }) => pid);

async function untilHeldBy(db, count) {
  await untilView(
    db,
    `${count} members hold partitions`,
    (view) => view.change === null && new Set(groupsIn(view).flat()).size === count,
  );
  for (const group of groupsIn((await db.members()).view)) expect(new Set(group.map(machineOf)).size).toBe(3);
}

it('four machines of two members under TLS lose one, heal, take it back and restart in turn', async () => {
  const project = newProject();
  const [port] = await freePorts(1);
  const settings = { cluster: 'shop', partitions: 32, healing: { replaceAfterMs: 5_000, diskPercentMax: 100 } };
  project.write(
    'cluster.config.json',
    JSON.stringify({ ...settings, nodes: [{ id: 'n1', url: `ws://127.0.0.1:${port}` }] }),
  );
  await project.init('systemd', '--machines', [1, 2, 3].map(hostOf).join(), '--processes', '2', '--port', `${port}`);
  const { dtp } = administrator(project, 'deploy/systemd');
  const seed = `wss://${hostOf(1)}:${port}`;
  const run = (id, ...words) =>
    start(
      ['node', cliProgram, 'node', '--id', id, '--processes', '2', '--data-directory', project.path(id), ...words],
      project.path('deploy/systemd'),
    );
  const machines = ['n1', 'n2', 'n3'].map((id) => run(id));
  const tls = { certificate: project.path('deploy/systemd/certs/user.administrator.pem') };
  await using db = await connect({ nodes: [seed], tls, connectTimeoutMs: 60_000 });
  await untilWhole(db);
  const transfers = await Transfers.begin(db);

  const joinFourth = () => run('n4', '--join', seed, '--url', `wss://${hostOf(4)}:${port}`, '--machine', 'machine-4');
  await dtp('certs', 'node', 'n4');
  const incomplete = joinFourth();
  expect(await incomplete.ended).toBe(65);
  expect(incomplete.output).toContain('n4-2.pem');
  expect((await db.members()).view.members).toHaveLength(6);
  await dtp('certs', 'node', 'n4-2');
  joinFourth();
  await untilHeldBy(db, 8);

  await transfers.underDtpAlone(async () => {
    machines[1].child.kill('SIGSTOP');
    for (const id of ['n2', 'n2-2']) process.kill(pidsOf(machines[1], id).at(-1), 'SIGKILL');
    machines[1].child.kill('SIGKILL');
    await untilHeldBy(db, 6);
    await transfers.progress();
    run('n2');
    await untilHeldBy(db, 8);
  });
  for (const number of [1, 2, 3, 4])
    expect(await dtp('restart', '--machine', `machine-${number}`)).toMatchObject(
      printing(0, /^(.* has been restarted.*\n){2}$/),
    );
  await transfers.check(db);
});

it('three machines go from one process to four, a killed member is restarted, and a machine is replaced', async () => {
  const project = newProject();
  const [port] = await freePorts(1);
  const urlOf = (number) => `ws://${hostOf(number)}:${port}`;
  const nodes = [1, 2, 3].map((number) => ({ id: `n${number}`, url: urlOf(number), zone: `z${number}` }));
  project.write('cluster.config.json', JSON.stringify({ cluster: 'shop', partitions: 32, nodes }));
  const run = (...words) => start(['node', cliProgram, 'node', ...words], project.folder);

  const occupant = createServer().listen(port + 2, hostOf(1));
  await once(occupant, 'listening');
  const refused = await project.dtp('node', '--id', 'n1', '--processes', '4').finally(() => occupant.close());
  expect(refused).toMatchObject({ stdout: '', ...printing(69, /n1-3 needs .* in use/, 'stderr') });

  const machines = nodes.map(({ id }) => run('--id', id));
  await using db = await connect({ nodes: nodes.map(({ url }) => url), connectTimeoutMs: 60_000 });
  await untilWhole(db);
  const transfers = await Transfers.begin(db);
  for (const [at, { id }] of nodes.entries()) {
    expect(await machines[at].stop()).toBe(0);
    machines[at] = run('--id', id, '--processes', '4');
    await eventually(`${id} has four members`, () => machines[at].output.includes(`${id}-4 has joined`), 120_000);
    expect((await project.dtp('status')).stdout.includes('n1-2 waits without partitions')).toBe(at < 2);
  }
  await untilHeldBy(db, 12);
  expect((await db.members()).view.replicas.groups).toHaveLength(12);

  process.kill(pidsOf(machines[0], 'n1-3').at(-1), 'SIGKILL');
  await eventually('n1-3 is restarted', () => pidsOf(machines[0], 'n1-3').length === 2);
  await untilWhole(db);

  await transfers.underDtpAlone(async () => {
    await machines[2].stop();
    const replace = (...words) => project.dtp('replace', '--machine', 'N3', '--with', urlOf(4), ...words);
    const [, command] = /To start them all: dtp node (.*)/.exec((await replace('--no-wait')).stdout);
    run(...command.split(' '), '--data-directory', 'new');
    expect(await replace()).toMatchObject(printing(0, /n3-4 serves at/));
  });
  await transfers.check(db);
});
