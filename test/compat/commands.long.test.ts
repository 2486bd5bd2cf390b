/** Scripts written for a release's `dtp` command work with the current one: same arguments, exit codes and fields. */
import { readFileSync } from 'node:fs';
import { connect } from '../../client/index.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { Dtp, eventually, untilWhole, useClusters, type Finished, type TestCluster } from '../cluster/harness.ts';
import { commands, others, type Command } from './73634b6/commands.ts';
import { lostFields } from './fields.ts';
import { releases } from './installed.ts';

const makeCluster = useClusters();

const linesOf = (text: string): unknown[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line): unknown => JSON.parse(line));

/** Nodes answer in any order. */
const byNode = (lines: unknown[]): unknown[] => {
  const nodeOf = (line: unknown): string => (line as { node?: string }).node ?? '';
  return lines.sort((a, b) => nodeOf(a).localeCompare(nodeOf(b)));
};

function check({ code, json, text, error }: Command, finished: Finished): void {
  expect(finished.code, `${finished.stdout}${finished.stderr}`).toBe(code);
  if (json !== undefined) expect(byNode(linesOf(finished.stdout))).toMatchObject(json);
  if (typeof text === 'string') expect(finished.stdout).toBe(text);
  else if (text !== undefined) expect(finished.stdout).toMatch(text);
  if (error instanceof RegExp) expect(finished.stderr).toMatch(error);
  else if (error !== undefined) expect(linesOf(finished.stderr)).toMatchObject([error]);
}

describe('the commands of 73634b6', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await makeCluster();
    await cluster.start();
    await using db = await connect({ nodes: cluster.urls });
    await untilWhole(db);
    // In every release, the status has the field `access` only if the cluster has users.
    const token = (await cluster.dtp('user', 'rescue', '--node', 'n1')).stdout.trim();
    await using rescuer = await connect({ nodes: cluster.urls.slice(0, 1), token });
    await rescuer.access.addUser('root', { roles: ['admin'] });
    await eventually('all nodes know the user', async () => (await db.status()).every((node) => 'access' in node));
  });

  const named = (list: readonly Command[]) =>
    list.map((command) => [command.words.join(' ').slice(0, 80), command] as const);

  it.each(named(commands))('dtp %s', async (_name, command) => check(command, await cluster.dtp(...command.words)));
  it.concurrent.each(named(others))('dtp %s', async (_name, command) =>
    check(command, await cluster.dtp(...command.words)),
  );

  it.each(releases)('dtp status --json has every field of %s', async (release) => {
    const sample: unknown = JSON.parse(readFileSync(new URL(`${release}/status.json`, import.meta.url), 'utf8'));
    const { code, stdout } = await cluster.dtp('status', '--json', '--nodes', cluster.urls.join());
    const { nodes } = JSON.parse(stdout) as { nodes: unknown[] };
    expect([code, nodes.length]).toEqual([0, 3]);
    for (const node of nodes) expect(lostFields(sample, node)).toEqual([]);
  });
});

it('dtp up reports its events', async () => {
  const cluster = await makeCluster({ nodes: 1 });
  const { id, url } = cluster.node('n1');
  const up = new Dtp(
    ['up', '--json', '--data-directory', 'elsewhere', '--config', 'cluster.config.json'],
    cluster.directory,
  );
  await eventually('it is up', () => up.stdout.includes('"event":"up"'));
  up.child.kill('SIGINT');
  const { code, stdout } = await up.ended;
  expect(code).toBe(0);
  // A start that takes several seconds also reports `waiting`.
  const events = (linesOf(stdout) as { event: string }[]).filter(({ event }) => event !== 'waiting');
  expect(events).toMatchObject([
    { event: 'starting', cluster: 'test', dataDirectory: expect.stringMatching(/elsewhere$/) as string },
    { event: 'ready', id, url, pid: expect.any(Number) as number },
    { event: 'up', nodes: [{ id, url }] },
    { event: 'stopping' },
    { event: 'stopped', code: 0 },
  ]);
});
