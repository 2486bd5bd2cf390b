/** Splits a stream of JSON into its records: objects on one line or several, at the top level or in an array. */
import { limits } from '../../wire/limits.ts';
import { errorAt, recordLengthMax, textOf, type TextFile } from './text-file.ts';

export interface JsonRecord {
  readonly text: string;
  /** Where the record starts. */
  readonly line: number;
  readonly column: number;
  /** Counted from 1, for a record in an array. A whole array is often on one line. */
  readonly element: number | undefined;
}

export const layoutAdvice =
  'The file must contain JSON objects, or an array of objects. To extract a nested array, use jq -c ".NAME[]".';

/** Commas and opening brackets. Even with the wrappers of typed JSON, each two of them take a byte of the value. */
const piecesMax = 2 * limits.valueBytesMax;
const depthMax = 1_000;

/** Tracks only strings and brackets, and refuses what would take long to parse. JSON.parse validates each record afterwards. */
class Splitter {
  readonly #file: TextFile;
  #line = 1;
  #column = 0;
  #carriageReturns = 0;
  #depth = 0;
  #openArrays = 0;
  #pieces = 0;
  #isInString = false;
  #isEscaped = false;
  /** The number of elements so far, while an array is open. */
  #elements: number | undefined;
  #open: JsonRecord | undefined;

  constructor(file: TextFile) {
    this.#file = file;
  }

  split(chunk: string): JsonRecord[] {
    const records: JsonRecord[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const character = chunk[at] as string;
      this.#advance(character);
      if (this.#open === undefined) {
        this.#betweenRecords(character);
        start = at;
      } else if (this.#endsRecord(character)) {
        records.push({ ...this.#open, text: this.#open.text + chunk.slice(start, at + 1) });
        this.#open = undefined;
        // A line break inside a string: the caller reports this record as invalid.
        if (this.#isInString) return records;
      }
    }
    if (this.#open === undefined) return records;
    this.#open = { ...this.#open, text: this.#open.text + chunk.slice(start) };
    const isDeep = this.#depth + this.#openArrays > depthMax;
    if (this.#open.text.length <= recordLengthMax && this.#pieces <= piecesMax && !isDeep) return records;
    const cause = `this object is not closed, or is ${isDeep ? 'nested too deeply' : 'far larger than a value may be'}`;
    throw errorAt(this.#file, this.#open.line, this.#open.column, `${cause}. ${layoutAdvice}`);
  }

  end(): void {
    const advice = 'Is the file truncated?';
    if (this.#open !== undefined)
      throw errorAt(this.#file, this.#open.line, this.#open.column, `this object is not closed. ${advice}`);
    if (this.#elements !== undefined) throw errorAt(this.#file, this.#line, null, `the array is not closed. ${advice}`);
  }

  /** Counts lines as `lineEnd` does: two carriage returns before a line feed belong to it. */
  #advance(character: string): void {
    if (character === '\r') this.#line++;
    else if (character === '\n') this.#line += 1 - Math.min(2, this.#carriageReturns);
    this.#carriageReturns = character === '\r' ? this.#carriageReturns + 1 : 0;
    this.#column = character === '\r' || character === '\n' ? 0 : this.#column + 1;
  }

  #betweenRecords(character: string): void {
    const isInArray = this.#elements !== undefined;
    if (character === '{') {
      if (this.#elements !== undefined) this.#elements++;
      this.#open = { text: '', line: this.#line, column: this.#column, element: this.#elements };
      [this.#depth, this.#openArrays, this.#pieces] = [1, 0, 0];
    } else if (character === (isInArray ? ']' : '[')) {
      this.#elements = isInArray ? undefined : 0;
    } else if (!(isInArray && character === ',') && character.trim() !== '' && character !== '\x1a') {
      const cause = `expected a JSON object, found ${JSON.stringify(character)}`;
      throw errorAt(this.#file, this.#line, this.#column, `${cause}. ${layoutAdvice}`);
    }
  }

  #endsRecord(character: string): boolean {
    if (this.#isInString) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (character === '\\') this.#isEscaped = true;
      else if (character === '"') this.#isInString = false;
      return character === '\n' || character === '\r';
    }
    if (character === '"') this.#isInString = true;
    else if (character === '{') this.#depth++;
    else if (character === '[') this.#openArrays++;
    else if (character === ']') this.#openArrays--;
    if (character === ',' || character === '{' || character === '[') this.#pieces++;
    return character === '}' && --this.#depth === 0;
  }
}

export async function* jsonRecordsOf(file: TextFile): AsyncGenerator<JsonRecord[]> {
  const splitter = new Splitter(file);
  for await (const chunk of textOf(file)) yield splitter.split(chunk);
  splitter.end();
}
