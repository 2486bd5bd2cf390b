/** install.sh, with stand-ins for the system's programs. guest/run.sh runs it under systemd. */
import { beforeAll, expect, it } from 'vitest';
import { runTool, useProjects } from './folders.ts';

const newProject = useProjects();
const project = newProject();
const folder = 'deploy/systemd/machines/127.0.0.1';
const masterKey = 'certs/encryption.master.key';

beforeAll(() => project.init('systemd', '--cluster', 'shop', '--nodes', '1', '--encrypt'));

function newMachine() {
  const machine = newProject();
  const programs = {
    useradd: '',
    sleep: '',
    chown: 'echo chown "$@"',
    journalctl: 'echo "$LOG"',
    systemctl: 'case "$*" in *SubState*) echo "$STATE" ;; is-active*) [ "$STATE" = running ] ;; esac',
  };
  for (const [name, text] of Object.entries(programs)) machine.write(`bin/${name}`, `#!/bin/sh\n${text}\n`, 0o755);
  machine.write('opt/dtp/node_modules/dtp-cluster/dist/client/cli/main.js', '');
  const PATH = `${machine.path('bin')}:${process.env['PATH']}`;
  const install = ({ state = 'running', log = '{"msg":"ready"}', words = [] } = {}) =>
    runTool(['sh', project.path(folder, 'install.sh'), ...words], {
      env: { PATH, DESTDIR: machine.folder, STATE: state, LOG: log },
    });
  return { machine, install };
}

it.each([
  { state: 'running', log: '{"msg":"ready"}', code: 0, text: 'dtp-shop@n1 is running.' },
  { state: 'running', log: '{"msg":"starting"}', code: 0, text: 'has not logged that it is ready' },
  { state: 'auto-restart', log: 'the port is in use', code: 1, text: 'ends with:\nthe port is in use' },
  { state: 'failed', log: 'the key is wrong', code: 1, text: 'ends with:\nthe key is wrong' },
])('reports a unit that is $state and has logged $log', ({ state, log, code, text }) => {
  expect(newMachine().install({ state, log })).toEqual({ code, output: expect.stringContaining(text) });
});

it('does not overwrite a master key with another one', () => {
  const { machine, install } = newMachine();
  install();
  expect(install().code).toBe(0);
  machine.write(`etc/dtp/shop/${masterKey}`, 'the only copy');
  expect(install()).toEqual({ code: 1, output: expect.stringMatching(/^Nothing was installed/) });
  expect(machine.read(`etc/dtp/shop/${masterKey}`)).toBe('the only copy');
});

it('--join keeps the operator’s variables, and applies until the node has data', () => {
  const { machine, install } = newMachine();
  const words = ['--join', 'wss://127.0.0.2:7101'];
  machine.write('etc/dtp/shop/n1.env', 'UV_THREADPOOL_SIZE=8');
  machine.write('var/lib/dtp/shop/n1/.lock', '');
  install({ words });
  expect(machine.read('etc/dtp/shop/n1.env')).toBe('UV_THREADPOOL_SIZE=8');
  expect(machine.read('etc/dtp/shop/n1.join')).toBe('JOIN_ARGUMENTS=--join wss://127.0.0.2:7101\n');
  machine.write('var/lib/dtp/shop/n1/data/data.mdb', '');
  expect(install({ words }).output).toContain('n1 has data, so it does not join');
});

it('takes over the files of a stopped node only, and keeps their group', () => {
  const { machine, install } = newMachine();
  machine.write('var/lib/dtp/shop/n1/data/data.mdb', '');
  expect(install().output).not.toContain('chown -R');
  expect(install({ state: 'failed' }).output).toContain('chown -R dtp /');
});

it('the unit restarts a node that exits with 0, but not a removed one', () => {
  const unit = project.read(`${folder}/dtp-shop@.service`);
  expect(unit).toMatch(/^Restart=always$/m);
  expect(unit).toMatch(/^RestartPreventExitStatus=.*\b73\b/m);
});
