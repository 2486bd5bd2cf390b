/** Describes a migration function for the record of its space, and compares it with a recorded one (docs/how-features-work.md). */
import type { FunctionHashes, MadeUpRows } from '../../formats/space-record.ts';
import { Computation, termsOf } from '../../keys/identity/computation.ts';
import { hashOf, textOf, tokenOf } from '../../keys/identity/scopes.ts';
import type { MigrationFunction } from '../../keys/versions.ts';
import { Copier, unlessEndless } from './isolated-copy.ts';
import { failed, Trial, unchanged, unknown } from './made-up-rows.ts';

/**
 * `alike`: other code that seems to give rows the same meaning, though perhaps not the same values.
 * `unproven`: the made-up rows show neither that nor a difference.
 */
export type Likeness = 'same' | 'alike' | 'unproven' | 'different';

const constantsMax = 2_000;
const noRows: MadeUpRows = { fields: [], cases: [] };

const isResult = (each = unknown): boolean => each !== failed && each !== unknown;

class FunctionIdentity {
  readonly #fn: MigrationFunction;
  readonly #computation: Computation;
  readonly #source: Omit<FunctionHashes, 'rows' | 'results'>;
  readonly #results = new Map<string, string[]>();
  #rows: MadeUpRows | undefined;

  constructor(fn: MigrationFunction) {
    this.#fn = fn;
    const { own, code, constants, isComplete } = (this.#computation = new Computation(fn));
    const terms = termsOf(this.#computation);
    this.#source = {
      own: hashOf(own),
      code: hashOf(code),
      constants: hashOf(constants.map(textOf)),
      terms,
      isComplete,
    };
  }

  get hashes(): FunctionHashes {
    const { fields, cases } = this.#computation;
    const rows = (this.#rows ??= this.#try((trial) => trial.findRows(fields, cases)) ?? noRows);
    return { ...this.#source, rows, results: this.#resultsFor(rows).join(' ') };
  }

  /** The parts in which only the made-up rows can show an edit. */
  get hidden(): string[] {
    return [...this.#computation.hidden];
  }

  /** Equal only for the same hidden objects, and so only within a process. Undefined if nothing is hidden. */
  get token(): string | undefined {
    const { hiddenIn } = this.#computation;
    return hiddenIn.length === 0 ? undefined : hashOf(hiddenIn.map(tokenOf)).slice(0, 8);
  }

  /** The part after the dot stands for what the code does not show. */
  nameAfter(previous: number): string {
    const { code, constants, isComplete } = this.#source;
    return hashOf([previous, code, constants]) + (isComplete ? '' : `.${hashOf([this.hashes.results]).slice(0, 6)}`);
  }

  likenessTo(recorded: FunctionHashes): Likeness {
    const own = this.#source;
    const isEqual = own.code === recorded.code && own.constants === recorded.constants;
    if (isEqual && own.isComplete && recorded.isComplete) return 'same';
    const [theirs, ours] = [recorded.results.split(' '), this.#resultsFor(recorded.rows)];
    if (ours.some((each, i) => isResult(each) && isResult(theirs[i]) && each !== theirs[i])) return 'different';
    const agreed = ours.filter((each, i) => isResult(each) && each === theirs[i]);
    // Equal code says little if a part of it is hidden.
    const isBlind =
      this.#computation.unreadable.size > 0 && agreed.length === 0 && ours.length > 0 && theirs.some(isResult);
    if (own.code === recorded.code) return isEqual && !isBlind ? 'same' : 'unproven';
    if (own.terms === recorded.terms) return 'alike';
    if (agreed.every((each) => each === unchanged)) {
      const showsNothing = theirs.every((each) => !isResult(each) || each === unchanged);
      return showsNothing && own.own === recorded.own ? 'alike' : 'unproven';
    }
    const { fields, cases } = this.#computation;
    return this.#try((trial) => trial.usesOtherField(recorded.rows, fields, cases)) === false ? 'alike' : 'unproven';
  }

  #resultsFor(rows: MadeUpRows): string[] {
    const name = JSON.stringify(rows);
    if (!this.#results.has(name)) this.#results.set(name, this.#try((trial) => trial.resultsFor(rows)) ?? []);
    return this.#results.get(name) as string[];
  }

  #try<R>(work: (trial: Trial) => R): R | undefined {
    const { unreadable, cases, constants } = this.#computation;
    const copier = new Copier(unreadable);
    const convert = (row: unknown): unknown => copier.freshCopy(this.#fn)(row, ['space', 'key', 7]);
    return unlessEndless(() => work(new Trial(convert, [...cases, ...constants].slice(0, constantsMax))));
  }
}

const identities = new WeakMap<MigrationFunction, FunctionIdentity>();

export function identityOf(fn: MigrationFunction): FunctionIdentity {
  if (!identities.has(fn)) identities.set(fn, new FunctionIdentity(fn));
  return identities.get(fn) as FunctionIdentity;
}
