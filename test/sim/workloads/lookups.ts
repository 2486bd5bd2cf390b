/**
 * Members are found by their keys, by a unique e-mail address and by their team. Most updates change no indexed value. Guests are
 * members that expire, and some updates are decided by another database, which holds their keys meanwhile.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  space,
  tenant,
  type Participant,
  type Row,
  type Transaction,
  type TransactionOptions,
} from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { spaceOf } from '../../../client/keys/space.ts';
import type { Decision } from '../../../client/joins/participant.ts';
import type { Client } from '../../../node/testing/client.ts';
import { Recorder } from '../checker/recorder.ts';
import { checkSerializable } from '../checker/serializable.ts';
import type { Chronicle } from '../chronicle.ts';
import { Members, type Member, type Sighting } from '../lookups/sightings.ts';
import { ended } from './attempt.ts';
import type { Access } from './observed-attempt.ts';
import { demandCause } from './ranges.ts';
import { findingsOf, type Findings, type MakeWorkload, type Workload } from './workload.ts';

const residents = 3;
const guests = 1;
const emails = 5;
const teams = 2;
const ids = Array.from({ length: residents + guests }, (_, id) => id);
const staleMs = 300;

interface Call {
  readonly client: Client;
  readonly options: TransactionOptions;
  /** Records what the latest attempt has seen and written. */
  readonly saw: (
    matches: Sighting['matches'],
    rows: readonly (Member | undefined)[],
    written?: readonly Member[],
  ) => void;
}

const kinds = [
  'getMany',
  'first',
  'list',
  'localList',
  'find',
  'update',
  'update',
  'updatePair',
  'updatePair',
  'invite',
] as const;

/** The first client mostly reads, so that it often meets the recent writes of the others. */
const reads = ['getMany', 'first', 'list'] as const;
const markReads = ['listMarks', 'listMarks', 'listMarks', 'findMarks', 'findMarks'] as const;
const reports = ['report', 'report'] as const;
const writes = ['update', 'updatePair', 'updatePair'] as const;

type Layout = 'plain' | 'versioned' | 'tenants';

/** A row's values in the index `mark`. Those of some rows are so many that a list remembers the first. */
const marksOf = ({ id, email, team }: Member): number[] =>
  Array.from({ length: id % 2 === 0 ? 3 : 8 }, (_, i) => (email + i * (1 + 2 * team)) % 10);

type Name = 'email' | 'team' | 'mark';
const computed = { email: (row: Member) => row.email, team: (row: Member) => row.team };
/** Only a declaration shows that a lookup has the whole value. */
const marked = { ...computed, email: 'email', mark: (row: Member) => new Set(marksOf(row)) } as const;
const club = tenant<[number]>('club');

function spacesOf(layout: Layout, hasMarks: boolean) {
  const by = (hasMarks ? marked : computed) as typeof marked;
  const indexes = { by, unique: ['email'] } as const;
  return {
    member: space<Member, Name>('member', { ...(layout === 'versioned' && { version: 1 }), ...indexes }),
    inClubs: club.space<Member, Name>('member', { ...indexes, global: Object.keys(by) as Name[] }),
  };
}

const clubOf = (id: number): number => Number(id === 1);

class Lookups implements Workload {
  readonly #member: ReturnType<typeof spacesOf>['member'];
  readonly #inClubs: ReturnType<typeof spacesOf>['inClubs'];
  readonly #hasMarks: boolean;
  readonly #inTenants: boolean;
  readonly #chronicle: Chronicle;
  readonly #recorder: Recorder<Access>;
  readonly #reads: { what: string; sighting: Sighting; sinceMs: number; awaitsHolds: boolean }[] = [];
  /** By attempt. */
  readonly #updates = new Map<number, Sighting>();
  readonly #decidedElsewhereMs = new Map<number, number>();
  readonly #decisions = new Map<string, Decision>();
  readonly #failures: string[] = [];
  #attempts = 0;

  constructor(layout: Layout, chronicle: Chronicle, hasMarks = false) {
    ({ member: this.#member, inClubs: this.#inClubs } = spacesOf(layout, hasMarks));
    this.#hasMarks = hasMarks;
    this.#inTenants = layout === 'tenants';
    this.#chronicle = chronicle;
    this.#recorder = new Recorder(() => chronicle.nowMs);
  }

  async setUp({ db }: Client): Promise<void> {
    await db.setMany(ids.slice(0, residents).map((id) => [this.#key(id), { id, email: id, team: id % teams, by: 0 }]));
  }

  async act(
    client: Client,
    kind = client.random.pick([
      ...kinds,
      ...(client.name === 'c1' ? [...reads, ...reads] : writes),
      ...(this.#inTenants ? reports : []),
      ...(this.#hasMarks ? markReads : []),
    ]),
  ): Promise<void> {
    const { options, done } = client.terms();
    const id = this.#recorder.begin(client.process);
    const begunMs = this.#chronicle.nowMs;
    const isLocal = kind === 'localList';
    let read: Sighting | undefined;
    const saw: Call['saw'] = (matches, found, written = []) => {
      const rows = found.filter((row) => row !== undefined);
      const sighting = { matches, rows, clockMs: this.#chronicle.clocksMs.most };
      read = written.length === 0 ? sighting : undefined;
      if (written[0] !== undefined) this.#updates.set(written[0].by, sighting);
      if (!isLocal) this.#recorder.plan(id, [...accesses('read', rows), ...accesses('write', written)]);
    };
    client.tell('begins', `T${id} ${kind}`);
    const call = { client, saw, options: { timeoutMs: options.timeoutMs, signal: options.signal } };
    const clockMs = this.#chronicle.clocksMs.least;
    const { outcome, error } = await ended(this[kind](call), ['unique-violation', 'history-gone']);
    done();
    if (error?.code === 'history-gone') demandCause(this.#chronicle, error, clockMs);
    else if (!client.hasty && error !== undefined && error.code !== 'unique-violation') throw error;
    this.#recorder[outcome === 'failed' ? 'fail' : outcome](id);
    if (outcome === 'ok' && read !== undefined)
      this.#reads.push({
        what: `T${id} (${kind})`,
        sighting: read,
        sinceMs: begunMs - (isLocal ? staleMs : 0),
        awaitsHolds: !isLocal && kind !== 'report',
      });
    client.ended(outcome, `T${id} ${error?.message ?? ''}`, error?.code === 'unique-violation' ? undefined : error);
  }

  async getMany({ client: { db, random }, options, saw }: Call): Promise<void> {
    const some = random.shuffled(ids).slice(0, random.pick([1, 2, 4]));
    saw(({ id }) => some.includes(id), await db.getMany(some.map(this.#key), options));
  }

  async first({ client: { db, random }, options, saw }: Call): Promise<void> {
    const email = random.below(emails);
    const { least } = this.#chronicle.clocksMs;
    const scope = this.#scope(random);
    const found = await db.first(scope.by.email.equals(email), options);
    if (Number(found?.expiresAt) < least) this.#failures.push(`expired-row: first returned ${JSON.stringify(found)}`);
    saw((row) => row.email === email && scope.has(row), [found?.value]);
  }

  async list({ client: { db, random }, options, saw }: Call, more = {}): Promise<void> {
    const team = random.pick([0, 1, 0, 1, undefined]);
    const { by, has } = this.#scope(random);
    const lookup = team === undefined ? by.team.range() : by.team.equals(team);
    const shape = { ...options, ...more, limit: random.pick([1, 20]), reverse: random.chance(0.3) };
    const { rows, next } = await db.page(lookup, shape);
    // A list continues at the timestamp of its cursor, whereas a further page would read the present.
    for (let cursor = next; cursor !== undefined;) {
      const list = db.list(lookup, { ...shape, cursor });
      rows.push(...(await list.toArray()));
      cursor = list.cursor;
    }
    saw(
      (row) => row.team === (team ?? row.team) && has(row),
      rows.map(({ value }) => value),
    );
  }

  /** The list, its count and its pages in both directions must agree. */
  async listMarks({ client: { db, random }, options, saw }: Call): Promise<void> {
    const { lookup, reverse, check } = this.#marks(random, saw);
    const list = db.list(lookup, { ...options, reverse, pageSize: random.pick([2, 100]) });
    const all = await list.toArray();
    const then = { ...options, at: list.at };
    const shape = { ...then, reverse, limit: random.pick([1, 2]) };
    const there = [await db.page(lookup, shape)];
    for (let cursor; (cursor = there.at(-1)!.next);) there.push(await db.page(lookup, { ...shape, cursor }));
    const back = there.slice(-1);
    for (let cursor; (cursor = back[0]!.previous);) back.unshift(await db.page(lookup, { ...shape, cursor }));
    const [onward, backward] = [there, back].map((pages) => pages.map(({ rows }) => rows));
    const count = await db.count(lookup, then);
    // The entries of a guest expire in separate commits, so it can be left in one direction only.
    const counted = reverse ? await db.list(lookup, then).toArray() : all;
    if (!isDeepStrictEqual([onward!.flat(), backward, count], [all, onward, counted.length]))
      this.#failures.push(`wrong-pages: ${JSON.stringify({ all, onward, backward, count })}`);
    check(all);
  }

  async findMarks({ client: { db, random }, options, saw }: Call): Promise<void> {
    const { lookup, reverse, check } = this.#marks(random, saw);
    const shape = { reverse, pageSize: random.pick([3, 100]) };
    check(await db.transaction((tx) => tx.list(lookup, shape).toArray(), options));
  }

  /** Like any snapshot, that of a tenant does not wait for held rows. */
  async report({ client: { db, random }, options, saw }: Call): Promise<void> {
    const { by, has, tenant: own } = this.#scope(random);
    const selector = own === undefined ? this.#inClubs.all : random.pick([own, by.team.range()]);
    const read = (tx: Transaction) => tx.list<Member>(selector, { pageSize: 2 }).toArray();
    saw(
      has,
      (await db.transaction(read, { ...options, snapshot: own ?? true })).map(({ value }) => value),
    );
  }

  localList(call: Call): Promise<void> {
    return this.list(call, { staleMs });
  }

  find({ client: { db, random }, options, saw }: Call): Promise<void> {
    const email = random.below(emails);
    const scope = this.#scope(random);
    return db.transaction(async (tx) => {
      saw((row) => row.email === email && scope.has(row), [(await tx.first(scope.by.email.equals(email)))?.value]);
    }, options);
  }

  /** If nobody has the address, another member records the miss. */
  update({ client, options, saw }: Call): Promise<void> {
    const { db, random } = client;
    const email = random.below(emails);
    const other = random.below(residents);
    const isHeld = random.chance(0.15);
    const scope = this.#scope(random);
    const snapshot = scope.tenant?.[0][1] === clubOf(other) && random.chance(0.3) ? scope.tenant : undefined;
    const change = random.pick([{}, {}, {}, { email: random.below(emails) }, { team: random.below(teams) }]);
    return db.transaction(
      async (tx) => {
        const by = ++this.#attempts;
        if (isHeld) await tx.join(this.#otherDatabase(client, by));
        const row = (await tx.first(scope.by.email.equals(email)))?.value ?? (await tx.get(this.#key(other)))!;
        if (row === undefined) return tx.attempt().retry(new Error('the replica lacks the first rows'));
        saw(
          (each) => (each.email === email && scope.has(each)) || each.id === row.id,
          [row],
          this.#write(tx, [{ ...row, ...change, by }]),
        );
      },
      { ...options, snapshot },
    );
  }

  updatePair({ client: { db, random }, options, saw }: Call): Promise<void> {
    const pair = random.shuffled(ids).slice(0, 2);
    const swaps = random.chance(0.2);
    return db.transaction(async (tx) => {
      const by = ++this.#attempts;
      const rows = (await tx.getMany(pair.map(this.#key))).filter((row) => row !== undefined);
      const changed = rows.map((row, i) => ({ ...row, email: (swaps ? rows.at(i - 1)! : row).email, by }));
      saw(({ id }) => pair.includes(id), rows, this.#write(tx, changed));
    }, options);
  }

  async invite({ client: { db, random }, options }: Call): Promise<void> {
    const id = residents + random.below(guests);
    const row = { id, email: id, team: id % teams, by: ++this.#attempts };
    await db.set(this.#key(id), row, { ...options, expireInMs: random.pick([20, 100, 60_000]) });
  }

  async settle(client: Client): Promise<void> {
    await client.db.participants.recover(this.#otherDatabase(client, 0));
  }

  finish(client: Client): Promise<void> {
    return this.act(client, 'list');
  }

  check(): Findings {
    const members = new Members(
      this.#chronicle.commits,
      ids.map((id) => encodeKey(this.#key(id))),
    );
    const serial = findingsOf(checkSerializable(this.#recorder.history()));
    const failures = [...serial.failures, ...this.#failures, ...members.wrongEntries(spaceOf(this.#key(0))!.indexes)];
    for (const [attempt, sighting] of this.#updates) {
      const version = members.versionOf(attempt);
      if (version !== undefined && !members.isTrueAt(sighting, version - 1))
        failures.push(`stale-commit: attempt ${attempt} has committed, and saw ${JSON.stringify(sighting.rows)}`);
    }
    for (const { what, sighting, sinceMs, awaitsHolds } of this.#reads) {
      const isEarlier = (decidedMs: number, attempt: number): boolean =>
        decidedMs < sinceMs || (awaitsHolds && (this.#decidedElsewhereMs.get(attempt) ?? Infinity) < sinceMs);
      if (!members.isCurrent(sighting, isEarlier))
        failures.push(`wrong-lookup: ${what} saw ${JSON.stringify(sighting.rows)}`);
    }
    return { failures, observations: serial.observations + this.#reads.length };
  }

  readonly #key = (id: number) =>
    this.#inTenants ? this.#inClubs.in(clubOf(id))(id) : id % 3 === 0 ? this.#member.family(id)(0) : this.#member(id);

  /** The indexes of one tenant or of all rows, and the rows that they cover. */
  #scope(random: Client['random']) {
    const own = this.#inTenants ? random.pick([0, 0, 1, undefined]) : undefined;
    if (own === undefined)
      return { by: (this.#inTenants ? this.#inClubs : this.#member).by, has: () => true, tenant: undefined };
    return { by: this.#inClubs.in(own).by, has: ({ id }: Member) => clubOf(id) === own, tenant: club(own) };
  }

  /** A range of marks. `check` compares the order of its rows, and leaves it to the sighting that each is there once. */
  #marks(random: Client['random'], saw: Call['saw']) {
    const { by, has } = this.#scope(random);
    const start = random.below(7);
    const end = start + random.pick([2, 4, 10]);
    const reverse = random.chance(0.5);
    const matchesOf = (row: Member): number[] => marksOf(row).filter((mark) => mark >= start && mark < end);
    const check = (rows: readonly Row<Member>[]): void => {
      const members = rows.map(({ value }) => value);
      const places = members.map((row) => Math.min(...matchesOf(row).map((mark) => (reverse ? -mark : mark))));
      if (places.some((place, i) => place < (places[i - 1] ?? place)))
        this.#failures.push(`wrong-order: ${JSON.stringify({ start, end, reverse, members })}`);
      saw((row) => has(row) && matchesOf(row).length > 0, members);
    };
    return { lookup: by.mark.range({ start, end }), reverse, check };
  }

  #write(tx: Transaction, rows: readonly Member[]): readonly Member[] {
    for (const row of rows) tx.set(this.#key(row.id), row, { keepExpiry: row.id >= residents });
    return rows;
  }

  /** It reports its decision late, so that readers meet held keys whose transaction has committed. */
  #otherDatabase({ sleep }: Client, attempt: number): Participant {
    const decide = (branch: string, wanted: Decision): Decision => {
      if (!this.#decisions.has(branch)) this.#decisions.set(branch, wanted);
      return this.#decisions.get(branch)!;
    };
    const outcome = (branch: string): Promise<Decision> => Promise.resolve(decide(branch, 'rollback'));
    const finish = async (branch: string, wanted: Decision): Promise<Decision> => {
      if (decide(branch, wanted) === 'rollback') return 'rollback';
      this.#decidedElsewhereMs.set(attempt, this.#chronicle.nowMs);
      await sleep(60);
      return 'commit';
    };
    return {
      ...{
        name: 'other',
        decides: true,
        outcome,
        commit: outcome,
        rollback: outcome,
        pending: () => Promise.resolve([]),
      },
      begin: (branch) =>
        Promise.resolve({
          handle: null,
          prepare: () => Promise.resolve(),
          finish: (wanted) => finish(branch, wanted),
          release() {},
        }),
    };
  }
}

/** The checker of registers knows no deletions, so only the comparison with the commits covers guests. */
function accesses(type: Access['type'], rows: readonly Member[]): Access[] {
  return rows.filter(({ id }) => id < residents).map(({ id, by }) => ({ type, key: `member${id}`, value: by || null }));
}

export const lookups: MakeWorkload = (_random, _nowMs, chronicle) => new Lookups('plain', chronicle);
/** Needs feature level 6. */
export const versionedLookups: MakeWorkload = (_random, _nowMs, chronicle) => new Lookups('versioned', chronicle);

/** Members are in two tenants, and both indexes are global too. */
export const tenantLookups: MakeWorkload = (_random, _nowMs, chronicle) => new Lookups('tenants', chronicle);

/** Members also have several marks each, and the unique index is declared. */
export const markedLookups =
  (inTenants: boolean): MakeWorkload =>
  (_random, _nowMs, chronicle) =>
    new Lookups(inTenants ? 'tenants' : 'versioned', chronicle, true);
