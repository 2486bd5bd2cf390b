/**
 * Finds out whether the table is what crashes a node. A lack of memory or a bug raises the same signals, so a child
 * process that does nothing else exercises the table. It first exercises a new one, to rule out the installation, the
 * limits and the file system.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { ABORT, open } from 'lmdb';
import { isFaultSignal } from '../../../client/config/crash-note.ts';
import { nodeExitCodes } from '../exit-codes.ts';
import { mapSizeBytes, whileReading } from '../lmdb-table.ts';
import { TableDamaged } from '../runtime.ts';

/** The first argument of the node program in the child. The second is the node's directory. */
export const probeFlag = '--probe-table';
const controlPassed = 'a new table works';
/** About two rows of each page are rewritten. */
const sampleBytes = 1_024;
const samplesPerTransaction = 64;

/** The caller holds the directory's lock. False also if the result is inconclusive. */
export function isTableCrashing(directory: string): Promise<boolean> {
  return new Promise((resolve) => {
    execFile(process.execPath, [process.argv[1] ?? '', probeFlag, directory], (error, stdout, stderr) => {
      const hasFailed = error?.code === nodeExitCodes.disk || isFaultSignal(error?.signal ?? null);
      resolve(hasFailed && stdout.includes(controlPassed) && !/out of memory|bad_alloc/i.test(stderr));
    });
  });
}

/** The child's work. */
export function probeTable(directory: string): never {
  const control = join(directory, 'data', '.probe');
  rmSync(control, { recursive: true, force: true });
  mkdirSync(control);
  exercise(control, Buffer.from('control'));
  rmSync(control, { recursive: true });
  writeSync(1, controlPassed);
  try {
    exercise(join(directory, 'data'));
  } catch (error) {
    process.exit(whileReading(error) instanceof TableDamaged ? nodeExitCodes.disk : nodeExitCodes.fatal);
  }
  process.exit(nodeExitCodes.stopped);
}

/** Leaves all rows as they are. Some damage shows only when a page is changed, or when free pages are recorded. */
function exercise(path: string, firstRow?: Buffer): void {
  const parent = process.ppid;
  const table = open<Buffer, Buffer>({
    path,
    noSubdir: false,
    overlappingSync: false,
    encoding: 'binary',
    keyEncoding: 'binary',
    mapSize: mapSizeBytes,
  });
  if (firstRow !== undefined) table.putSync(firstRow, firstRow);
  const samples: { key: Buffer; value: Buffer }[] = [];
  const rewrite = (): unknown => {
    // The lock has ended with the parent.
    if (process.ppid !== parent) process.exit(nodeExitCodes.fatal);
    for (const { key, value } of samples.splice(0)) if (table.removeSync(key)) table.putSync(key, value);
    return ABORT;
  };
  let bytes = sampleBytes;
  const start = Buffer.from([0]);
  for (const row of table.getRange({ start })) {
    bytes += row.key.length + row.value.length;
    if (bytes < sampleBytes) continue;
    bytes = 0;
    if (samples.push(row) === samplesPerTransaction) table.transactionSync(rewrite);
  }
  table.transactionSync(rewrite);
  for (const { key, value } of [...table.getRange({ start, limit: 1 })]) table.putSync(key, value);
}
