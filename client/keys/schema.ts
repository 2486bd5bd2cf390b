/** Validation of a space's values against its schema. */
import { isDeepStrictEqual } from 'node:util';
import { inspect } from '../inspect.ts';
import { DtpError } from '../wire/errors.ts';
import type { SchemaVersion } from '../wire/values/schema-version.ts';
import { decodeValue, encodeVersioned } from '../wire/values/values.ts';
import { droppedFields, valueAt, type FieldPath } from './field-paths.ts';
import { declaredFieldsOf, type DeclaredFields } from './schema-fields.ts';
import { isPlainObject } from './indexes.ts';
import type { Key } from './keys.ts';
import { rangeOf, type NumberRange } from './schema-range.ts';

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Checked<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** The Standard Schema interface, implemented by zod, valibot, arktype and others: https://standardschema.dev */
export interface Schema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Checked<Output> | Promise<Checked<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

interface ZodPayload {
  readonly value: unknown;
  readonly issues: unknown[];
}

interface ZodCore {
  readonly _zod?: { run?(payload: ZodPayload, context: { async: true }): ZodPayload | Promise<ZodPayload> };
}

/** Converts a stored value that does not fit the schema. */
export type Migrate<Input = unknown> = (stored: unknown, key: Key) => Input;

type Source = 'input' | 'stored';
type Result = Checked<unknown> | Promise<unknown>;

export class Validator {
  /** Set if the schema is known to accept exactly these numbers. */
  readonly range: NumberRange | undefined;
  readonly #name: string;
  readonly #schema: Schema;
  readonly #migrate: Migrate | undefined;

  constructor(name: string, schema: Schema, migrate?: Migrate) {
    this.#migrate = migrate;
    this.#name = name;
    this.#schema = schema;
    if (typeof schema?.['~standard']?.validate !== 'function')
      throw this.#unusable('does not implement Standard Schema; use one from zod, valibot or arktype');
    // A migration is for stored values outside the schema, which bounds alone would build on.
    this.range = migrate === undefined ? rangeOf(schema) : undefined;
  }

  /**
   * The bytes to store for a value. Reads validate again, so the schema must accept the stored form and leave it unchanged.
   * That depends on the value (0 survives a multiplication, an optional field may be absent), so every write checks it.
   */
  encode(key: Key, value: unknown, schemaVersion?: SchemaVersion, write = encodeVersioned): Uint8Array {
    const output = this.#output(key, 'input', 'The value', () => this.#validate(value));
    const bytes = write(output, schemaVersion);
    let reread: Uint8Array;
    try {
      reread = encodeVersioned(this.#readAsIs(key, decodeValue(bytes)), schemaVersion);
    } catch (cause) {
      throw this.#unreadable('rejects the stored form of this value (a Buffer is read as a Uint8Array)', { cause });
    }
    if (Buffer.compare(reread, bytes) === 0 || isDeepStrictEqual(decodeValue(reread), decodeValue(bytes))) return bytes;
    throw this.#unreadable('would transform this value a second time when it is read');
  }

  /** Validates a stored value and returns the schema's output. */
  read(key: Key, stored: unknown): unknown {
    const migrate = this.#migrate;
    try {
      return this.#readAsIs(key, stored);
    } catch (error) {
      if (migrate === undefined || (error as DtpError).code !== 'value-invalid') throw error;
      return this.#output(key, 'stored', 'The migrated value', () => this.#validate(migrate(stored, key)));
    }
  }

  /** The schema's output, or undefined if the value does not fit as it is. */
  tryRead(value: unknown): { readonly value: unknown } | undefined {
    const result = this.tryValidate(value);
    return result?.issues === undefined ? result : undefined;
  }

  get declared(): DeclaredFields {
    return declaredFieldsOf(this.#schema);
  }

  get hasMigrate(): boolean {
    return this.#migrate !== undefined;
  }

  needsMigrate(stored: unknown): boolean {
    return this.#migrate !== undefined && this.tryRead(stored) === undefined;
  }

  /** What `read` gives to the schema. */
  inputFor(key: Key, stored: unknown): unknown {
    return this.needsMigrate(stored) ? this.#migrate?.(stored, key) : stored;
  }

  /** The fields of a stored value that `read` leaves out, apart from those that `migrate` removes. */
  strippedFields(key: Key, stored: unknown): FieldPath[] {
    const input = this.inputFor(key, stored);
    return droppedFields(input, this.tryRead(input)?.value);
  }

  /** Like `read`, for a row of a later version, whose new fields a strict schema must not reject. It may change `stored`. */
  readNewer(key: Key, stored: unknown): unknown {
    const output = this.stripAndRead(stored);
    return output === undefined ? this.read(key, stored) : output.value;
  }

  /** Like `tryRead`, but first deletes the fields that a strict schema rejects because it does not declare them. */
  stripAndRead(stored: unknown): { readonly value: unknown } | undefined {
    // Valibot names only one such field at a time.
    for (;;) {
      const result = this.tryValidate(stored);
      if (result?.issues === undefined) return result;
      const deleted = result.issues.flatMap(undeclaredFieldsOf).filter((path) => {
        const object = valueAt(stored, path.slice(0, -1));
        const name = path.at(-1) as string;
        return isPlainObject(object) && Object.hasOwn(object, name) && Reflect.deleteProperty(object, name);
      });
      if (deleted.length === 0) return undefined;
    }
  }

  /** Undefined if the schema throws, or is asynchronous. */
  tryValidate(value: unknown): Checked<unknown> | undefined {
    try {
      const result = this.#validate(value);
      if (!('then' in result)) return result;
      result.then(ignore, ignore);
    } catch {
      // `read` reports a check that throws.
    }
    return undefined;
  }

  #readAsIs(key: Key, stored: unknown): unknown {
    return this.#output(key, 'stored', 'The stored value', () => this.#validate(stored));
  }

  /**
   * The result of `add`, `min` or `max` is stored as it is, so the schema must accept it unchanged. The error has `details.bound` if the
   * operation has only crossed a bound, from a value that fits or from an absent key.
   */
  checkResult(key: Key, result: number | bigint, before: unknown): void {
    let output: unknown;
    try {
      output = this.#output(key, 'input', `The result ${inspect(result)}`, () => this.#validate(result));
    } catch (error) {
      const { code, message, details } = error as DtpError;
      const bounds = ((details['issues'] ?? []) as Issue[]).map(boundOf);
      const hasCrossed = bounds.length > 0 && !bounds.includes(undefined);
      if (!hasCrossed || (before !== undefined && this.tryRead(before) === undefined)) throw error;
      throw new DtpError(code, message, { ...details, bound: bounds[0] });
    }
    if (output === result) return;
    const message = `The result ${inspect(result)} of ${inspect(key)} would be read as ${inspect(output)}; use get and set.`;
    throw new DtpError('value-invalid', message, { key, source: 'input', path: [], issues: [] });
  }

  /**
   * The standard `validate` of zod 4 turns a check that throws into a rejected promise. It also drops the promise of an asynchronous
   * check, whose rejection would end the process. Running the schema directly avoids both; `validate` then only words the issues.
   */
  #validate(value: unknown): Result {
    const run = (this.#schema as ZodCore)._zod?.run?.({ value, issues: [] }, { async: true });
    if (run !== undefined && 'then' in run) return run;
    return run?.issues.length === 0 ? { value: run.value } : this.#schema['~standard'].validate(value);
  }

  #output(key: Key, source: Source, what: string, validate: () => Result): unknown {
    let result: Result;
    try {
      result = validate();
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : inspect(cause);
      const message = `${what} of ${inspect(key)} does not fit: a check of the schema threw: ${reason}`;
      throw new DtpError('value-invalid', message, { key, source, path: [], issues: [{ message: reason }] }, { cause });
    }
    if ('then' in result) {
      result.then(ignore, ignore);
      throw this.#unusable('is asynchronous, or one of its checks threw; values are validated synchronously');
    }
    if (result.issues === undefined) return result.value;
    const [issue] = result.issues;
    const path = pathOf(issue);
    const place = path.length === 0 ? '' : ` at ${path.map(String).join('.')}`;
    const message = `${what} of ${inspect(key)} does not fit${place}: ${issue?.message}`;
    throw new DtpError('value-invalid', message, { key, source, path, issues: result.issues });
  }

  #unreadable(why: string, options?: ErrorOptions): DtpError {
    return this.#unusable(`${why}, so it could not be read again; transform values before they are set`, options);
  }

  #unusable(why: string, options?: ErrorOptions): DtpError {
    const message = `The schema of space ${inspect(this.#name)} ${why}.`;
    return new DtpError('invalid-argument', message, { argument: 'schema', value: this.#schema }, options);
  }
}

export function pathOf(issue: Issue | undefined): PropertyKey[] {
  return Array.from(issue?.path ?? [], (step) => (typeof step === 'object' ? step.key : step));
}

/** Standard Schema has no codes for issues, so these are the ones of zod, valibot and arktype. */
function undeclaredFieldsOf(issue: Issue): FieldPath[] {
  const { code, keys, type, expected } = issue as Issue & Record<string, unknown>;
  if (code === 'unrecognized_keys' && Array.isArray(keys)) return keys.map((name: unknown) => [...pathOf(issue), name]);
  return (type === 'strict_object' && expected === 'never') || expected === 'removed' ? [pathOf(issue)] : [];
}

/** The same for the issues of a number that is out of range. */
function boundOf(issue: Issue): 'min' | 'max' | undefined {
  const { code, type } = issue as Issue & Record<string, unknown>;
  const name = String(code ?? type);
  if (['too_small', 'min_value', 'gt_value', 'min'].includes(name)) return 'min';
  return ['too_big', 'max_value', 'lt_value', 'max'].includes(name) ? 'max' : undefined;
}

function ignore(): void {}
