/** A clock that nobody can set, and that all processes of a machine share. It shows a step of the time of day between two runs. */
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';

export interface Uptime {
  /** Only uptimes with the same ID can be compared. */
  readonly boot: string;
  readonly ms: number;
  /** The machine's time of day. */
  readonly wallMs: number;
}

/** The time of day minus the uptime. It falls only if the clock is set back. */
export interface ClockSetting {
  readonly boot: string;
  /** By the database's clock, which may be that of other machines. */
  readonly offsetMs: number;
  readonly machineOffsetMs: number;
}

let boot: string | undefined;

function readBoot(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8');
  } catch {
    // A reboot that goes unnoticed raises the offset, so it never looks like a step back.
    return hostname();
  }
}

export function machineUptime(): Uptime {
  boot ??= hash('sha256', readBoot()).slice(0, 12);
  return { boot, ms: Number(process.hrtime.bigint() / 1_000_000n), wallMs: Date.now() };
}

export const settingAt = (uptime: Uptime | undefined, timeMs: number): ClockSetting | undefined =>
  uptime && {
    boot: uptime.boot,
    offsetMs: Math.round(timeMs - uptime.ms),
    machineOffsetMs: Math.round(uptime.wallMs - uptime.ms),
  };
