/**
 * Calls on a few rows that nobody else changes, each through a program that is drawn anew. So the model knows every
 * row exactly, although workers, program versions and migrations run at once.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import { tenantMark } from '../../../client/formats/tenant-keys.ts';
import { DtpError, type Database } from '../../../client/index.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import { presentClient } from './clients.ts';
import type { Model } from './model.ts';
import type { IndexShape, Level, Program, Row } from './programs.ts';

/** A process of the application. */
export interface Process {
  readonly program: Program;
  readonly db: Database;
  /** The same program on the present client, if a space may lock this one out. */
  readonly successor?: (() => Promise<Process>) | undefined;
}

/** Long enough that every outcome becomes known. */
export const calls = { timeoutMs: 60_000 };
const rowsPerWorker = 4;
const emails = 30;

export class Finding extends Error {}

export function requireEqual(symptom: string, what: string, actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return;
  const [is, shouldBe] = [actual, expected].map((each) => inspect(each, { depth: 4, breakLength: Infinity }));
  throw new Finding(`${symptom}: ${what} is ${is}, and should be ${shouldBe}`);
}

export class Worker {
  readonly ids: readonly string[];
  readonly #model: Model;
  readonly #random: Random;
  readonly #name: string;
  #stamps = 0;

  constructor(name: string, model: Model, random: Random) {
    this.#name = name;
    this.#model = model;
    this.#random = random;
    this.ids = Array.from({ length: rowsPerWorker }, (_, i) => `${name}.${i}`);
  }

  /** Every second row is in a family. */
  keyOf({ ticket }: Program, id: string) {
    if (this.#model.inTenants) return this.#own(ticket)(id);
    return this.ids.indexOf(id) % 2 === 0 ? ticket(id) : ticket.family(this.#name)(id);
  }

  #tenantOf({ client }: Program) {
    return client.tenant('org')(this.#name);
  }

  #own<S>(space: S): S {
    return this.#model.inTenants ? (space as { in(id: string): S }).in(this.#name) : space;
  }

  /** The first write to an empty space puts its version into force, so the first program must make it. */
  async begin(process: Process): Promise<void> {
    await this.#add(process);
    for (const id of this.ids) await this.#set(process, id);
  }

  step(process: Process): Promise<void> {
    const id = this.#random.pick(this.ids);
    const steps = [this.#set, this.#set, this.#update, this.#update, this.get, this.#lookUp, this.#add, this.#rare];
    return this.#random.pick(steps).call(this, process, id);
  }

  async get({ db, program }: Process, id: string): Promise<void> {
    const model = this.#model;
    const { version } = program;
    const row = model.tickets.get(id);
    const mayBeConverted = (): boolean => version < model.begun && model.hasFunction(version, model.begun);
    await this.#call(`get of ${id}`, program, () => db.get(this.keyOf(program, id), calls), {
      'space-outdated': () => model.isTooNew(row, version) || mayBeConverted(),
      'value-invalid': () => model.failsSchema(row, version),
      done: (value) => this.#checkRead(program, id, value),
    });
  }

  async getCounter({ db, program }: Process): Promise<void> {
    const model = this.#model;
    const { version } = program;
    const row = model.counters.get(this.#name);
    await this.#call('get of a counter', program, () => db.get(this.#own(program.counter)(this.#name), calls), {
      'space-outdated': () => model.scalings(version, Math.max(version, model.begun, row?.version ?? 1)).length > 0,
      done: (value) => {
        if (row !== undefined && row.version > version && model.scalings(version, row.version).length > 0)
          throw new Finding(`converted-row-read: version ${version} has read a counter of version ${row.version}`);
        requireEqual('wrong-counter', this.#name, value, row && model.counterFor(row, version).value);
      },
    });
  }

  /** Looks up one value of the index, and compares this worker's rows. */
  async lookUp({ db, program }: Process, name: string, value: unknown, isSnapshot = false): Promise<void> {
    const model = this.#model;
    const { version } = program;
    const shape = program.shape.indexes[name] as IndexShape;
    const { finished } = model;
    const isLocal = model.inTenants && (shape.global !== true || this.#random.chance(0.5));
    const snapshot = isLocal ? this.#random.pick([this.#tenantOf(program), false]) : true;
    const lookup = (
      (isLocal ? this.#own(program.ticket) : program.ticket).by[name] as Program['ticket']['by'][string]
    ).equals(value as string);
    const isUnsettled = (): boolean =>
      !model.keeps(name, Math.min(version, finished), Math.max(version, model.begun)) || version < model.begun;
    const hasNewer = (is: (step: Program) => boolean): boolean => model.programs.slice(version).some(is);
    const read = isSnapshot
      ? () => db.transaction((tx) => tx.list(lookup).toArray(), { ...calls, snapshot })
      : () => db.list(lookup, { ...calls, pageSize: 3 }).toArray();
    await this.#call(`lookup in ${name}`, program, read, {
      'index-not-built': isUnsettled,
      'space-outdated': () => isUnsettled() || hasNewer(({ convert }) => convert !== undefined),
      'value-invalid': () => hasNewer((step) => step.name === 'add a status'),
      done: (found) => {
        const own = found.filter(({ key }) => this.ids.includes(key.at(-1) as string));
        if (isLocal) requireEqual('foreign-row', 'the result of a lookup in a tenant', found, own);
        for (const row of own) this.#checkRead(program, row.key.at(-1) as string, row.value);
        // A row that a newer function has converted has no value that this program could compute.
        const readable = this.ids.filter(
          (id) => model.tickets.has(id) && !model.isTooNew(model.tickets.get(id), version),
        );
        const matches = (id: string): boolean =>
          model.valuesOf(shape, this.#rowFor(id, version) as Row).includes(value);
        const ids = own.map(({ key }) => key.at(-1) as string).sort();
        requireEqual(
          'incomplete-lookup',
          `${name} = ${String(value)} in version ${version}`,
          ids,
          readable.filter(matches),
        );
      },
    });
  }

  #lookUp(process: Process, id: string): Promise<void> {
    const { program } = process;
    const [name, shape] = this.#random.pick(Object.entries(program.shape.indexes));
    const row = this.#rowFor(id, program.version) ?? this.#newRow(program);
    return this.lookUp(process, name, this.#model.valuesOf(shape, row)[0] ?? 'a', this.#random.chance(0.3));
  }

  #set({ db, program }: Process, id: string): Promise<void> {
    const row = this.#newRow(program);
    return this.#write(`set of ${id}`, program, id, () => db.set(this.keyOf(program, id), row, calls).then(() => row));
  }

  #update({ db, program }: Process, id: string): Promise<void> {
    const key = this.keyOf(program, id);
    const fresh = this.#newRow(program);
    const field = this.#random.pick(['email', 'status', 'meta', 'tags', 'stamp']);
    return this.#write(`update of ${id}`, program, id, () =>
      db
        .transaction(async (tx) => {
          const old = await tx.get(key);
          const row = old === undefined ? fresh : { ...old, amount: old.amount + 1, [field]: fresh[field] };
          tx.set(key, row);
          return { old, row };
        }, calls)
        .then(({ old, row }) => (this.#checkRead(program, id, old), row)),
    );
  }

  async #rare(process: Process, id: string): Promise<void> {
    const { db, program } = process;
    const model = this.#model;
    if (model.inTenants && this.#random.chance(0.2)) return this.#deleteTenant(process);
    if (this.#random.chance(0.3)) return this.getCounter(process);
    if (this.#random.chance(0.5)) return this.#writePlain(process, id);
    const old = model.tickets.get(id);
    const { finished } = model;
    await this.#call(`delete of ${id}`, program, () => db.delete(this.keyOf(program, id), calls), {
      'space-outdated': () => this.#mayRefuse(program, finished) || model.isTooNew(old, program.version),
      done: () => void model.tickets.delete(id),
    });
  }

  /** An erasure is lifted again, as by a restore. */
  async #deleteTenant({ db, program, successor }: Process): Promise<void> {
    const model = this.#model;
    const own = this.#tenantOf(program);
    const erases = this.#random.chance(0.5);
    const empty = (by: Process): Promise<number> =>
      erases ? by.db.erase(this.#tenantOf(by.program), calls) : by.db.deleteAll(this.#tenantOf(by.program), calls);
    await empty({ db, program }).catch(async (error: DtpError) => {
      if (successor === undefined || error.code !== 'space-outdated') throw error;
      await empty(await successor());
    });
    for (const id of this.ids) model.tickets.delete(id);
    model.counters.delete(this.#name);
    requireEqual('left-behind', `the number of keys in ${this.#name}`, await db.count([...own], calls), Number(erases));
    model.count(erases ? 'erase' : 'deleteAll');
    if (!erases) return;
    await this.#call('late add', program, () => db.add(this.#own(program.counter)(this.#name), 1, calls), {
      'tenant-erased': () => true,
      'space-outdated': () => program.version < model.begun,
      done: () => requireEqual('late-write', `a write to ${this.#name}`, 'committed', 'refused'),
    });
    await db.delete([...own, tenantMark], calls);
  }

  /** It would strip the version, or skip the indexes. Rows of version 1 are left alone while no version is in force. */
  async #writePlain({ db, program }: Process, id: string): Promise<void> {
    if (this.#model.finished === 1 && (this.#model.tickets.get(id)?.version ?? 1) === 1) return;
    await this.#call(`plain set of ${id}`, program, () => db.set([...this.keyOf(program, id)], 'plain', calls), {
      'space-outdated': () => true,
      done: () => requireEqual('plain-write', `the write of ${id}`, 'committed', 'refused'),
    });
  }

  async #add({ db, program }: Process): Promise<void> {
    const model = this.#model;
    const { version } = program;
    const old = model.counters.get(this.#name);
    const isTooNew = old !== undefined && old.version > version && model.scalings(version, old.version).length > 0;
    const { finished } = model;
    await this.#call('add', program, () => db.add(this.#own(program.counter)(this.#name), 1, calls), {
      'space-outdated': () => isTooNew || version < model.begun,
      done: () => {
        if (isTooNew || version < finished) throw new Finding(`outdated-write: version ${version} has added`);
        const row = model.counterFor(old ?? { version, value: 0 }, version);
        model.counters.set(this.#name, { version: row.version, value: row.value + 1 });
      },
    });
  }

  async #write(what: string, program: Program, id: string, call: () => Promise<Row>): Promise<void> {
    const model = this.#model;
    const { version } = program;
    const old = model.tickets.get(id);
    const { finished } = model;
    const hasUnknownTags =
      old !== undefined && !isDeepStrictEqual(model.seenBy(version, old.value).tags, old.value.tags);
    const isUnfit = old !== undefined && old.version > version && model.failsSchema(old, version);
    await this.#call(what, program, call, {
      'space-outdated': () =>
        this.#mayRefuse(program, finished) || model.isTooNew(old, version) || hasUnknownTags || isUnfit,
      'value-invalid': () => isUnfit,
      'unique-violation': () => true,
      'index-not-built': () => model.mayLackUnique(version, finished),
      done: (given) => {
        const isNewStamp = program.client === presentClient && given['stamp'] !== old?.value['stamp'];
        if (isNewStamp && model.lacksUniqueStamps(version, finished))
          throw new Finding(
            `unchecked-value: version ${version} has given ${id} a value in an index that is not built`,
          );
        const row = model.isTooNew(old, version) || version < finished ? undefined : model.written(version, old, given);
        if (row === undefined) throw new Finding(`outdated-write: version ${version} has overwritten ${inspect(old)}`);
        model.tickets.set(id, row);
      },
    });
  }

  /** `finished` is from before the call. */
  #mayRefuse({ version }: Program, finished: number): boolean {
    return version < this.#model.begun || this.#model.mayLackIndexes(version, finished);
  }

  #rowFor(id: string, version: number): Row | undefined {
    const row = this.#model.tickets.get(id);
    return row && this.#model.seenBy(version, this.#model.ticketFor(row, version).value);
  }

  #checkRead({ version }: Program, id: string, value: unknown): void {
    if (this.#model.isTooNew(this.#model.tickets.get(id), version))
      throw new Finding(`converted-row-read: version ${version} has read ${id}`);
    requireEqual('wrong-row', `${id} in version ${version}`, value, this.#rowFor(id, version));
  }

  /** `outcomes` has a function for each error code that says whether the call may fail with it. */
  async #call<R>(
    what: string,
    { version, client }: Program,
    call: () => Promise<R>,
    outcomes: { done: (result: R) => void } & Partial<Record<DtpError['code'], () => boolean>>,
  ): Promise<void> {
    let result: R;
    try {
      result = await call();
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      // Faults and contention may use up a call's attempts, or end its snapshot.
      if (error.code === 'conflict' || error.code === 'history-gone' || outcomes[error.code]?.() === true)
        return this.#model.count(error.code);
      const isRefusable = client !== presentClient && this.#model.mayRefuseFormer;
      if (isRefusable && (error.code === 'space-outdated' || error.code === 'index-not-built'))
        return this.#model.count(`refusals of ${client.name}`);
      throw new Finding(
        `needless-refusal: the ${what} by version ${version} on ${client.name} failed with ${error.code}: ${error.message}`,
      );
    }
    outcomes.done(result);
    this.#model.count(what.split(' ')[0] as string);
    this.#model.count(`calls of ${client.name}`);
  }

  #newRow({ shape: { person, statuses, added } }: Program): Row {
    const random = this.#random;
    const stamp = `${this.#name}:${++this.#stamps}`;
    const fieldsAt = (level: Level): Record<string, string> =>
      Object.fromEntries(added.filter(([at]) => at === level && random.chance(0.7)).map(([, name]) => [name, stamp]));
    return {
      stamp,
      email: `${random.below(emails)}@example.com`,
      amount: random.below(3),
      status: random.pick(statuses),
      ...(random.chance(0.7) && { [person]: stamp }),
      meta: { note: stamp, ...(random.chance(0.5) && { rank: random.below(2) }), ...fieldsAt('meta') },
      tags: Array.from({ length: random.below(3) }, () => ({ label: random.pick(['a', 'b']), ...fieldsAt('tags') })),
      ...fieldsAt('top'),
    };
  }
}
