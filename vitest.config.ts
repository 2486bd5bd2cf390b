import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { unbundledFile } from './.ci/entries.mjs';
import { readParts, readSlowFiles } from './.ci/parts.mjs';

const root = path.dirname(fileURLToPath(import.meta.url));
/** test/sim/planted/failing-test.ts sets the variable, to run tests against a build with planted bugs. */
const built = process.env['DTP_CLUSTER_BUILD'] ?? path.join(root, 'dist');

/** These use util-linux's `script`, abstract sockets, or Linux's limits on file sizes. */
const needLinux = ['test/unit/cli/{output,progress,question}.test.ts', 'test/unit/runtime/{file-lock,real-process}.test.ts'];
/** These use a POSIX shell, file modes or process groups. */
const needPosix = ['test/unit/{runtime/output,runtime/rights,dashboard/keys,encryption/directory}.test.ts', 'test/release/*.test.ts'];
const otherPlatforms = [...(process.platform === 'linux' ? [] : needLinux), ...(process.platform === 'win32' ? needPosix : [])];

const everywhere = {
  environment: 'node',
  // Separate processes: lmdb is native.
  pool: 'forks',
  // Simulations allocate many short-lived objects. A large heap saves most collections, and other workers need the other cores.
  execArgv: ['--max-semi-space-size=64', '--min-semi-space-size=64', '--initial-old-space-size=1024', '--no-parallel-scavenge'],
  exclude: ['dist/**', 'node_modules/**', ...otherPlatforms],
  setupFiles: ['test/processor-time.ts'],
  // Node.js loads the built modules itself. By default vitest transforms everything outside node_modules, whatever a plugin says.
  server: { deps: { external: [/\/dist\/(client|node|bench|test)\//] } },
} as const;

/** For what hangs, and not for what is slow: the machine may have other work, and ten times what is usual is no fault. */
const limits = { testTimeout: 300_000, hookTimeout: 300_000 } as const;
const longLimits = { testTimeout: 3_600_000, hookTimeout: 300_000 } as const;

/**
 * What tests import is what was built from it, as it will run, and not sources that vitest has transformed: in those each name
 * of another module is a call, and a simulation takes up to five times as long. `npm test` builds before; whoever runs vitest
 * otherwise gets the sources, for what was built may be old.
 */
const asBuilt = {
  name: 'as-built',
  enforce: 'pre' as const,
  resolveId(source: string, importer?: string) {
    const isBuilt = /^test(:\w+)?$/.test(process.env['npm_lifecycle_event'] ?? '');
    if (!isBuilt || importer === undefined || !source.startsWith('.')) return null;
    const module = path.relative(root, path.resolve(path.dirname(importer), source));
    if (!/^(client|node|bench|test\/sim)\/.*(?<!\.test)\.ts$/.test(module)) return null;
    return { id: path.join(built, unbundledFile(module.slice(0, -'.ts'.length))), external: true };
  },
};

/** These files change or examine the state of their process, or load a compiler that fills the heap. Each gets a new process. */
const apart = [
  'test/unit/cli/{dates,output,progress}.test.ts', 'test/unit/config-file.test.ts', 'test/sim/planted/*.test.ts', 'test/*.test.ts',
  'test/unit/workflows/typed-keys.test.ts',
  'test/unit/runtime/{damaged-table,file-lock,lmdb-read-buffer,output,page-loading,real*,rights,stack-trace}.test.ts',
];
const processes = ['test/{cluster,install}/**/*.test.ts'];
const integrationTests = 'test/**/*.integration.test.ts';
const notQuick = [integrationTests, '**/*.long.test.ts'];

const slowFiles = readSlowFiles();
const suite = process.env['DTP_CLUSTER_SUITE'];
/** The slow files run when they are named, which `npm run test:slow` does. */
const exclude = [...everywhere.exclude, ...notQuick, ...(suite === 'quick' ? slowFiles : [])];

const quickOrSlow = [
  {
    plugins: [asBuilt],
    // One process for many files: loading a node, and compiling it until it runs fast, takes longer than most of them.
    test: {
      ...everywhere, ...limits, name: 'unit', isolate: false,
      include: ['test/**/*.test.ts'], exclude: [...exclude, ...apart, ...processes],
    },
  },
  { plugins: [asBuilt], test: { ...everywhere, ...limits, name: 'apart', include: [...apart, ...processes], exclude } },
];

const integration = [{ plugins: [asBuilt], test: { ...everywhere, ...limits, name: 'integration', include: [integrationTests] } }];

/** The parts of `npm run test:long` that were asked for, one after another. */
const chosen = process.env['DTP_CLUSTER_PARTS']?.split(',');
const parts = readParts();
const long = (chosen ?? []).map((name, groupOrder) => ({
  plugins: [asBuilt],
  test: {
    ...everywhere, ...longLimits, name, include: parts.get(name)?.files ?? [], sequence: { groupOrder }, maxConcurrency: 2,
    fileParallelism: !['members', 'releases', 'processes', 'tools'].includes(name),
  },
}));

/** Vitest starts with the largest files. Those of test/sim are small but run longest, and at the end they would leave cores idle. */
class SimulationsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const projects = [...new Set(sorted.map(({ project }) => project))];
    const rank = ({ project, moduleId }: TestSpecification): number =>
      2 * projects.indexOf(project) + (moduleId.includes('/test/sim/') ? 0 : 1);
    return sorted.sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: SimulationsFirst },
    // The integration tests also wait for servers and timers, so one more worker keeps the cores busy.
    maxWorkers: os.availableParallelism() + (suite === 'integration' ? 1 : 0),
    projects: suite === 'long' ? long : suite === 'integration' ? integration : quickOrSlow,
  },
});
