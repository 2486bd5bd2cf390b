import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { AuditFiles } from '../../../node/runtime/audit-files.ts';

it.each([
  ['deleted', (file) => rmSync(file)],
  ['truncated', (file) => truncateSync(file)],
  ['replaced', (file) => (rmSync(file), writeFileSync(file, Buffer.alloc(4_096)))],
])('fails a write during which its file is %s', async (_name, change) => {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-audit-files-'));
  const log = new AuditFiles(directory).openLog('a', 4_096);
  onTestFinished(() => (log.close(), rmSync(directory, { recursive: true })));
  const write = (position) => new Promise((done) => log.write(position, [Buffer.of(1)], done));
  expect(await write(0)).toBeUndefined();
  const second = write(1);
  change(path.join(directory, 'audit', 'a'));
  expect(await second).toMatchObject({ code: 'ESTALE' });
});
