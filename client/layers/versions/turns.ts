/** One build of the index functions writes at a time, after it has agreed with all rows (docs/how-features-work.md). */
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import type { RecordedIndex, SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { hasTermsOf, hasBuild, inAllProcesses, statementOn } from '../../keys/identity/build.ts';
import { isBuiltState, isOfOtherBuild, mayServe, type BuiltState } from '../../keys/index-states.ts';
import type { Index } from '../../keys/indexes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { Handle } from '../handle.ts';
import { publishStates } from '../tenants/records.ts';
import { writerOf } from './writer.ts';
import type { OperationOptions } from '../../options.ts';
import { trustWaitMs } from '../../ranges/index-state.ts';
import { present } from '../../ranges/instant.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { outdated, withoutWriter, withWriter } from '../../schemas/compatibility.ts';
import { progressKeyOf, type Progress } from './migration-progress.ts';
import { changeRecord, lastStored, readRecord } from '../../schemas/records.ts';
import { leavesTurn } from './command-turns.ts';
import { compareRows, statementAdvice } from '../../schemas/builds/comparison.ts';

/** `confirm` also makes lookups free of comparisons. `state` records `sameIndexes`. `repair` only stops all writers. */
type Purpose = 'write' | 'confirm' | 'state' | 'repair';

/** After this long without a step, another process starts over. That only costs time if the first is alive. */
const stalledAfterMs = 3_000;
const pollEveryMs = 50;

const recordedOf = ({ indexes }: SpaceRecord, { name }: Index): RecordedIndex | undefined =>
  indexes.find((each) => each.name === name);

/** On this build, and those of the last two turns. */
function statementOf(record: SpaceRecord, index: Index): string[] {
  const recorded = recordedOf(record, index) as RecordedIndex;
  const others = [...recorded.builds, ...(recorded.former ?? [])];
  return statementOn([
    index.build,
    ...others.filter((each) => !isEdited(recorded, each) || hasTermsOf([index.build], each)),
  ]);
}

const isEdited = (recorded: RecordedIndex | undefined, build: string): boolean =>
  recorded?.hasStatement === true && !hasTermsOf(recorded.same, build);

/** @throws DtpError `space-outdated` if `sameIndexes` may be left over from a statement on another function. */
export function requireUnedited(space: SpaceDefinition, record: SpaceRecord, accepted: readonly string[]): void {
  for (const index of record.version === space.versioning?.version ? space.indexes : []) {
    if (!isEdited(recordedOf(record, index), index.build)) continue;
    const name = `index-${index.source.stable.split('.')[1]}`;
    if (accepted.includes(name)) continue;
    const advice =
      'Raise the version, or leave out sameIndexes. If every possible row keeps its values, ' +
      `add { acceptFunctions: ['${name}'] } or --accept-function ${name}.`;
    const problem = `the function of the index ${inspect(index.name)} was edited after the last use of sameIndexes`;
    throw outdated(space, problem, advice, { index: index.name, function: name });
  }
}

/** A higher version needs no turn for the indexes that it states to keep. */
const needsTurn = ({ versioning }: SpaceDefinition, record: SpaceRecord, index: Index): boolean =>
  recordedOf(record, index) !== undefined && versioning?.namesIndex(index.name, record.version) !== true;

const hasTurn = (space: SpaceDefinition, record: SpaceRecord): boolean =>
  space.indexes.every(
    (index) => hasBuild(recordedOf(record, index)?.builds, index.build) || !needsTurn(space, record, index),
  );

/** The record under which the definition may write, if that needs no request. Nodes refuse its turn if it is out of date. */
export function knownTurn(router: Router, space: SpaceDefinition, inForce: number): SpaceRecord | undefined {
  const record = lastStored(router, space.name)?.record;
  return record?.version === inForce && hasTurn(space, record) ? record : undefined;
}

/** Each step raises the turn, so the nodes refuse the steps of a process that another has overtaken. */
class TurnChange {
  readonly #db: Handle;
  readonly #router: Router;
  readonly #space: SpaceDefinition;
  readonly #purpose: Purpose;
  readonly #indexes: readonly Index[];
  record: SpaceRecord;

  constructor(db: Handle, space: SpaceDefinition, record: SpaceRecord, purpose: Purpose) {
    this.#db = db;
    this.#router = routerOf(db);
    this.#space = space;
    this.#purpose = purpose;
    this.#indexes = space.indexes.filter((index) => needsTurn(space, record, index));
    this.record = record;
  }

  async isNeeded(): Promise<boolean> {
    const [space, purpose, { record }] = [this.#space, this.#purpose, this];
    if (purpose === 'repair' || !hasTurn(space, record)) return true;
    if (purpose === 'write' || this.#indexes.length === 0) return false;
    const isUnstated = (index: Index): boolean =>
      recordedOf(record, index)?.hasStatement !== true ||
      !statementOf(record, index).every((each) => hasBuild(recordedOf(record, index)?.same, each));
    if (record.isChangingTurn === true || (purpose === 'state' && this.#indexes.some(isUnstated))) return true;
    const states = await this.#states();
    return this.#indexes.some((index, i) => isOfOtherBuild(states[i], { space, index }));
  }

  async run(): Promise<SpaceRecord> {
    const before = this.record;
    const own = (recorded: RecordedIndex, index: Index): RecordedIndex => {
      if (this.#purpose === 'repair') return { ...recorded, former: [], hasStatement: false };
      if (this.#purpose !== 'state') return withWriter(recorded, index.build);
      return withWriter({ ...recorded, hasStatement: true }, index.build, statementOf(before, index));
    };
    // The former build goes on working during the long comparison, and while its lookups stop trusting their copies of the states.
    await this.#compare();
    if (await this.#mustLeave()) return before;
    await this.#step(true, (recorded) => recorded);
    await this.#changeStates((state) => ({ ...state, isEnding: true }));
    await pause(this.#router.environment, trustWaitMs);
    await this.#step(true, withoutWriter);
    const compared = await this.#compare().catch(async (error: unknown) => {
      await this.#step(false, (_, index) => recordedOf(before, index) as RecordedIndex);
      await this.#changeStates((state) => ({ ...state, isEnding: false }));
      throw error;
    });
    await this.#changeStates((state, index, isSuperseded) => {
      const { builds } = own(recordedOf(this.record, index) as RecordedIndex, index);
      return { ...state, isEnding: false, builds: compared.includes(index) && !isSuperseded ? builds : [] };
    });
    await this.#step(false, own);
    const isBack = (index: Index): boolean => {
      const { builds, former = [] } = recordedOf(before, index) as RecordedIndex;
      return (
        !hasBuild(builds, index.build) &&
        hasBuild(
          [...builds, ...former].flatMap((each) => [each, inAllProcesses(each)]),
          index.build,
        )
      );
    };
    if (this.#purpose === 'write' && this.#indexes.some(isBack)) {
      const problem = `Builds of the index functions of space ${inspect(this.#space.name)} take turns, which delays their writes.`;
      writerOf(this.#router, this.#space).warnOnce('turns', `${problem} ${statementAdvice}`);
    }
    return this.record;
  }

  /** @throws (rejects with) DtpError `space-outdated` if the caller needs the turn that it must leave. */
  async #mustLeave(): Promise<boolean> {
    const [space, purpose, { record }] = [this.#space, this.#purpose, this];
    if (purpose === 'state' || purpose === 'repair' || record.migration !== null || hasTurn(space, record))
      return false;
    if (record.indexes.every(({ builds }) => builds.length === 0) || !(await leavesTurn(this.#router, space)))
      return false;
    if (purpose === 'confirm') return true;
    const advice =
      'Give --definitions the application’s own build. If the functions are the same, run dtp migrate --same-indexes once.';
    throw outdated(space, 'another build of its index functions writes it, which a command does not interrupt', advice);
  }

  /** Leaves out the indexes that a migration is building. It ends the turn when they are built. */
  async #compare(): Promise<Index[]> {
    if (this.#purpose === 'repair') return [];
    const space = this.#space;
    const states = await this.#states();
    const open = this.#indexes.filter((index, i) => isBuiltState(states[i]) && mayServe(states[i], { space, index }));
    await Promise.all(open.map((index) => compareRows(this.#router, { space, index }, present)));
    return open;
  }

  #states(): Promise<unknown[]> {
    return Promise.all(this.#indexes.map(({ stateKey }) => this.#db.get(stateKey)));
  }

  async #step(
    isChangingTurn: boolean,
    change: (recorded: RecordedIndex, index: Index) => RecordedIndex,
  ): Promise<void> {
    const indexes = this.record.indexes.map((recorded) => {
      const index = this.#indexes.find(({ name }) => name === recorded.name);
      return index === undefined ? recorded : change(recorded, index);
    });
    this.record = await changeRecord(this.#router, this.#space.name, (now) => {
      if (!isSameTurn(now, this.record)) throw new Error('Another process has changed the turn.');
      return { ...now, indexes, isChangingTurn, turn: (now.turn ?? 0) + 1 };
    });
  }

  /** `isSuperseded`: a migration is about to give the turn to its own build, and has prepared the states for that. */
  async #changeStates(change: (state: BuiltState, index: Index, isSuperseded: boolean) => BuiltState): Promise<void> {
    const [{ name }, { version, turn }] = [this.#space, this.record];
    const write = async (tx: Transaction): Promise<void> => {
      tx.claim(name, version, turn);
      const [states, progress] = await Promise.all([
        Promise.all(this.#indexes.map(({ stateKey }) => tx.get(stateKey))),
        tx.get<Progress | undefined>(progressKeyOf(name)),
      ]);
      for (const [i, index] of this.#indexes.entries()) {
        const state = states[i];
        if (isBuiltState(state)) tx.set(index.stateKey, change(state, index, (progress?.version ?? 0) > version));
      }
    };
    await this.#db.transaction(write, { maxAttempts: Number.MAX_SAFE_INTEGER });
    await publishStates(this.#db, this.#space);
  }
}

const isSameTurn = (a: SpaceRecord, b: SpaceRecord): boolean => a.version === b.version && a.turn === b.turn;

async function changeTurn(db: Handle, space: SpaceDefinition, inForce: number, purpose: Purpose): Promise<SpaceRecord> {
  const router = routerOf(db);
  for (let [seen, waitedMs, patienceMs] = [-1, 0, stalledAfterMs]; ; await pause(router.environment, pollEveryMs)) {
    const record = await readRecord(router, space.name);
    const change = new TurnChange(db, space, record, purpose);
    if (record.version !== inForce || !(await change.isNeeded())) return record;
    [seen, waitedMs] = [record.turn ?? 0, record.turn === seen ? waitedMs + pollEveryMs : 0];
    if (record.isChangingTurn === true && waitedMs < patienceMs) continue;
    try {
      return await change.run();
    } catch (error) {
      if (isSameTurn(await readRecord(router, space.name), change.record)) throw asRefusal(error, space, inForce);
      // Slow processes must not overtake each other for ever.
      if (change.record !== record) patienceMs *= 2;
    }
  }
}

export function asRefusal(error: unknown, space: SpaceDefinition, inForce: number): unknown {
  if (!(error instanceof DtpError)) return error;
  if (error.code === 'index-not-built')
    return new DtpError('space-outdated', error.message, { ...error.details, reason: 'claim', inForce });
  if (error.code !== 'not-allowed') return error;
  return outdated(
    space,
    'another build of its index functions has the turn to write, which this user may not take',
    statementAdvice,
  );
}

/** It also resolves if `inForce` is out of date, for which nodes refuse the commit. @throws (rejects with) DtpError `space-outdated`. */
export function takeTurn(
  db: Handle<unknown>,
  space: SpaceDefinition,
  inForce: number,
  purpose: Purpose = 'write',
  { signal }: OperationOptions = {},
): Promise<SpaceRecord> {
  const { turnChanges } = writerOf(routerOf(db), space);
  const name = JSON.stringify([inForce, purpose, space.versioning?.version, space.indexes.map(({ build }) => build)]);
  const taking =
    turnChanges.get(name) ?? changeTurn(db as Handle, space, inForce, purpose).finally(() => turnChanges.delete(name));
  turnChanges.set(name, taking);
  if (signal === undefined) return taking;
  return new Promise((resolve, reject) => {
    const cancel = (): void =>
      reject(new DtpError('cancelled', 'The AbortSignal fired.', {}, { cause: signal.reason }));
    if (signal.aborted) cancel();
    signal.addEventListener('abort', cancel);
    void taking.then(resolve, reject).finally(() => signal.removeEventListener('abort', cancel));
  });
}

/** Runs a transaction that writes entries through plain keys. */
export async function inTurn<R>(
  db: Handle,
  space: SpaceDefinition,
  calls: OperationOptions,
  step: (tx: Transaction, record: SpaceRecord) => Promise<R>,
): Promise<R> {
  const [router, version] = [routerOf(db), space.versioning?.version as number];
  for (;;) {
    const record = knownTurn(router, space, version) ?? (await takeTurn(db, space, version, 'write', calls));
    try {
      return await db.transaction((tx) => {
        tx.claim(space.name, version, record.turn ?? 0);
        return step(tx, record);
      }, calls);
    } catch (error) {
      const isRefused = error instanceof DtpError && error.details['reason'] === 'claim';
      if (!isRefused || isSameTurn(await readRecord(router, space.name, calls), record)) throw error;
    }
  }
}
