/** What the commands report about keys: never success while an old key is needed, or plain text remains. */
import fs from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { newPath, opened } from '../unit/embedded/helpers.ts';
import { keyNamed } from '../unit/encryption/helpers.ts';
import { runDtp } from './harness.ts';

const [oldKey, newKey] = ['old', 'new'].map((name) => keyNamed(name).toString('hex'));
const before = { DTP_ENCRYPTION_KEY: oldKey };
const after = { DTP_ENCRYPTION_KEY: newKey };
const during = { ...after, DTP_FORMER_ENCRYPTION_KEY: oldKey };

function newFolder() {
  const cwd = path.dirname(newPath());
  const at = (name) => path.join(cwd, name);
  const dtp = async (line, variables) => {
    const { code, stdout, stderr } = await runDtp(line.split(' '), cwd, undefined, variables);
    return [code, `${stdout}${stderr}`];
  };
  const configure = (key) => {
    const nodes = [{ id: 'n1', url: 'ws://127.0.0.1:1' }];
    const config = { cluster: 'shop', replicationFactor: 1, nodes, encryption: { key } };
    fs.writeFileSync(at('cluster.config.json'), JSON.stringify(config));
  };
  return { at, dtp, configure };
}

const saying = (code, pattern) => [code, expect.stringMatching(pattern)];

it('follows backups to any depth and to their bases, and builds on none with an old key or without a key', async () => {
  const { at, dtp } = newFolder();
  const db = await opened(at('data'), { encryption: { key: { value: oldKey } } });
  await db.set('key', 'value');
  await Promise.all(
    ['all/a/b/c/d/e/.hidden', 'base', 'plain --unencrypted', 'series --keep 5'].map((words) =>
      dtp(`backup ${words} --data data`, before),
    ),
  );
  const results = await Promise.all([
    dtp('backup all/more --since base --data data', before),
    dtp('backup on-plain --since plain --data data', before),
    dtp('backup on-old --since base --data data', during),
    dtp('backup series --keep 5 --data data', during),
    dtp('rekey --data data', during),
  ]);
  const full = saying(0, /full, encrypted[^]*not encrypted with the current key/);
  expect(results).toEqual([saying(0, /incremental/), full, full, full, saying(1, /that is an old key/)]);

  expect(await dtp('rekey --path all', during)).toEqual(
    saying(1, /\.hidden: now uses key \w+\n.*base.keyring.json needs/),
  );
  expect(await dtp('rekey --path all base', during)).toEqual(saying(0, /base: now uses key/));
  fs.renameSync(at('plain'), at('all/plain'));
  fs.symlinkSync(at('unmounted'), at('all/link'));
  expect(await Promise.all([dtp('backup --verify all/more', after), dtp('rekey --path all', during)])).toEqual([
    saying(0, /verified/),
    saying(1, /plain: not encrypted.*\n.*link: not changed: it cannot be searched/),
  ]);
});

it.each([
  ['fails', { command: ['sh', '-c', 'exit 2'] }, 69],
  ['prints an error page', { command: ['echo', '503 Service Unavailable'] }, 69],
  ['is not mounted yet', { file: 'volume/master.key' }, 69],
  ['is an unset variable', { environment: 'TEST_KEY_UNSET' }, 73],
  ['creates keys', { command: [process.execPath, '-p', 'crypto.randomBytes(32).toString("hex")'] }, 73],
])('a node whose key source %s asks for a restart only if that can help', async (_what, key, code) => {
  const { at, dtp, configure } = newFolder();
  configure(key);
  expect(await dtp('node --id n1')).toEqual(saying(code, /no usable encryption key/));
  expect(fs.existsSync(at('data/n1/data'))).toBe(false);
});

it('writes a systemd unit that waits for the volume of the key, and dumps no core', async () => {
  const { at, dtp, configure } = newFolder();
  configure({ file: at('my keys/master.key') });
  await dtp('init --for systemd');
  const unit = fs.readFileSync(at('deploy/systemd/machines/127.0.0.1/dtp-shop@.service'), 'utf8');
  expect(/^RequiresMountsFor=.*$/m.exec(unit)[0]).toContain(` "${at('my keys/master.key')}"`);
  expect(unit).toMatch(/^LimitCORE=0$/m);
});
