/** What the rows must be, and which calls may be refused. It is plain data and knows nothing of the product. */
import { isDeepStrictEqual } from 'node:util';
import { declared, indexFunctions, scale, type IndexShape, type Level, type Program, type Row } from './programs.ts';

export interface Stored<V> {
  /** A migration may have raised it to the version in force, which changes no result. */
  readonly version: number;
  readonly value: V;
}

export class Model {
  readonly programs: readonly Program[];
  readonly tickets = new Map<string, Stored<Row>>();
  readonly counters = new Map<string, Stored<number>>();
  /** The highest versions whose migration has begun and has finished. */
  begun = 1;
  finished = 1;
  /** Whether the spaces may refuse the client of an earlier release. */
  mayRefuseFormer = false;
  /** How often each kind of call has succeeded, or each error has occurred. */
  readonly counts: Record<string, number> = {};

  /** Each worker has a tenant. */
  readonly inTenants: boolean;

  constructor(programs: readonly Program[], inTenants: boolean) {
    this.inTenants = inTenants;
    this.programs = programs;
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  program(version: number): Program {
    return this.programs[version - 1] as Program;
  }

  /** The changes after one version, up to and including the other. */
  between(a: number, b: number): Program[] {
    return this.programs.slice(Math.min(a, b), Math.max(a, b));
  }

  hasFunction(a: number, b: number): boolean {
    return this.between(a, b).some(({ convert }) => convert !== undefined);
  }

  /** The whole row as a program of this version leaves it when it changes nothing. */
  ticketFor({ version, value }: Stored<Row>, reader: number): Stored<Row> {
    if (version >= reader) return { version, value };
    const convert = (row: Row, step: Program): Row => step.convert?.(row) ?? row;
    return { version: reader, value: this.between(version, reader).reduce(convert, value) };
  }

  counterFor({ version, value }: Stored<number>, reader: number): Stored<number> {
    if (version >= reader) return { version, value };
    return { version: reader, value: this.scalings(version, reader).reduce(scale, value) };
  }

  scalings(a: number, b: number): Program[] {
    return this.between(a, b).filter(({ name }) => name === 'scale');
  }

  /** The row without the fields that the program does not know. */
  seenBy(reader: number, row: Row): Row {
    return this.#split(reader, row).known;
  }

  /** The row that a program's write leaves in place of `old`. Undefined if unknown fields cannot be put back. */
  written(writer: number, old: Stored<Row> | undefined, given: Row): Stored<Row> | undefined {
    if (old === undefined || old.version <= writer) return { version: writer, value: given };
    const { known, unknown } = this.#split(writer, old.value);
    const hasUnknownTags = unknown.tags.some((tag) => Object.keys(tag).length > 0);
    if (hasUnknownTags && !isDeepStrictEqual(known.tags, given.tags)) return undefined;
    const tags = hasUnknownTags ? old.value.tags : given.tags;
    return {
      version: old.version,
      value: { ...unknown.top, ...given, meta: { ...unknown.meta, ...given.meta }, tags },
    };
  }

  isTooNew(row: Stored<Row> | undefined, reader: number): boolean {
    return row !== undefined && row.version > reader && this.hasFunction(reader, row.version);
  }

  failsSchema(row: Stored<Row> | undefined, reader: number): boolean {
    return row !== undefined && !this.program(reader).shape.statuses.includes(row.value.status);
  }

  /** Whether the index means the same in all versions from `a` to `b`, by what their definitions state. */
  keeps(name: string, a: number, b: number): boolean {
    const shape = this.program(Math.min(a, b)).shape.indexes[name];
    const isSame = (step: Program): boolean =>
      isDeepStrictEqual(step.shape.indexes[name], shape) &&
      (step.kept.includes(name) || (step.convert === undefined && (shape as IndexShape).of in declared));
    return shape !== undefined && this.between(a, b).every(isSame);
  }

  /** Whether a program that is not older than the version in force may be unable to maintain its indexes. */
  mayLackIndexes(writer: number, finished: number): boolean {
    const lacks = ({ version, shape }: Program): boolean =>
      Object.keys(shape.indexes).some((name) => !this.keeps(name, version, writer));
    return this.programs.slice(finished - 1, writer - 1).some(lacks);
  }

  /** Whether a unique index of the program may be incomplete. */
  mayLackUnique(writer: number, finished: number): boolean {
    const from = Math.min(writer, finished);
    const to = Math.max(writer, this.begun);
    return Object.entries(this.program(writer).shape.indexes).some(
      ([name, { unique }]) => unique && !this.keeps(name, from, to),
    );
  }

  /** Whether the program has a unique index of stamps, and no version that can have been in force since `finished` has one. */
  lacksUniqueStamps(writer: number, finished: number): boolean {
    const has = ({ shape }: Program): boolean => shape.indexes['stamp']?.unique === true;
    return has(this.program(writer)) && !this.programs.slice(finished - 1, this.begun).some(has);
  }

  valuesOf({ of }: IndexShape, row: Row): unknown[] {
    const values = indexFunctions[of](row);
    return values instanceof Set ? [...values] : [values];
  }

  #split(reader: number, row: Row) {
    const newer = (this.programs.at(-1) as Program).shape.added.slice(this.program(reader).shape.added.length);
    const part = (level: Level, object: object, isUnknown: boolean): Record<string, unknown> =>
      Object.fromEntries(
        Object.entries(object).filter(([name]) => newer.some(([at, is]) => at === level && is === name) === isUnknown),
      );
    const [known, unknown] = [false, true].map((isUnknown) => ({
      top: part('top', row, isUnknown),
      meta: part('meta', row.meta, isUnknown),
      tags: row.tags.map((tag) => part('tags', tag, isUnknown)),
    })) as [Parts, Parts];
    return { known: { ...known.top, meta: known.meta, tags: known.tags } as Row, unknown };
  }
}

interface Parts {
  readonly top: Record<string, unknown>;
  readonly meta: Record<string, unknown>;
  readonly tags: Record<string, unknown>[];
}
