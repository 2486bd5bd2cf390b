/** The options `history` and `addressSpaceBytes` of `open`. */
import { invalid, refuseUnknown } from '../options.ts';
import { historyLimits, type HistorySettings } from '../wire/embedded.ts';

export interface HistoryOption {
  /** How far back snapshots and watches reach; by default five minutes. */
  readonly windowMs?: number | undefined;
  /** The disk space for old versions; by default 1 GiB. */
  readonly bytesMax?: number | undefined;
}

function within(name: string, value: number, { least, most }: { least: number; most: number }): number {
  if (Number.isSafeInteger(value) && value >= least && value <= most) return value;
  throw invalid(name, `a whole number from ${least} to ${most}`, value);
}

/** Has only the fields that were given, because a directory keeps its other setting. `{}` resets both. */
export function historyOf(option: HistoryOption | undefined): Partial<HistorySettings> | undefined {
  if (option === undefined) return undefined;
  refuseUnknown(option, historyLimits, 'history');
  const given = Object.entries(option).filter(([, value]) => value !== undefined && value !== null) as [
    keyof HistorySettings,
    number,
  ][];
  if (given.length === 0) return { windowMs: historyLimits.windowMs.usual, bytesMax: historyLimits.bytesMax.usual };
  return Object.fromEntries(
    given.map(([name, value]) => [name, within(`history.${name}`, value, historyLimits[name])]),
  );
}

const MiB = 2 ** 20;

/** Rounded up, because LMDB maps whole pages. */
export function addressSpaceOf(bytes: number | undefined): number | undefined {
  if (bytes === undefined) return undefined;
  return Math.ceil(within('addressSpaceBytes', bytes, { least: 16 * MiB, most: 2 ** 43 }) / MiB) * MiB;
}
