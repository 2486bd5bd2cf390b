/**
 * Translates positions in the node's bundle to those in its source files.
 *
 * `--enable-source-maps` would do that for the first error that is created, and then keep the parsed map: 20 MB in
 * 300,000 objects, which more than doubles the work of every full garbage collection.
 */
import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';

/** Positions in files without a readable source map stay as they are. */
export function mappedStack({ stack, message }: Error): string {
  const maps = new Map<string, SourceMap | null>();
  const mapped = (position: string, url: string, line: string, column: string): string => {
    if (!maps.has(url)) maps.set(url, mapOf(url));
    const entry = maps.get(url)?.findEntry(Number(line) - 1, Number(column) - 1);
    if (entry === undefined || !('originalSource' in entry)) return position;
    return `${new URL(entry.originalSource, url).href}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  };
  return String(stack ?? message).replaceAll(/(file:\/\/\S+):(\d+):(\d+)/g, mapped);
}

function mapOf(url: string): SourceMap | null {
  try {
    return new SourceMap(JSON.parse(readFileSync(new URL(`${url}.map`), 'utf8')) as SourceMapPayload);
  } catch {
    return null;
  }
}
