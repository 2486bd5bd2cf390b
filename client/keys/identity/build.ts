/** Names the builds of an index function. Two functions with one name give every row the same entries. */
import type { SourceHashes } from '../../formats/space-record.ts';
import { tokenOf } from './scopes.ts';

/** A function that cannot be read completely is known to equal only itself. */
export const buildNameOf = ({ stable, state, isPartial }: SourceHashes, fn: unknown, schema: unknown): string =>
  `${stable}/${isPartial === true ? tokenOf(fn) + tokenOf(schema) : state}`;

/** A user's statement about a build covers all of its processes, whatever their caches and unreadable parts hold. */
export const inAllProcesses = (build: string): string => build.slice(0, build.indexOf('/') + 1);

export const hasBuild = (builds: readonly string[] | undefined, build: string): boolean =>
  builds?.some((each) => build.startsWith(each)) === true;
