/**
 * Checks for machine limits that are too low for a node and whose symptoms would be hard to diagnose.
 *
 * Each connection takes a file descriptor, and so does each journal file. A node that gave its last descriptor to a
 * client could create no further file, and would reject writes for as long as its clients stayed.
 */
import { statfsSync } from 'node:fs';
import { memoryFault, memoryLimitBytes } from './memory-limit.ts';
import type { Log } from './runtime.ts';

/**
 * An idle node has about 26 files open, apart from connections. A new journal file, a recovery point and their
 * directories take up to ten more at a time. The rest is a safety margin.
 */
const openFilesReserved = 64;
/** LMDB maps 64 GiB for its file (lmdb-table.ts), and Node.js takes about 20. */
const addressSpaceGiBMin = 96;
/** The pool does name lookups as well as file I/O, and copying the table occupies a thread throughout. */
const threadsMin = 4;
/** tmpfs and ramfs, as statfs(2) names them. */
const inMemory: readonly number[] = [0x01_02_19_94, 0x85_84_58_f6];

type Limit = { readonly soft: number | 'unlimited' } | undefined;

/** Systems without such limits report none. */
interface Report {
  readonly userLimits?: { readonly open_files?: Limit; readonly virtual_memory_bytes?: Limit };
}

let limits: Report['userLimits'];

function limitOf(name: keyof NonNullable<typeof limits>): number {
  limits ??= (process.report.getReport() as Report).userLimits ?? {};
  const { soft = 'unlimited' } = limits[name] ?? {};
  return soft === 'unlimited' ? Number.POSITIVE_INFINITY : soft;
}

/** The process's connection limit. Node.js has already raised the open-file limit as far as the system allows. */
export function connectionsMax(): number {
  return Math.max(0, limitOf('open_files') - openFilesReserved);
}

/** A message with cause and remedy if the address space is too small for a node, or null. */
export function addressSpaceFault(): string | null {
  const gib = limitOf('virtual_memory_bytes') / 1_024 ** 3;
  if (gib >= addressSpaceGiBMin) return null;
  const need = `a node needs ${addressSpaceGiBMin} GiB, most of which never uses memory`;
  return `this process may use ${Math.floor(gib)} GiB of address space, and ${need}. Lift that limit (ulimit -v unlimited).`;
}

/** Whether the directory is in memory, so that even flushed data is lost on a reboot. */
export function isInMemory(directory: string): boolean {
  return inMemory.includes(statfsSync(directory).type);
}

/** Warns at startup of limits that could stop the node weeks later. `bytes`: the memory that the settings allow. */
export function warnOfMeans(log: Log, bytes: number): void {
  const memoryBytes = memoryLimitBytes();
  const fault = memoryFault(memoryBytes);
  if (fault !== null) log.warn({ memoryBytes }, fault);
  if (bytes > memoryBytes) log.warn({ bytes, memoryBytes }, 'the store settings allow more memory than is available');
  const threads = Number(process.env['UV_THREADPOOL_SIZE'] ?? threadsMin);
  if (threads < threadsMin)
    log.warn({ threads, threadsMin }, 'UV_THREADPOOL_SIZE is too small: votes wait while a recovery point is made');
}
