/** Names the builds of an index function: `stable/state/version`. Equal first two parts mean equal entries for every row. */
import type { SourceHashes } from '../../formats/space-record.ts';
import { tokenOf } from './scopes.ts';

const unreadable = '/?';
const anyState = '/*';

/** A function that cannot be read completely is known to equal only itself. */
export function buildNameOf(source: SourceHashes, fn: unknown, schema: unknown, version = 1): string {
  const state = source.isPartial === true ? unreadable + tokenOf(fn) + tokenOf(schema) : `/${source.state}`;
  return `${source.stable}${state}/${version}`;
}

const withoutVersion = (build: string): string => build.slice(0, build.lastIndexOf('/') + 1);
const versionOf = (build: string): number => Number(build.slice(build.lastIndexOf('/') + 1));

/**
 * Stands for all processes with this code, whatever their caches and unreadable parts hold. An edit can hide in those,
 * so it covers only one version.
 */
export const inAllProcesses = (build: string, version = versionOf(build)): string =>
  `${build.slice(0, build.indexOf('/'))}${anyState}${version}/${version}`;

export const coversAllProcesses = (builds: readonly string[] | undefined, version: number): boolean =>
  builds?.some((each) => each === inAllProcesses(each, version)) === true;

export const hasBuild = (builds: readonly string[] | undefined, build: string): boolean =>
  builds?.some((each) => each === build || each.startsWith(withoutVersion(build)) || each === inAllProcesses(build)) ===
  true;

/** What a statement on all processes of version `from` says about the version of `build`, if it has that build's code. */
export function renewedFor(build: string, same: readonly string[], from: number): string[] {
  const renew = (each: string): string => inAllProcesses(each, versionOf(build));
  if (!same.some((each) => renew(each) === renew(build))) return [];
  return same.filter((each) => each === inAllProcesses(each, from)).map(renew);
}

/** Whether the name stands only for processes of an earlier version. */
export const endsBefore = (build: string, version: number): boolean =>
  build.includes(anyState) && versionOf(build) < version;

/** Whether one of the builds has the same names, operators and constants, as another compiler's output does. */
export const hasTermsOf = (builds: readonly string[] | undefined, build: string): boolean =>
  builds?.some((each) => each.startsWith(build.slice(0, build.indexOf('.') + 1))) === true;

/** What `sameIndexes` records. It covers all processes of a build only if they do differ, because that can hide an edit. */
export function statementOn(builds: readonly string[]): string[] {
  const varies = (build: string): boolean =>
    build.includes(unreadable) ||
    builds.some((other) => other !== build && inAllProcesses(other) === inAllProcesses(build));
  return builds.map((build) => (varies(build) ? inAllProcesses(build) : build));
}
