/** Real nodes in which one of several mechanisms can be switched off while they run. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { LocalCluster } from '../../bench/cluster.ts';
import type { PlantedBug } from '../sim/planted/bug.ts';
import { Tree } from '../sim/planted/tree.ts';

/** `switchOff` takes the name of an ablation; any other name switches all mechanisms on. */
export async function startSwitchable(ablations: readonly PlantedBug[], size: number) {
  const tree = new Tree(ablations);
  process.once('exit', () => tree.remove());
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130));
  // The built entry point is a bundle, which would not load the patched modules.
  tree.compile('node/main.ts', readFileSync('node/main.ts', 'utf8'));
  const [switchFile, preload] = ['switch', 'switch.cjs'].map((name) => path.join(tree.directory, name));
  writeFileSync(
    preload,
    `process.on('SIGUSR2', () => (globalThis.plantedBug = require('fs').readFileSync(__dirname + '/switch', 'utf8')));`,
  );
  const program = path.join(tree.directory, 'node/main.js');
  const cluster = await LocalCluster.start({ size, program, nodeFlags: ['--require', preload] });
  const switchOff = (name: string): void => {
    writeFileSync(switchFile, name);
    for (const { pid } of cluster.nodes) process.kill(pid, 'SIGUSR2');
  };
  return { cluster, switchOff };
}
