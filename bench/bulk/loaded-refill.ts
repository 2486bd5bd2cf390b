/** The refill of an empty disk while callers run transfers at a fixed rate. */
import { rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Stage, type SiteOptions } from '../runner/stage.ts';
import { assertVerified, figuresIn, underLoad, type Window } from '../runner/windows.ts';
import { epochMs } from '../usage.ts';
import type { Phase } from './changes.ts';
import { fillInBulk } from './fill.ts';
import { inSync, startSite } from './site.ts';

export interface LoadedRefillOptions {
  /** By default, half of what the callers reach without a limit. */
  readonly rate?: number;
  readonly callers: number;
  readonly calmSeconds: number;
}

const accounts = 10_000;
/** So many that a slow call does not delay the following ones. */
const openLoopCallers = 1_000;

/** Rejects unless the balances add up afterwards. */
export async function measureLoadedRefill(
  build: SiteOptions,
  keys: number,
  options: LoadedRefillOptions,
): Promise<Phase[]> {
  await using stage = new Stage();
  const site = await startSite(stage, keys, { ...build, settings: {} });
  const { cluster } = site;
  await fillInBulk(site.db, keys);
  const load = await stage.load(cluster, 'transfer', accounts);
  /** The first half warms up. */
  const calm = async (): Promise<Window> => {
    await delay(1_000 * options.calmSeconds);
    return [epochMs() - 500 * options.calmSeconds, epochMs()];
  };
  const perSecond =
    options.rate ?? figuresIn(...(await underLoad(load, { callers: options.callers }, calm))).perSecond / 2;
  const [result, windows] = await underLoad(load, { callers: openLoopCallers, perSecond }, async () => {
    const before = await calm();
    await cluster.end('n3');
    rmSync(cluster.dataDirectory('n3'), { recursive: true });
    await cluster.start('n3');
    const fromMs = epochMs();
    await inSync(site);
    return { 'before the refill': before, refill: [fromMs, epochMs()] as const };
  });
  await assertVerified(load);
  return Object.entries(windows).map(([name, window]) => ({ name, ...figuresIn(result, window) }));
}
