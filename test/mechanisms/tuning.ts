/**
 * `node dist/test/mechanisms/tuning.js [seeds] [value...]`: compares each self-tuned value with the fixed value that it starts
 * from. It runs in the simulator, so the figures are in virtual time and the same on every machine.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Tree } from '../sim/planted/tree.ts';
import { fixedValues } from './fixed-values.ts';

const [seedCount = '1', ...chosen] = process.argv.slice(2);
const seeds = Array.from({ length: Number(seedCount) }, (_, index) => index + 1);
const values = fixedValues.filter(({ name }) => chosen.length === 0 || chosen.includes(name));

const tree = new Tree(values);
process.once('exit', () => tree.remove());
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130));
const { conditions, workloads, measure } = await import(
  pathToFileURL(path.join(tree.directory, 'test/sim/traffic/tuning.js')).href
);

/** The mean of each figure over the seeds. */
async function meansOf(value: string, condition: string, isFixed: boolean): Promise<Record<string, number>> {
  globalThis.plantedBug = isFixed ? value : null;
  const means: Record<string, number> = {};
  for (const seed of seeds) {
    const figures: Record<string, number> = await measure(value, condition, seed);
    for (const [name, figure] of Object.entries(figures)) means[name] = (means[name] ?? 0) + figure / seeds.length;
  }
  return means;
}

for (const { name } of values) {
  console.log(`${name}: fixed → adapted, mean of ${seeds.length} seeds`);
  for (const condition of workloads[name].only ?? Object.keys(conditions)) {
    const [fixed, adapted] = [await meansOf(name, condition, true), await meansOf(name, condition, false)];
    const figures = Object.keys(fixed).map((each) => `${each} ${fixed[each].toFixed(1)} → ${adapted[each].toFixed(1)}`);
    console.log(`  ${condition.padEnd(22)} ${figures.join(', ')}`);
  }
}
