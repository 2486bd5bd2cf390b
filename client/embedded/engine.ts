/**
 * Loads the embedded node from the installed package, in a way that bundlers do not follow.
 *
 * The node needs native modules, which cannot be bundled. Bundlers follow `import()` even in code that is never called, so it would
 * break the builds of programs that use only `connect`. File tracers find the node through .ci/tracing.mjs.
 */
import { Module } from 'node:module';
import path from 'node:path';
import type { Engine } from '../wire/embedded.ts';
import { DtpError } from '../wire/errors.ts';

const packageName = 'dtp-cluster';
const nodeMajorMin = 26;

export function loadEngine<Exports = Engine>(kind: 'memory' | 'directory' | 'lock'): Exports {
  const { node, bun, deno } = process.versions;
  // The lock of an older release would take the directory for one that another process has.
  if (Number.parseInt(node) < nodeMajorMin && (bun ?? deno) === undefined)
    throw new DtpError('not-supported', `${packageName} needs Node.js ${nodeMajorMin} or later, but this is ${node}.`);
  let cause: unknown;
  for (const load of requirersOfApplication()) {
    let root: string | undefined;
    try {
      root = path.dirname(load.resolve(`${packageName}/package.json`));
      return load(path.join(root, 'dist', 'embedded', `${kind}.cjs`)) as Exports;
    } catch (error) {
      cause = root === undefined ? (cause ?? error) : error;
      // A test runner's `require` may keep a module that failed to load, and return it half empty the next time.
      if (root !== undefined) break;
    }
  }
  const isForbidden = (cause as NodeJS.ErrnoException | undefined)?.code === 'ERR_DLOPEN_DISABLED';
  const advice = isForbidden
    ? 'Start Node.js without --permission and --no-addons, or connect to a cluster.'
    : `Install ${packageName} and its dependencies where the program runs. A bundle does not contain the embedded node. ` +
      `In Next.js, set serverExternalPackages: ['${packageName}'].`;
  const what = kind === 'lock' ? 'lock for backup directories' : 'embedded node';
  const message = `The ${what} cannot be loaded: ${String(cause).split('\n')[0]}. ${advice}`;
  throw new DtpError('not-supported', message, { advice }, { cause });
}

/** A `require` for each place from which the application's packages may be reachable. */
export function requirersOfApplication(): NodeJS.Require[] {
  // In a bundle, the URL of this module may be missing, or be a path on the build machine.
  const origins = [import.meta.url as string | undefined, process.argv[1], path.join(process.cwd(), 'index.js')];
  // webpack would replace a `createRequire` that is imported by name with `undefined`.
  return origins.filter(isLocalFile).map((origin) => Module.createRequire(origin));
}

function isLocalFile(origin: string | undefined): origin is string {
  return origin !== undefined && (origin.startsWith('file:') || path.isAbsolute(origin));
}
