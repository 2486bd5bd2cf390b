/**
 * The audit settings of an embedded database. They are kept in its directory, because any process that opens it may come
 * to run the node, including `dtp` and programs that know nothing of the audit log.
 */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { auditBytes, type AuditSettings } from '../../client/formats/audit/settings.ts';
import { startTimer } from '../../client/wire/real-clock.ts';
import { syncDirectory } from '../runtime/sync-directory.ts';
import { explain, failure } from './failures.ts';
import { lockForApplication } from './precedence.ts';

const fileName = 'audit.json';
const pollMs = 20;
/** A process that was started with the same settings needs only a moment to store them. */
const waitMsMax = 1_000;

/** Null if the database has no audit log. Throws a DtpError if the file is damaged. */
export function readAuditSettings(directory: string): AuditSettings | null {
  const file = join(directory, fileName);
  if (!fs.existsSync(file)) return null;
  const text = fs.readFileSync(file, 'utf8');
  try {
    const { bytesMax, writes } = JSON.parse(text) as AuditSettings;
    if (bytesMax >= auditBytes.least && writes.every((prefix) => typeof prefix === 'string'))
      return { bytesMax, writes };
  } catch {
    // Reported below, like JSON of another shape.
  }
  throw failure(dirname(directory), 'damaged', `${file} is damaged`, 'Delete it, and pass the audit option to open.');
}

/** Rejects if the settings differ and the node is running, because it would go on with the old ones. */
export async function storeAuditSettings(directory: string, settings: AuditSettings | null): Promise<void> {
  const location = dirname(directory);
  try {
    for (let waitedMs = 0; !isDeepStrictEqual(readAuditSettings(directory), settings); waitedMs += pollMs) {
      const lock = await lockForApplication(directory);
      if (lock !== null) {
        try {
          return write(directory, settings);
        } finally {
          await lock.release();
        }
      }
      const what = 'the database is open with other audit settings';
      if (waitedMs >= waitMsMax) throw failure(location, 'in-use', what, 'Close it everywhere, then open it again.');
      await new Promise<void>((resume) => startTimer(resume, pollMs));
    }
  } catch (error) {
    throw explain(location, error);
  }
}

function write(directory: string, settings: AuditSettings | null): void {
  const file = join(directory, fileName);
  if (settings === null) fs.rmSync(file, { force: true });
  else {
    fs.writeFileSync(`${file}.new`, `${JSON.stringify(settings)}\n`, { flush: true });
    fs.renameSync(`${file}.new`, file);
  }
  syncDirectory(directory);
}
