/** Reads the cells of one surveyed CSV column: as the type that they suggest, or as another one that a schema asks for. */
import { InputError } from '../exit-codes.ts';
import { Ambiguity } from './cell-dates.ts';
import { mismatch, type CellType, type Reading } from './cells.ts';
import type { Problem, Verdict } from './column-survey.ts';
import type { Column } from './csv-columns.ts';
import type { JsonChoice } from './schema-fit.ts';
import { errorAt, type TextFile } from './text-file.ts';

export interface Cell {
  readonly reader: CellReader;
  /** Empty for a cell without a value. */
  readonly text: string;
  readonly line: number;
}

export interface CellChoice extends JsonChoice {
  readonly reader?: CellReader;
  readonly reading?: Reading;
}

interface Findings {
  readonly isKey: boolean;
  readonly lastLine: number;
  /** The first key with spaces around it, unless an option says what to do with them. */
  readonly padded: Problem | undefined;
}

interface Option {
  readonly reading: Reading;
  readonly problem: string | undefined;
}

/** Its message already names the line and the column. */
export class CellError extends InputError {}

/** Stands for a cell whose type is unclear. A schema that declares the field rejects it, and so gets to choose a type. */
const undecided = Symbol('undecided');

export const quote = (cell: string): string => JSON.stringify(cell.length > 60 ? `${cell.slice(0, 60)}…` : cell);

export class CellReader {
  readonly column: Column;
  readonly #file: TextFile;
  readonly #findings: Findings;
  readonly #own: Option;
  readonly #others: readonly Option[];
  readonly #loss: Verdict['loss'];
  /** That of the latest cell with a value. */
  #reading: Reading;

  constructor(file: TextFile, column: Column, findings: Findings) {
    this.#file = file;
    this.column = column;
    this.#findings = findings;
    const { verdict } = column.survey;
    this.#own = this.#optionOf(verdict, column.role !== 'expiresAt');
    this.#others = [...column.otherSurveys.values()].map((survey) => this.#optionOf(survey.verdict, false));
    this.#loss = verdict.loss;
    this.#reading = verdict.reading;
  }

  get type(): CellType {
    return this.#reading.type;
  }

  /** Why the last line may be no record, whatever type a schema asks for. */
  get totalsProblem(): string | undefined {
    const line = this.#findings.lastLine;
    const cell = this.column.survey.onlyTextKeyOn(line);
    if (cell === undefined) return undefined;
    const advice = `. For a row of totals, use --to-line ${line - 1}; or keep the column as text with ${this.#typeOption('text')}`;
    return this.#message({ line, cell, reason: 'is text, unlike all other keys' }, advice);
  }

  /** Why the column cannot be read without a schema. */
  get problem(): string | undefined {
    return this.#own.problem;
  }

  get warning(): string | undefined {
    if (this.#loss === undefined) return undefined;
    const advice = `, so the column stays text. To convert it, use ${this.#typeOption(this.#loss.type)}.`;
    return this.#message(this.#loss, this.type === 'text' ? advice : `, but the schema asks for a ${this.type}.`);
  }

  /** For a cell that has a value, or whose column is nullable. */
  first(cell: Cell): CellChoice {
    if (cell.text === '') return { value: null };
    if (this.problem !== undefined) return { value: undecided, problem: this.problem };
    const choice = this.#choiceOf(this.#own, cell);
    if (choice.value !== mismatch) return choice;
    throw new CellError(this.#at(cell.line, 'the file changed while it was being read'));
  }

  /** What to offer a schema that has rejected the first choice. */
  others(cell: Cell): CellChoice[] {
    if (cell.text === '') return [{ value: null }];
    // As JSON, a number would escape the checks of its column.
    const options = this.#others.filter(({ reading }) => reading.type !== 'json' || /^\s*[[{]/.test(cell.text));
    return options.map((option) => this.#choiceOf(option, cell)).filter(({ value }) => value !== mismatch);
  }

  /** Makes the choice final, and returns its value. @throws CellError */
  use({ value, reading, problem }: CellChoice): unknown {
    if (problem !== undefined) throw new CellError(problem);
    this.#reading = reading ?? this.#reading;
    return value;
  }

  /** Reads the text as the latest cell was read. */
  again(text: string): unknown {
    return this.#reading.read(text);
  }

  #choiceOf({ reading, problem }: Option, { text, line }: Cell): CellChoice {
    const value = reading.read(text);
    if (!(value instanceof Ambiguity)) return { value, reader: this, reading, problem };
    return { value: new Date(0), reader: this, problem: problem ?? this.#at(line, `${quote(text)} ${value.reason}`) };
  }

  #optionOf({ reading, problem }: Verdict, mayStayText: boolean): Option {
    const { isKey, lastLine, padded } = this.#findings;
    if (problem === undefined) {
      const spaces = reading.type === 'text' ? padded : undefined;
      return { reading, problem: spaces && this.#message(spaces, '. Use --spaces trim or --spaces keep') };
    }
    const advice = [
      isKey && problem.line === lastLine && `; for a row of totals, use --to-line ${lastLine - 1}`,
      !isKey && problem.isMismatch && `; if it stands for a missing value, use --empty ${quote(problem.cell.trim())}`,
      mayStayText && `; or keep the column as text with ${this.#typeOption('text')}`,
    ];
    return { reading, problem: this.#message(problem, advice.filter(Boolean).join('')) };
  }

  #typeOption(type: CellType): string {
    return `--type ${JSON.stringify(`${this.column.name}=${type}`)}`;
  }

  #message({ line, cell, reason }: Problem, advice: string): string {
    return this.#at(line, `${quote(cell)} ${reason}${advice}`);
  }

  #at(line: number, message: string): string {
    return errorAt(this.#file, line, `${this.column.index + 1} (${this.column.name})`, message).message;
  }
}
