/** Projects in temporary folders, and the tools of other ecosystems. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll } from 'vitest';
import { runDtp } from '../harness.ts';

export class Project {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
  }

  readonly path = (...names: string[]): string => path.join(this.folder, ...names);
  readonly read = (name: string): string => readFileSync(this.path(name), 'utf8');
  readonly dtp = (...words: string[]) => runDtp(words, this.folder);

  write(name: string, content: string | Uint8Array, mode = 0o644): void {
    mkdirSync(path.dirname(this.path(name)), { recursive: true });
    writeFileSync(this.path(name), content, { mode });
  }

  /** Runs `dtp init --for`, which must succeed. */
  async init(...words: string[]): Promise<{ files: string[]; steps: string[]; warnings: string[]; isNew: boolean }> {
    const { code, stdout, stderr } = await this.dtp('init', '--json', '--for', ...words);
    if (code !== 0) throw new Error(`dtp init exited with ${code}: ${stdout}${stderr}`);
    return JSON.parse(stdout);
  }
}

export function useProjects(): () => Project {
  const root = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-deploy-'));
  afterAll(() => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
  return () => {
    const project = new Project(mkdtempSync(path.join(root, 'shop-')));
    project.write('package.json', '{}');
    return project;
  };
}

/** `output` is standard output and standard error together. */
export function runTool(
  [program = '', ...words]: readonly string[],
  options: { cwd?: string; input?: string; env?: NodeJS.ProcessEnv } = {},
): { code: number | null; output: string } {
  const { status, stdout, stderr, error } = spawnSync(program, words, { ...options, encoding: 'utf8' });
  if (error) throw new Error(`This test needs ${program} (see test/contributing.md): ${error.message}`);
  return { code: status, output: stdout + stderr };
}

/** Every query of the Grafana dashboard, with its variables filled in. */
export function grafanaQueries(cluster: string): string[] {
  const { panels } = JSON.parse(readFileSync('docs/grafana-dashboard.json', 'utf8'));
  return panels
    .flatMap(({ targets }) => targets)
    .map(({ expr }) => expr.replaceAll('$cluster', cluster).replaceAll('$__rate_interval', '2m'));
}
