/** Loaded into a command that is measured: its last line tells what it has used. */
import { readFileSync, writeSync } from 'node:fs';

/** Linux hands the peak of a parent on to its children, everywhere but here. */
function peakKiB(): number {
  if (process.platform !== 'linux') return process.resourceUsage().maxRSS;
  return Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]);
}

process.on('exit', () => {
  const { user, system } = process.cpuUsage();
  writeSync(1, `${JSON.stringify({ commandMs: (user + system) / 1_000, peakBytes: 1_024 * peakKiB() })}\n`);
});
