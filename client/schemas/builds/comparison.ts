/** Finds out whether an index has the entries that this build gives all rows, at one timestamp (docs/how-features-work.md). */
import type { Router } from '../../connection/routing.ts';
import { tenantMark } from '../../formats/tenant-keys.ts';
import { inspect } from '../../inspect.ts';
import { listsBuild, serves, type DefinedIndex } from '../../keys/index-states.ts';
import { rowKeyIn } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { inSpace } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { HistoryHold, requestHold } from '../../ranges/history-hold.ts';
import { firstMissedOf } from '../../ranges/index-coverage.ts';
import type { Moment } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { readAt } from '../../ranges/point-read.ts';
import { readMany } from '../../ranges/read-many.ts';
import {
  changedKeys,
  entriesOfIndexes,
  rowsOfSpace,
  scan,
  selectionOf,
  type Scanned,
  type StoredRow,
} from '../../ranges/scan.ts';
import { DtpError } from '../../wire/errors.ts';
import { RangeFlag } from '../../wire/messages/range-messages.ts';
import { hasExpiry } from '../../wire/values/expiry.ts';

/** `entry` is set if the row has an entry too many, which other builds would miss after a write by this one. */
type Difference = { readonly row: EncodedKey; readonly entry?: EncodedKey } | undefined;

/** Beyond either limit, all rows are compared again. */
const earlierStatesMax = 8;
const rememberedMax = 100_000;

export const statementAdvice =
  'If the builds have the same index functions, state that once: call db.migrate(space, { sameIndexes: true }) in this build, ' +
  'as a user with rights on the whole space. In a higher version, name the indexes in keepsIndexes.';
const adoptionAdvice = 'Run db.migrate(space) as a user with rights on the whole space.';

class Comparison {
  readonly #router: Router;
  readonly #defined: DefinedIndex;
  readonly #rows: Scanned[];
  readonly #entries: Scanned[];
  /** No state has listed the build then, and an entry too many hides no row. */
  readonly #isAdoption: boolean;
  #agreed: Moment | undefined;
  #difference: Difference;
  #running: Promise<Difference> | undefined;

  constructor(router: Router, { space, index, family }: DefinedIndex, isAdoption: boolean) {
    this.#isAdoption = isAdoption;
    this.#router = router;
    this.#defined = { space, index, family };
    this.#rows = rowsOfSpace(space, family);
    this.#entries = family
      ? [[family, tenantMark, space.tenant?.space as string, index.name]]
      : entriesOfIndexes(space, [index.name]);
  }

  async at(wanted: Moment): Promise<[Moment, Difference]> {
    const moment = await this.#timestampOf(wanted);
    // After the comparison that is under way, little is left to compare.
    if (this.#running !== undefined) await this.#running;
    const running = this.#compare(moment);
    if (this.#running !== undefined) return [moment, await running];
    return [moment, await (this.#running = running.finally(() => (this.#running = undefined)))];
  }

  /** A page of the present covers all decided writes in its range, and waits for held keys. */
  async #timestampOf(wanted: Moment): Promise<Moment> {
    const [router, moment] = [this.#router, { ...wanted, staleMs: undefined }];
    const pages = [...this.#rows, ...this.#entries].map((keys) => {
      const { range } = selectionOf(keys, router.view.partitions);
      return new Pager(router, asking(router, {}), { range, moment, flags: RangeFlag.keysOnly }).next(1);
    });
    const { at, line } = (await Promise.all(pages)).reduce((a, b) => (a.at > b.at ? a : b));
    return { at, line };
  }

  async #compare(moment: Moment): Promise<Difference> {
    if (this.#agreed?.line !== moment.line) this.#agreed = undefined;
    // The last difference comes first, so that a failing call stays cheap.
    let found = await this.#again(this.#difference, moment);
    try {
      const since = found ? undefined : await this.#lastAgreement(moment);
      found ??= await (since === undefined ? this.#inAll(moment) : this.#inChanges(since, moment));
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'history-gone') throw error;
      found = await this.#inAll(moment);
    }
    if (found === undefined && moment.at > (this.#agreed?.at ?? -1)) this.#agreed = moment;
    return (this.#difference = found);
  }

  /** The build has also agreed whenever the state listed it. That key lies outside a tenant's replica group. */
  async #lastAgreement({ at, line }: Moment): Promise<Moment | undefined> {
    if (this.#isAdoption) return this.#agreed;
    const { index, family } = this.#defined;
    for (let i = 0; family === undefined && i < earlierStatesMax && at > (this.#agreed?.at ?? 0); i++) {
      const { version, value } = await readAt(this.#router, encodeKey(index.stateKey), { at, line }, {});
      const state = decodeOf(index.stateKey, value);
      if (listsBuild(state, index) && serves(state, this.#defined)) return { at, line };
      at = version - 1;
    }
    return this.#agreed;
  }

  async #again(known: Difference, moment: Moment): Promise<Difference> {
    if (known?.entry !== undefined) return this.#surplus(await this.#read([known.entry], moment), moment);
    return known && this.#missed(await this.#read([known.row], moment), moment);
  }

  async #inAll(moment: Moment): Promise<Difference> {
    const router = this.#router;
    const hold = this.#defined.family
      ? undefined
      : new HistoryHold(router, await requestHold(router, asking(router, {}), moment));
    try {
      for (const keys of this.#isAdoption ? [this.#rows] : [this.#rows, this.#entries])
        for await (const { rows } of scan(router, keys, {}, { moment })) {
          const found = await (keys === this.#rows ? this.#missed(rows, moment) : this.#surplus(rows, moment));
          if (found !== undefined) return found;
        }
      return undefined;
    } finally {
      hold?.release();
    }
  }

  /** A row can lack an entry only if it has changed, or if an entry has that pointed to it. `agreed` may be the later timestamp. */
  async #inChanges(agreed: Moment, moment: Moment): Promise<Difference> {
    for (const keys of [this.#rows, this.#entries])
      for await (const changed of changedKeys(this.#router, keys, agreed, moment)) {
        const rows =
          keys === this.#rows ? changed : this.#pointers(await this.#read(changed, agreed)).map(({ row }) => row);
        let found = await this.#missed(await this.#read(rows, moment), moment);
        if (keys === this.#entries && !this.#isAdoption)
          found ??= await this.#surplus(await this.#read(changed, moment), moment);
        if (found !== undefined) return found;
      }
    return undefined;
  }

  async #missed(rows: readonly StoredRow[], moment: Moment): Promise<Difference> {
    const row = await firstMissedOf(this.#router, this.#defined, { rows, moment }, {}, 0);
    return row === undefined ? undefined : { row };
  }

  async #surplus(entries: readonly StoredRow[], moment: Moment): Promise<Difference> {
    const { space, index } = this.#defined;
    // An entry can outlast its expired row, whose key may be in use again.
    const pointers = this.#pointers(entries.filter(({ value }) => !hasExpiry(value)));
    const keys = pointers.map(({ row }) => row);
    const rows = await readMany(this.#router, asking(this.#router, {}), keys, moment);
    return pointers.find(({ entry, row }) => {
      const value = rows.get(row)?.value ?? null;
      try {
        return value !== null && !index.entriesOf(row, decodeOf(inSpace(space, decodeParts(row)), value)).has(entry);
      } catch {
        // The entries of a row that the definition cannot read are not known.
        return false;
      }
    });
  }

  #pointers(entries: readonly StoredRow[]): { entry: EncodedKey; row: EncodedKey }[] {
    const { index } = this.#defined;
    return entries.flatMap(({ key, value }) => {
      const row = rowKeyIn(index, key, decodeOf(index.stateKey, value));
      return row === null ? [] : { entry: key, row };
    });
  }

  async #read(keys: readonly EncodedKey[], moment: Moment): Promise<StoredRow[]> {
    const found = await readMany(this.#router, asking(this.#router, {}), keys, moment);
    return [...found].map(([key, { version, value }]) => ({ key, version, value: value as Uint8Array }));
  }
}

const comparisons = new WeakMap<Router, Map<string, Comparison>>();

/** Resolves to the timestamp of the comparison. @throws (rejects with) DtpError `index-not-built`, with `key` if a row differs. */
export async function compareRows(
  router: Router,
  defined: DefinedIndex,
  moment: Moment,
  cause: 'build' | 'adoption' = 'build',
): Promise<Moment> {
  const isAdoption = cause === 'adoption';
  const { space, index, family } = defined;
  const known = comparisons.get(router) ?? new Map<string, Comparison>();
  // A program may call `space()` again for each request.
  const name = JSON.stringify([
    space.name,
    space.versioning?.version,
    index.name,
    index.build,
    cause,
    family && encodeKey([family]),
  ]);
  const comparison = known.get(name) ?? new Comparison(router, defined, isAdoption);
  if (known.size === rememberedMax) known.clear();
  comparisons.set(router, known.set(name, comparison));
  const refusal = (problem: string, advice: string, more = {}): DtpError => {
    const writer = isAdoption ? 'A program without a version' : 'Another build of its function';
    const message = `${writer} has written the ${index.label}, and ${problem}. ${advice}`;
    return new DtpError('index-not-built', message, { space: space.name, index: index.name, advice, ...more });
  };
  const [compared, difference] = await comparison.at(moment).catch((error: unknown) => {
    const isDenied = error instanceof DtpError && error.code === 'not-allowed';
    throw isDenied
      ? refusal('this user may not read all rows to compare them', isAdoption ? adoptionAdvice : statementAdvice)
      : error;
  });
  if (difference === undefined) return compared;
  const key = decodeParts(difference.row);
  if (isAdoption) throw refusal(`a lookup would miss the row ${inspect(key)}`, adoptionAdvice, { key });
  const advice =
    'Raise the version, and run db.migrate(space). Or stop the programs with the other function, and run db.reindex(space).';
  throw refusal(`gave the row ${inspect(key)} other values`, advice, { key });
}
