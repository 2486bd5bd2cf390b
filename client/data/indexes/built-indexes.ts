/** The indexes that programs without a version have built. */
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import { UntracedPage, type Ask } from '../../ranges/page-call.ts';
import { present } from '../../ranges/instant.ts';
import { Pager } from '../../ranges/pages.ts';
import { rowDecoder, Rows } from '../../ranges/rows.ts';
import { select } from '../../ranges/selector.ts';
import type { IndexInForce } from '../schemas/compatibility.ts';
import { DtpError } from '../../wire/errors.ts';
import { addNames } from '../../wire/messages/fields.ts';
import { levelOfSchemaVersions } from '../../wire/messages/space-messages.ts';
import { writerOf } from '../schemas/handle-state.ts';
import { droppingState, isClosedState } from './states.ts';
import { trustWaitMs } from './trust.ts';

type States = readonly { readonly key: readonly unknown[]; readonly value: unknown }[];

/** None if the read is refused. Older nodes ask for rights on the indexes, and not only on the space. */
export async function readStates(router: Router, name: string): Promise<States> {
  const writer = writerOf(router, { name });
  if (!writer.mayReadIndexes) return [];
  const { range } = select([featureFamily('index', name)], router.view.partitions);
  const ask: Ask = (question) => {
    const compose: typeof question.compose = (...head) => {
      const message = question.compose(...head);
      return router.hasMemberBelow(levelOfSchemaVersions) ? message : addNames(message, { indexCheck: true });
    };
    return new UntracedPage(router, { ...question, compose }, {}).begin();
  };
  const pager = new Pager(router, ask, { range, moment: present, flags: 0, isUrgent: true });
  const source = { isDone: () => pager.isDone, page: (limit: number) => pager.next(limit), row: rowDecoder(undefined) };
  try {
    return await new Rows(source, {}).toArray();
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
    // Each refusal is an entry in the audit log.
    writer.mayReadIndexes = false;
    return [];
  }
}

const builtAmong = (states: States): IndexInForce[] =>
  states.flatMap(({ key, value }) => (typeof value === 'boolean' ? { name: String(key[1]), unique: value } : []));

export async function builtIndexes(router: Router, name: string): Promise<IndexInForce[]> {
  return builtAmong(await readStates(router, name));
}

/** Whether the index may have been built a moment ago, so that readers still trust it. */
export const wasBuilt = (state: unknown): boolean =>
  state === droppingState || (isClosedState(state) && state.isNew !== true);

/** Readers may still trust an index that has just been closed, so a writer waits before it stops maintaining one. */
export async function indexesToMaintain(router: Router, name: string): Promise<IndexInForce[]> {
  const states = await readStates(router, name);
  if (states.some(({ value }) => wasBuilt(value))) await pause(router.environment, trustWaitMs);
  return builtAmong(states);
}
