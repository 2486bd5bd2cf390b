/**
 * Until a version is in force, a write without it can add a row that a transaction's lookup should have found. So such writes and the
 * commits of such transactions take turns (docs/how-features-work.md).
 */
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { adoptionTurnMs, delaysUnversioned, type SpaceRecord } from '../../formats/space-record.ts';
import { isBeingAdopted } from '../../keys/index-states.ts';
import type { Index } from '../../keys/indexes.ts';
import { encodeKey } from '../../keys/keys.ts';
import { spaceNameOf, spaceOf, type LookupDefinition, type SpaceDefinition } from '../../keys/space.ts';
import { notBuilt, readTrust } from '../../ranges/index-state.ts';
import { present } from '../../ranges/instant.ts';
import { compareRows } from '../../schemas/builds/comparison.ts';
import { changeRecord, readRecord } from '../../schemas/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import { DtpError } from '../../wire/errors.ts';
import { validateAllRows } from '../indexes/row-validation.ts';
import { beforeWrite } from './admission.ts';
import { writerOf } from './writer.ts';

const pollEveryMs = 20;
/** After this time, the node that was ending a turn counts as gone. */
const patienceMs = 2_000;
/** A turn must have time for its enforcement, a comparison and a commit. */
const readsPerTurn = 25;
/** Reads do not show a slow disk. */
const changesPerTurn = 3;
const refusals = new Set(['not-allowed', 'not-supported', 'change-refused']);

/** By attempt. */
const validated = new WeakMap<object, Set<Index>>();

export function validateAdoptedLookup(router: Router, tx: Transaction, lookup: LookupDefinition): void {
  const attempt = tx.attempt();
  const indexes = validated.get(attempt) ?? new Set();
  if (indexes.has(lookup.index)) return;
  validated.set(attempt, indexes.add(lookup.index));
  attempt.beforeFailure(async () => void (await compareRows(router, lookup, present, 'adoption')));
  attempt.beforeValidation((closing) => validate(router, closing, lookup));
}

async function validate(router: Router, tx: Transaction, lookup: LookupDefinition): Promise<void> {
  const [attempt, { space, index }] = [tx.attempt(), lookup];
  const { adoption } = writerOf(router, space);
  // One that only reads takes effect at the comparison.
  const writes = tx.footprint.hasChanges || joinedAttempts.has(attempt);
  const needsTurn = writes && adoption.refusedAt !== router.disconnections && !writesUnversioned(tx, space.name);
  const runAgain = (): void => attempt.retry(notBuilt(lookup, undefined, present));
  // The end of a turn rewrites the state. So if it is read before the record, the commit validates that the turn has lasted.
  const trust = await readTrust(router, lookup, present, { signal: attempt.signal });
  if (trust === null || !isBeingAdopted(trust.state, lookup)) return runAgain();
  if (needsTurn && !(await hasTurn(router, space))) return validate(router, tx, lookup);
  if (writes) {
    tx.footprint.offer([encodeKey(index.stateKey), trust.version, trust.value]);
    if ((await tx.committedValue(index.stateKey)).version !== trust.version) return runAgain();
  }
  const { at } = await compareRows(router, lookup, present, 'adoption');
  if (writes && !needsTurn) validateAllRows(router, tx, lookup, at);
}

/** If not, it waits for a change, after which the caller starts over. */
async function hasTurn(router: Router, space: SpaceDefinition): Promise<boolean> {
  const { adoption } = writerOf(router, space);
  try {
    if (nameOfTurn(router, await readRecord(router, space.name)) === adoption.turn) return true;
    await (adoption.taking ??= takeTurn(router, space.name).finally(() => (adoption.taking = undefined)));
  } catch (error) {
    if (!(error instanceof DtpError) || !refusals.has(error.code)) throw beforeWrite(space, error);
    adoption.refusedAt = router.disconnections;
  }
  return false;
}

/** Such a commit would end its own turn. */
function writesUnversioned({ footprint }: Transaction, name: string): boolean {
  return [...footprint.entries].some(
    ({ changedAs: key }) => key !== undefined && spaceNameOf(key) === name && spaceOf(key)?.versioning === undefined,
  );
}

const isOurTurn = (record: SpaceRecord): boolean =>
  record.version > 0 || (delaysUnversioned(record) && record.isChangingTurn !== true);

/** A restore, which disconnects the handle, can bring a number back. */
const nameOfTurn = (router: Router, { version, turn, isChangingTurn }: SpaceRecord): string =>
  [router.disconnections, version, turn, isChangingTurn].join();

async function takeTurn(router: Router, name: string): Promise<void> {
  const { adoption } = writerOf(router, { name });
  // Only the fastest read shows the network, because the others may have waited for a change of the record.
  let readMs = Infinity;
  const read = async (): Promise<SpaceRecord> => {
    const startMs = router.nowMs();
    return readRecord(router, name).finally(() => (readMs = Math.min(readMs, router.nowMs() - startMs)));
  };
  const seen = await read();
  const isUnchanged = (record: SpaceRecord): boolean => nameOfTurn(router, record) === nameOfTurn(router, seen);
  if (!isOurTurn(seen) && seen.turn !== undefined) {
    const untilMs = router.nowMs() + adoptionTurnMs(seen) + (seen.isChangingTurn === true ? patienceMs : 0);
    while (router.nowMs() < untilMs) {
      await pause(router.environment, pollEveryMs);
      if (!isUnchanged(await read())) return;
    }
  }
  const turn = (seen.turn ?? 0) + (delaysUnversioned(seen) ? 2 : 1);
  const turnMs = Math.ceil(Math.max(readsPerTurn * readMs, changesPerTurn * (adoption.changeMs ?? 0)));
  let sentAtMs: number | undefined;
  const enforced = await changeRecord(router, name, (now) => {
    if (isOurTurn(now) || !isUnchanged(now)) return undefined;
    sentAtMs = router.nowMs();
    return { ...now, turn, turnMs, isChangingTurn: false };
  });
  if (sentAtMs !== undefined) adoption.changeMs = router.nowMs() - sentAtMs;
  if (isOurTurn(enforced)) adoption.turn = nameOfTurn(router, enforced);
}
