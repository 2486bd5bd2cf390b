/** Runs the commands of generated files on loopback, in place of a service manager. */
import { spawn, type ChildProcess } from 'node:child_process';
import path from 'node:path';
import { afterEach } from 'vitest';
import { eventually, runDtp } from '../harness.ts';
import type { Project } from './folders.ts';

export const cliProgram = path.resolve('dist/client/cli/main.js');

export class Service {
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  output = '';

  constructor([program = '', ...words]: readonly string[], cwd: string, variables: object) {
    this.child = spawn(program, words, { cwd, env: { ...process.env, ...variables } });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.output += chunk.toString()));
    this.child.on('error', (error) => (this.output += error.message));
    this.ended = new Promise((resolve) => this.child.once('close', resolve));
  }

  /** Kills `dtp node` and its node, as the loss of their machine would. */
  async kill(): Promise<void> {
    const pid = Number([...this.output.matchAll(/"pid":(\d+)/g)].at(-1)?.[1]);
    this.child.kill('SIGKILL');
    process.kill(pid, 'SIGKILL');
    await this.ended;
  }

  stop(): Promise<number | null> {
    this.child.kill('SIGTERM');
    return this.ended;
  }
}

export function useServices(): (command: readonly string[], cwd: string, variables?: object) => Service {
  const services: Service[] = [];
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') for (const { output } of services) console.error(output.slice(-1_500));
    await Promise.all(services.splice(0).map((service) => service.stop()));
  });
  return (command, cwd, variables = {}) => {
    services.push(new Service(command, cwd, variables));
    return services.at(-1) as Service;
  };
}

/** Runs `dtp` in a deployment's folder as its administrator. */
export function administrator(project: Project, folder: string, nodes?: readonly string[]) {
  const variables = { DTP_TLS_CERTIFICATE: 'certs/user.administrator.pem', ...(nodes && { DTP_NODES: nodes.join() }) };
  const dtp = (...words: string[]) => runDtp(words, project.path(folder), undefined, variables);
  const untilServing = (count: number) =>
    eventually(`${count} nodes are up and in sync, and no change is under way`, async () => {
      const { code, stdout } = await dtp('status', '--json');
      const all = code === 0 ? JSON.parse(stdout).nodes : [];
      if (all.length === count && all.every(({ doubtful, membership }) => !doubtful && !membership.moves)) return true;
      return new Promise<boolean>((resume) => setTimeout(resume, 2_000, false));
    });
  return { dtp, untilServing };
}
