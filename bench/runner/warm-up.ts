/** Warms up a target until its rate is steady, and records whether that was reached. */
import { Option } from 'commander';
import { whole } from '../options.ts';
import { say } from '../report/table.ts';

export interface WarmUpRecord {
  readonly name: string;
  readonly seconds: number;
  readonly rates: readonly number[];
  readonly isSteady: boolean;
}

const tolerance = 0.1;
const windowSlicesMin = 2;

/** Compares the last third with the third before it. The windows grow with the warm-up, so that a slow climb shows. */
export function isSteady(rates: readonly number[]): boolean {
  const size = Math.max(windowSlicesMin, Math.floor(rates.length / 3));
  if (rates.length < 2 * size) return false;
  const sum = (window: readonly number[]): number => window.reduce((all, rate) => all + rate);
  return Math.abs(sum(rates.slice(-size)) / sum(rates.slice(-2 * size, -size)) - 1) <= tolerance;
}

export const steadyOption = (): Option =>
  new Option('--steady-seconds <n>', 'extend each warm-up by at most this time, until the rate is steady')
    .argParser(whole(0, 3_600))
    .default(0);

export class WarmUps {
  readonly records: WarmUpRecord[] = [];
  readonly #extensionMs: number;

  constructor(steadySeconds = 0) {
    this.#extensionMs = 1_000 * steadySeconds;
  }

  /** `slice` applies the load for a short time. `isTooShort` gives the minimum, which applies even without an extension. */
  async run(
    name: string,
    slice: () => Promise<{ readonly perSecond: number }>,
    isTooShort: (slices: number) => boolean = () => false,
  ): Promise<void> {
    const beganMs = performance.now();
    const rates: number[] = [];
    while (isTooShort(rates.length)) rates.push((await slice()).perSecond);
    if (this.#extensionMs === 0) return;
    const endMs = performance.now() + this.#extensionMs;
    while (!isSteady(rates) && performance.now() < endMs) rates.push((await slice()).perSecond);
    const record = { name, rates, seconds: (performance.now() - beganMs) / 1_000, isSteady: isSteady(rates) };
    this.records.push(record);
    say(`${name}: ${record.isSteady ? 'steady' : 'NOT steady'} after ${record.seconds.toFixed(0)} s`);
  }
}
