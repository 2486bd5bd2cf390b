/** `/metrics` of simulated nodes. */
import { describe, expect, it } from 'vitest';
import { localChannel } from '../../../client/wire/transport/channel.ts';
import { seriesOf } from './series.ts';
import { open } from './stage.ts';

describe('without logins', () => {
  it('counts each response to a client once, and shows no key', async () => {
    const { stage, scrape, total } = await open({ login: 'none' });
    const { db, settle } = stage;
    await settle(Promise.all(Array.from({ length: 20 }, (_, i) => db.set(['secret-key', i], i))));
    for (let i = 0; i < 7; i++) await settle(db.get(['secret-key', i]));
    await expect(settle(db.add(['secret-key', 1], -5, { min: 0 }))).rejects.toMatchObject({ code: 'bound-crossed' });
    expect(total('dtp_commits_total')).toBe(20);
    expect(total('dtp_aborts_total{reason="below_min"}')).toBe(1);
    expect(total('dtp_commit_duration_seconds_count')).toBe(21);
    expect(total('dtp_commit_duration_seconds_bucket{le="+Inf"}')).toBe(21);
    expect(total('dtp_commit_duration_seconds_sum')).toBeGreaterThan(0);
    expect(total('dtp_read_duration_seconds_count')).toBe(7);
    expect(total('dtp_journal_flush_duration_seconds_count')).toBeGreaterThan(3);
    expect(scrape('n1').text).not.toContain('secret-key');
    expect(scrape('n1', { origin: 'http://elsewhere.example' }).status).toBe(403);
    expect(scrape('n1', { method: 'POST' }).status).toBe(405);
  });

  it('shows which nodes are down, and when partitions lose their majority', async () => {
    const { stage, scrape } = await open({ login: 'none' });
    const metrics = () => seriesOf(scrape('n1').text);
    expect(metrics()).toMatchObject({ 'dtp_partitions{replicas_up="all"}': 4, 'dtp_peer_up{peer="n3"}': 1 });
    stage.cluster.crash('n3', 60_000);
    await stage.world.runFor(3_000);
    expect(metrics()).toMatchObject({ 'dtp_partitions{replicas_up="majority"}': 4, 'dtp_peer_up{peer="n3"}': 0 });
    stage.cluster.crash('n2', 60_000);
    await stage.world.runFor(3_000);
    await expect(stage.settle(stage.db.get('a', { timeoutMs: 500 }))).rejects.toThrow(/replicas|majority/);
    expect(metrics()['dtp_partitions{replicas_up="minority"}']).toBe(4);
    expect(metrics()['dtp_request_errors_total{code="unavailable"}']).toBeGreaterThan(0);
  });
});

it('where logins are required, any current token or user certificate may scrape, and nothing else', async () => {
  const { stage, scrape, total } = await open({});
  const { token } = await stage.settle(stage.db.access.addUser('prometheus'));
  const authorization = `Bearer ${token}`;
  const remote = { ...localChannel, isLoopback: false };
  const cluster = /cluster="(.*?)"/.exec(scrape('n1', { authorization }).text)?.[1] as string;
  const certified = (subject: object) => ({
    channel: {
      ...remote,
      isTls: true,
      certificate: { cluster, kind: 'user' as const, name: 'administrator', validFromMs: 2e12, ...subject },
    },
  });
  const accepted = [
    { authorization: `bearer  ${token}` },
    { authorization, channel: { ...remote, isTls: true } },
    certified({}),
  ];
  expect(accepted.map((request) => scrape('n1', request).status)).toEqual([200, 200, 200]);
  const refused = [
    {},
    { authorization: token },
    { authorization: authorization.replace(/.$/, (last) => (last === '0' ? '1' : '0')) },
    { authorization, channel: remote },
    certified({ name: 'nobody' }),
    certified({ cluster: 'another' }),
    certified({ kind: 'node' }),
  ];
  for (const request of refused)
    expect(scrape('n1', request)).toMatchObject({ status: 401, text: expect.not.stringContaining('dtp_') });

  const powerless = await stage.connect({ token });
  await expect(stage.settle(powerless.get('a'))).rejects.toMatchObject({ code: 'not-allowed' });
  expect(total('dtp_request_errors_total{code="not-allowed"}', { authorization })).toBe(1);
  await stage.settle(stage.db.access.removeUser('prometheus'));
  await stage.world.runFor(100);
  expect(scrape('n1', { authorization }).status).toBe(401);
});
