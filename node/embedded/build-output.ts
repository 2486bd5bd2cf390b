/** Warns of a database in the output of a build, which the next build or deployment replaces. */
import { readFileSync, realpathSync } from 'node:fs';
import path from 'node:path';

const outputNames = /[/\\](\.next|\.nuxt|\.output|\.svelte-kit|\.vercel[/\\]output)$/;
const warned = new Set<string>();

function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

/** An output may have been copied under another name, so its files count too. */
function isOutput(folder: string): boolean {
  return (
    outputNames.test(folder) ||
    textOf(path.join(folder, 'server.js')).includes('__NEXT_PRIVATE_STANDALONE_CONFIG') ||
    textOf(path.join(folder, 'nitro.json')).includes('"preset"')
  );
}

function outputAround(folder: string, mounts: string): string | null {
  const parent = path.dirname(folder);
  // A volume outlives the folder in which it is mounted.
  if (parent === folder || mounts.includes(` ${folder.replaceAll(' ', '\\040')} `)) return null;
  return isOutput(folder) ? folder : outputAround(parent, mounts);
}

export function warnOfBuildOutput(location: string): void {
  if (warned.has(location)) return;
  const output = outputAround(realpathSync(location), textOf('/proc/self/mounts'));
  if (output === null) return;
  warned.add(location);
  process.emitWarning(
    `The database ${location} lies inside the build output ${output}, so the next build or deployment may delete it. ` +
      'Open an absolute path outside it. A relative path starts at the working directory, which a server may change.',
    'DtpWarning',
    'DTP_DATA_IN_BUILD_OUTPUT',
  );
}
