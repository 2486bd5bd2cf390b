import type { Router } from '../connection/routing.ts';

/** The version up to which `flushBackup` has last found a handle's writes stored. */
export const flushedVersions = new WeakMap<Router, number>();
