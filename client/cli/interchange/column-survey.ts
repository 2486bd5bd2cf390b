/**
 * Infers the type of a column by trying every reading on all of its cells: one 31/01/2025 determines what 01/02/2025
 * means. The user must decide if two readings match all cells with different values, or if one matches only most cells.
 */
import { Ambiguity, hasLocalTime } from './cell-dates.ts';
import { isCode } from './cell-numbers.ts';
import { mismatch, readingsOf, textReading, type CellOptions, type CellType, type Reading } from './cells.ts';
import type { ConversionCheck, Finding } from './conversion-checks.ts';

export interface SurveyedColumn {
  readonly name: string;
  /** The readings of the declared type, if there is one. */
  readonly declared?: readonly Reading[] | undefined;
  readonly isKey?: boolean;
}

export interface Problem extends Finding {
  /** The cell is not of the column's type. It may stand for a missing value. */
  readonly isMismatch?: boolean;
}

export interface Verdict {
  readonly reading: Reading;
  /** Why a column that parses as another type stays text. */
  readonly loss?: Finding & { type: CellType };
  /** Why the reading, although it is the best one, must not be used. */
  readonly problem?: Problem;
}

interface Trial {
  readonly reading: Reading;
  readonly check: ConversionCheck | undefined;
  matches: number;
  /** Its result for the latest cell. */
  value?: unknown;
  mismatch?: Problem;
  ambiguity?: Finding;
  /** As a key, some cell would not be spelled as in the file. */
  changesKey?: boolean;
  /** For each other trial, the first cell on which the two disagree. */
  readonly rivals: Map<Trial, Finding>;
}

const inferredTypes: readonly CellType[] = ['number', 'boolean', 'date'];

/** A key part cannot be a date. ISO 8601 text sorts in the same order. */
export const keyPartOf = (value: unknown): unknown => (value instanceof Date ? value.toISOString() : value);

export class ColumnSurvey {
  readonly #trials: Trial[];
  readonly #column: SurveyedColumn;
  readonly #options: CellOptions;
  #cells = 0;
  #hasCodes = false;
  #hasLocalTimes = false;
  /** The first cell that is neither a code nor of an inferred type. */
  #firstText: Pick<Finding, 'line' | 'cell'> | undefined;

  constructor(column: SurveyedColumn, options: CellOptions) {
    this.#column = column;
    this.#options = options;
    const readings = column.declared ?? inferredTypes.flatMap((type) => readingsOf(type, options, 'cells'));
    this.#trials = readings.map((reading) => ({
      reading,
      check: column.declared === undefined ? reading.createCheck?.(column.name) : undefined,
      matches: 0,
      rivals: new Map(),
    }));
  }

  /** Takes a cell that is not empty. */
  add(cell: string, line: number): void {
    const isCodeCell = this.#column.declared === undefined && isCode(cell);
    this.#hasCodes ||= isCodeCell;
    this.#cells++;
    if (isCodeCell || (this.#hasCodes && !this.#isInferredKey)) return;
    this.#hasLocalTimes ||= this.#options.zone !== undefined && hasLocalTime(cell.trim());
    for (const trial of this.#trials) {
      this.#try(trial, cell, line);
      if (trial.mismatch !== undefined) continue;
      for (const earlier of this.#trials) {
        if (earlier === trial) break;
        if (earlier.mismatch !== undefined || earlier.rivals.has(trial)) continue;
        if (Object.is(Number(earlier.value), Number(trial.value))) continue;
        const reason = `can be read in two ways. Use ${earlier.reading.option} or ${trial.reading.option}`;
        earlier.rivals.set(trial, { line, cell, reason });
      }
    }
    if (this.#trials.every(({ value }) => value === mismatch)) this.#firstText ??= { line, cell };
  }

  /** The key on this line, if it is text and all those before it are not. */
  onlyTextKeyOn(line: number): string | undefined {
    return this.#isInferredKey && this.#cells > 1 && this.#firstText?.line === line ? this.#firstText.cell : undefined;
  }

  get #isInferredKey(): boolean {
    return this.#column.isKey === true && this.#column.declared === undefined;
  }

  get verdict(): Verdict {
    const best = this.#trials.reduce((a, b) => (b.matches > a.matches ? b : a));
    const { reading, check } = best;
    if (this.#column.declared === undefined) {
      const text = { reading: textReading(this.#options) };
      const isMostlyText = best.matches === 0 || (best.mismatch !== undefined && 2 * best.matches < this.#cells);
      if (this.#hasCodes || isMostlyText) return text;
      // A mismatch among dates is still reported: it is usually a typing error.
      if (best.changesKey === true && (reading.type !== 'date' || best.mismatch === undefined)) return text;
      if (check?.loss !== undefined) return { ...text, loss: { ...check.loss, type: reading.type } };
    }
    const rivalry = [...best.rivals].find(([rival]) => rival.mismatch === undefined)?.[1];
    const problem = best.mismatch ?? best.ambiguity ?? rivalry;
    if (problem !== undefined) return { reading, problem };
    if (check?.ambiguity !== undefined) {
      const advice = `Convert the column with --type ${JSON.stringify(`${this.#column.name}=${reading.type}`)}`;
      return { reading, problem: { ...check.ambiguity, reason: `${check.ambiguity.reason}. ${advice}` } };
    }
    // Programs omit the time at midnight, so a day among local times is local too.
    return { reading: (this.#hasLocalTimes ? reading.withLocalDays?.() : undefined) ?? reading };
  }

  #try(trial: Trial, cell: string, line: number): void {
    const value = (trial.value = trial.reading.read(cell));
    if (value === mismatch) {
      const unlike = this.#column.declared === undefined ? ', unlike most of its column' : '';
      const kind = trial.reading.type === 'json' ? 'valid JSON' : `a ${trial.reading.type}`;
      trial.mismatch ??= { line, cell, reason: `is not ${kind}${unlike}. Correct it`, isMismatch: true };
      return;
    }
    // The words NaN and Inf alone do not make a column numeric.
    const isWord = typeof value === 'number' && !Number.isFinite(value);
    if (!isWord) trial.matches++;
    if (value instanceof Ambiguity) trial.ambiguity ??= { line, cell, reason: value.reason };
    trial.check?.add(cell.trim(), line);
    if (this.#isInferredKey) trial.changesKey ||= isWord || String(keyPartOf(value)) !== cell.trim();
  }
}
