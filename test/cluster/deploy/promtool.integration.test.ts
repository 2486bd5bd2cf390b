/** The metrics, the alert rules and the Grafana dashboard, checked by promtool and against each other. */
import { readFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { connect, queue, saga } from '../../../client/index.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { eventually, useClusters } from '../harness.ts';
import { grafanaQueries, runTool, useProjects } from './folders.ts';

const newCluster = useClusters();
const newProject = useProjects();
const read = (file: string): string => readFileSync(file, 'utf8');
const { rules } = parse(read('docs/prometheus-alerts.yaml')).groups[0];
const namesIn = (text: string): string[] => [...new Set(text.match(/\b(dtp|process)_[a-z_]+\b/g))];
let scraped = '';
let status = '';
let contentType: string | null;

beforeAll(async () => {
  const cluster = await newCluster({ nodes: 2 });
  await cluster.dtp('certs');
  const tls = { certificate: 'certs/{id}.pem', key: 'certs/{id}.key', authority: 'certs/authority.pem' };
  const nodes = cluster.nodes.map(({ id, url }) => ({ id, url, zone: id }));
  cluster.writeConfig({ nodes, tls, login: 'optional', partitions: 4, audit: {} });
  await cluster.start();
  const db = await connect({ nodes: [cluster.node('n1').url] });
  await db.ledger.add(['account']);
  await db.transaction((tx) => {
    tx.enqueue(queue('"mails" \\'), 1);
    tx.startSaga(saga('order', [{ name: 'step', action: () => {} }]), 1);
    tx.startWorkflow('order', 1);
    tx.set([featureFamily('participant', 'pg'), 'branch'], { state: 'open' });
  });
  await db.close();
  await cluster.dtp('backup', 'backup');
  status = (await cluster.dtp('status')).stdout;
  await eventually('n1 has sent messages to n2', async () => {
    const response = await fetch(`${cluster.node('n1').url.replace('ws', 'http')}/metrics`);
    contentType = response.headers.get('content-type');
    scraped = await response.text();
    return ['dtp_peer_round_trip_seconds', 'dtp_messages_sent_total', 'dtp_sagas_stuck'].every((name) =>
      scraped.includes(name),
    );
  });
  await cluster.stop();
});

it('promtool finds no fault in the metrics of a real node', () => {
  expect(contentType).toBe('text/plain; version=0.0.4; charset=utf-8');
  expect(runTool(['promtool', 'check', 'metrics'], { input: scraped })).toEqual({ code: 0, output: '' });
  expect(runTool(['promtool', 'check', 'metrics'], { input: scraped.replaceAll('_total', '') }).code).not.toBe(0);
});

it('dtp backup records its time', () => {
  expect(status).toMatch(/^Last backup: 2/m);
});

it('the manual lists exactly the metrics that a node has', () => {
  const served = [...scraped.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
  const rows = read('docs/monitoring.md').match(/^\| `(dtp|process)_[^|]*/gm) ?? [];
  expect(namesIn(rows.join()).sort()).toEqual(served.sort());
});

it('rules and panels use only metrics that exist', () => {
  const used = namesIn([...rules.map(({ expr }) => expr), ...grafanaQueries('test')].join(' '));
  expect(used.filter((name) => !scraped.includes(`\n${name}{`))).toEqual([]);
});

it('every alert fires in a rule test, and the runbook section that it names mentions it', () => {
  expect(runTool(['promtool', 'test', 'rules', 'test/cluster/deploy/alerts.yaml'])).toMatchObject({ code: 0 });
  const sections = read('docs/runbook.md').split(/^#+ /m);
  for (const { alert, annotations } of rules) {
    expect(read('test/cluster/deploy/alerts.yaml')).toContain(`alertname="${alert}"`);
    const heading = `${annotations.runbook.split('#')[1].replaceAll('-', ' ')}\n`;
    expect(sections.find((section) => section.toLowerCase().startsWith(heading))).toContain(alert);
  }
});

it('promtool accepts every query of the Grafana dashboard', () => {
  const project = newProject();
  const recorded = grafanaQueries('test').map((expr, at) => ({ record: `panel:${at}`, expr }));
  project.write('panels.json', JSON.stringify({ groups: [{ name: 'panels', rules: recorded }] }));
  expect(runTool(['promtool', 'check', 'rules', project.path('panels.json')])).toEqual({
    code: 0,
    output: expect.stringContaining(`${recorded.length} rules found`),
  });
});
