/** Reads and removes all rows of a table, and prints the name of the error. A damaged table can corrupt this process's memory. */
import { writeSync } from 'node:fs';
import { RealDisk } from '../../../../node/runtime/real-disk.ts';
import type { Put } from '../../../../node/runtime/runtime.ts';

function end(error?: Error): void {
  writeSync(1, `${error?.name}\n`);
  process.kill(process.pid, 'SIGKILL');
}

try {
  const table = new RealDisk(process.argv[2]).openTable();
  const removals = Array.from(table.range(Buffer.of(0), Buffer.of(0xff)), ({ key }): Put => [key, null]);
  table.write(removals, end);
} catch (error) {
  end(error as Error);
}
