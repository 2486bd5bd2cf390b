/** The options `history` and `addressSpaceBytes` of `open`. */
import { checkRange, refuseUnknown } from '../options.ts';
import { historyLimits, type HistorySettings } from '../wire/embedded.ts';

export interface HistoryOption {
  /** How far back snapshots and watches reach; by default five minutes. */
  readonly windowMs?: number | undefined;
  /** The disk space for old versions; by default 1 GiB. */
  readonly bytesMax?: number | undefined;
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
    given.map(([name, value]) => [
      name,
      checkRange(`history.${name}`, value, historyLimits[name].least, historyLimits[name].most),
    ]),
  );
}

const MiB = 2 ** 20;

/** Rounded up, because LMDB maps whole pages. */
export function addressSpaceOf(bytes: number | undefined): number | undefined {
  if (bytes === undefined) return undefined;
  return Math.ceil(checkRange('addressSpaceBytes', bytes, 16 * MiB, 2 ** 43) / MiB) * MiB;
}
