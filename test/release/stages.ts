/** The stages of the release check, the quick ones first. */
export interface Stage {
  readonly name: string;
  readonly command: readonly [program: string, ...args: string[]];
  /** The exit code of a run that neither passes nor fails. */
  readonly voidCode?: number;
}

const seeds = { batches: 10, perBatch: 100 } as const;
const upgradeTest = 'test/compat/busy-upgrade.long.test.ts';
/** Files that a stage of their own replaces. */
const replaced = [upgradeTest, 'test/sim/seeds.long.test.ts', 'test/sim/ordinary/ordinary.integration.test.ts'];

const script = (name: string, ...args: string[]): Stage['command'] => ['npm', 'run', name, '--', ...args];

/** `longParts` has the files of each part of the long tests. */
export function stagesOf(longParts: ReadonlyMap<string, { files: readonly string[] }>, firstSeed: number): Stage[] {
  const long = [...longParts].map(([part, { files }]): Stage => {
    const rest = files.filter((file) => !replaced.includes(file));
    return { name: `long-${part}`, command: script('test:long', part, ...(rest.length < files.length ? rest : [])) };
  });
  // An interruption costs at most one batch.
  const batches = Array.from({ length: seeds.batches }, (_, i): Stage => {
    const from = String(firstSeed + i * seeds.perBatch);
    return {
      name: `seeds-${i + 1}`,
      command: script('sim', '--from', from, '--seeds', String(seeds.perBatch), '--keep-going'),
    };
  });
  return [
    { name: 'newest-node', command: ['.ci/with-newest-node', 'npm', 'test'] },
    { name: 'upgrade', command: script('test:long', 'releases', upgradeTest) },
    { name: 'comparison', command: script('sim:ordinary', '--seeds', '200') },
    { name: 'ci', command: ['.ci/run'] },
    { name: 'soak', command: script('bench', 'soak'), voidCode: 75 },
    ...batches,
    ...long,
  ];
}
