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

/** The part `seeds` takes hours, which an interruption would cost. So these subjects have their own stages. */
const subjects = Object.entries({
  backups: /backup|stream|large-family|restored/,
  schemas: /schemas/,
  lookups: /lookups/,
  workflows: /workflows|queues|gateway/,
  joins: /-bank/,
});

function stageOfFile(part: string, file: string): string {
  const subject = part === 'seeds' ? subjects.find(([, pattern]) => pattern.test(file))?.[0] : undefined;
  return `long-${subject ?? part}`;
}

const script = (name: string, ...args: string[]): Stage['command'] => ['npm', 'run', name, '--', ...args];

/** `longParts` has the files of each part of the long tests. */
export function stagesOf(longParts: ReadonlyMap<string, { files: readonly string[] }>, firstSeed: number): Stage[] {
  const long = [...longParts].flatMap(([part, { files }]) => {
    const rest = files.filter((file) => !replaced.includes(file));
    return [...new Set(rest.map((file) => stageOfFile(part, file)))].map((name): Stage => {
      const own = rest.filter((file) => stageOfFile(part, file) === name);
      return { name, command: script('test:long', part, ...(own.length < files.length ? own : [])) };
    });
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
