/**
 * Deletes or replaces a row whose former entries do not fit into its transaction. They are deleted after the commit. Lookups skip them
 * meanwhile, and counts read the rows, because the index is first marked as not clean. It stays so until the next `db.reindex`.
 */
import { pause } from '../../connection/retry.ts';
import type { IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { inSlices } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { underClaim } from '../spaces/claims.ts';
import { knownEntriesOf } from './entries.ts';
import { setState, stateIn, type BuiltState, type IndexState } from './states.ts';
import { trustWaitMs } from './trust.ts';
import { deleteEntries } from './unique.ts';

export interface WideRow {
  readonly space: SpaceDefinition;
  readonly claim: number;
  readonly row: EncodedKey;
  readonly obsolete: readonly (readonly [EncodedKey, IndexEntry])[];
}

/** The deletion of a unique entry can take three keys. */
const entriesPerStep = 300;
const untilDeadline = { maxAttempts: Number.MAX_SAFE_INTEGER };

const isClean = (state: IndexState): state is BuiltState & { isClean: true } => state.kind === 'built' && state.isClean;

export async function deleteAfterCommit(db: Handle<unknown>, tx: Transaction, wide: WideRow): Promise<void> {
  const { space, claim, row, obsolete } = wide;
  const claimed = { name: space.name, claim };
  const indexes = [...new Set(obsolete.map(([, { index }]) => index))];
  // Only these are ever counted by their entries.
  const counted = claim > 0 && space.tenant === undefined ? indexes.filter(({ isOfTable }) => !isOfTable) : [];
  const statesIn = (step: Transaction): Promise<(readonly [string, IndexState])[]> =>
    Promise.all(counted.map(async ({ name }) => [name, await stateIn(step, space.name, name)] as const));
  const markStale = async (step: Transaction): Promise<void> => {
    for (const [name, state] of await statesIn(step))
      if (isClean(state)) setState(step, space.name, name, { ...state, isClean: false });
  };
  if (counted.length > 0) {
    await underClaim(db, claimed, markStale, untilDeadline);
    await pause(routerOf(db).environment, trustWaitMs);
  }
  for (const [name, state] of await statesIn(tx)) {
    if (isClean(state)) return tx.attempt().retry(new Error(`The index ${name} was checked meanwhile.`));
    // By this write, a pass that is under way sees that it must not mark the index as clean.
    setState(tx, space.name, name, state.kind === 'absent' ? { kind: 'dropping' } : state);
  }
  tx.attempt().afterOutcome(async ({ kind }) => {
    for (const some of kind === 'committed' ? inSlices(obsolete, entriesPerStep) : []) {
      const deleteSome = async (step: Transaction): Promise<void> => {
        const current = knownEntriesOf(space, row, (await step.committedValue(decodeParts(row))).value, indexes);
        await deleteEntries(
          step,
          row,
          some.filter(([encoded]) => !current.has(encoded)),
        );
      };
      await underClaim(db, claimed, deleteSome, untilDeadline);
    }
  });
}
