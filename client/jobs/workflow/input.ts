/** The argument of a run's function. A schema can add a random default, or change in a deployment, so it is applied only once. */
import { isDeepStrictEqual } from 'node:util';
import { decodeChecked } from '../../keys/carried-keys.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { checkFields } from '../queue/unknown-fields.ts';
import { tryOr } from '../../wire/try-or.ts';
import { encodeLimited, type Reader, type Run, type RunRows } from './rows.ts';
import type { Workflow } from './workflow.ts';

export interface Argument {
  readonly value: unknown;
  /** The row that holds it from the worker's first commit on. Undefined if the schema's output cannot be stored. */
  readonly row: 'input' | 'argument' | undefined;
  /** Set if that commit must write the row. */
  readonly bytes?: Uint8Array;
}

export const missingRows = (): Error =>
  new Error('Rows of the run are missing. They were deleted, or only partly restored.');

const rowOf = ({ argument, round }: Run): Argument['row'] => (argument?.round === round ? argument.row : undefined);

export const readInput = (db: Reader, rows: RunRows, run: Run): Promise<Uint8Array | undefined> =>
  db.get<Uint8Array | undefined>(rows.input(run, rowOf(run)));

/** `stored` is the result of `readInput`. Throws if the schema refuses it. */
export function argumentOf(definition: Workflow, { id }: RunRows, run: Run, stored: Uint8Array | undefined): Argument {
  if (stored === undefined) throw missingRows();
  const { input: validator } = definition.schemas;
  if (validator === undefined || rowOf(run) !== undefined)
    return { value: decodeValue(stored), row: rowOf(run) ?? 'input' };
  const value = decodeChecked(id, stored, validator);
  checkFields(definition, {
    validator,
    subject: `the input of run ${id} of workflow ${definition.name}`,
    stored,
    output: value,
  });
  const bytes = tryOr(() => encodeLimited('input', value), undefined);
  if (bytes === undefined || !isDeepStrictEqual(decodeValue(bytes), value)) return { value, row: undefined };
  if (Buffer.compare(bytes, stored) === 0) return { value, row: 'input' };
  // A worker of 0.4.0 applies the schema to the input row again, which must not transform the value twice.
  const again = tryOr(() => validator.read(id, decodeValue(bytes)), undefined);
  return { value, bytes, row: isDeepStrictEqual(again, value) ? 'input' : 'argument' };
}
