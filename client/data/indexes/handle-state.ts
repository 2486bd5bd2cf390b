/** What one database handle remembers about indexes. */
import { perRouter } from '../../connection/per-router.ts';
import type { Index } from '../../keys/indexes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { WarningCode } from '../../wire/warnings.ts';
import type { Coverage } from './coverage.ts';
import type { Trust } from './states.ts';

export const indexStateOf = perRouter(() => ({
  /** The indexes that are known to be built at present. */
  trusted: new WeakMap<Index, Trust>(),
  /** By index and tenant: how far the rows were compared with the entries. */
  coverages: new WeakMap<Index, Map<string, Coverage>>(),
  /** The comparison of a few rows, or null once it is over. By name, because a program may call `space()` for each request. */
  samples: new Map<string, Promise<void> | null>(),
  /** By space and name: the indexes that were read or written, with the warnings that each has caused. */
  used: new Map<string, Map<string, Set<WarningCode>>>(),
  /** By space: when to look again whether plain keys bypass a built index. */
  plainChecks: new Map<string, number>(),
  firstWrites: new WeakMap<SpaceDefinition, Promise<void>>(),
  /** The attempts that must still find only new keys before inserts skip their reads. A space starts at 1. */
  insertWaits: new WeakMap<SpaceDefinition, number>(),
}));
