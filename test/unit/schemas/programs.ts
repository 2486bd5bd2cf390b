/** Helpers for tests in which several versions of an application share a database. */
import { vi } from 'vitest';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';
import { schemaVersionOf } from '../../../client/wire/values/schema-version.ts';
import { apiNodes } from '../../nodes.ts';

export const run = (test, options = {}) => simulate({ nodes: apiNodes, ...options }, test);

/** Until `db.finishUpgrade`, a definition that states no version shares its space with plain keys and other definitions. */
export const atLevel6 = (test, options = {}) => run(test, { nodes: 1, upgradedFrom: 'sixth', ...options });

export const outdated = (details = {}) => ({ code: 'space-outdated', details });

export function warningsOf(db) {
  const warnings = [];
  vi.spyOn(routerOf(db).environment, 'warn').mockImplementation((text) => void warnings.push(text));
  return warnings;
}

/** The schema version of the stored row. */
export async function versionOf(db, key) {
  return schemaVersionOf((await db.transaction((tx) => tx.committedValue([...key]))).value);
}

/** With a row in it, no write puts a version above 1 into force. */
export const adopt = (db, name) => db.set([name, 'first'], {});
