/** `dtp import --definitions`: checks the records against schemas and indexes before the first key is written. */
import { DtpError, type Key } from '../../index.ts';
import { acceptedAs, droppedFields, fieldNameOf, pathText } from '../../keys/field-paths.ts';
import { encodeKey } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import { schemaVersionFor, spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf, decodeOf, encodeFor } from '../../keys/stored.ts';
import type { Definitions } from '../../definitions.ts';
import { storedEntriesOf } from '../../data/indexes/entries.ts';
import { formatKey } from '../data/keys.ts';
import { withDateAdvice } from '../data/typed-values.ts';
import { notDefined } from '../definitions.ts';
import { inCurrentVersion } from './conversion.ts';
import { encodeAsItIs, InvalidRecord, type Entry } from './entry.ts';
import { FilledFields } from './filled-fields.ts';

export interface VersionOptions {
  /** The schema version of the records that state none. */
  readonly schemaVersion?: number | undefined;
  /** Given for a file of another program, whose records are taken to have the current version. */
  readonly key?: readonly string[] | undefined;
}

/** Encodes each record as the application would store it. */
export class RecordEncoder {
  /** By space: the record with the lowest schema version. */
  readonly oldest = new Map<string, { readonly key: Key; readonly version: number }>();
  readonly filled = new FilledFields();
  readonly #definitions: Definitions;
  readonly #options: VersionOptions;
  #definedKeys = 0;
  #firstOther: Key | undefined;

  constructor(definitions: Definitions, options: VersionOptions) {
    this.#definitions = definitions;
    this.#options = options;
  }

  readonly encode = (entry: Entry): Uint8Array => {
    const key = this.#definitions.typed(entry.key);
    if (key === undefined) {
      this.#firstOther ??= entry.key;
      return encodeAsItIs(entry);
    }
    this.#definedKeys++;
    try {
      const value = this.#encode(key, entry);
      storedEntriesOf(spaceOf(key) as SpaceDefinition, encodeKey(key), value);
      return value;
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      const path = error.details['path'] as unknown[] | undefined;
      throw new InvalidRecord((withDateAdvice(error, entry.value) as Error).message, path);
    }
  };

  /** The schema does not describe a record that a migration function has yet to convert. */
  readonly validatorOf = (key: Key, schemaVersion = this.#options.schemaVersion): Validator | undefined => {
    const space = spaceOf(this.#definitions.typed(key));
    return (schemaVersion ?? Infinity) < schemaVersionFor(space).oldestReader ? undefined : space?.validator;
  };

  /** Call it after the last record. */
  warnings(): string[] {
    const other = this.#firstOther && `the key ${formatKey(this.#firstOther)}`;
    if (other && this.#definedKeys === 0) throw notDefined(other, this.#definitions);
    return other ? [`--definitions exports no space for ${other}. Such keys are imported without checks.`] : [];
  }

  #encode(key: Key, entry: Entry): Uint8Array {
    const schemaVersion = entry.schemaVersion ?? this.#options.schemaVersion;
    const current = schemaVersionFor(spaceOf(key));
    if (schemaVersion === undefined && this.#options.key === undefined && current.oldestReader > 1)
      throw new InvalidRecord(
        'the record states no schema version, and its space has migration functions. Add --schema-version 1 for a file from ' +
          `dtp export, or --schema-version ${current.version} if such records have the current form`,
      );
    if ((schemaVersion ?? 1) > current.version)
      throw new InvalidRecord(
        `the record has schema version ${schemaVersion}, but --definitions has only ${current.version}`,
      );
    const { name, versioning } = spaceOf(key) as SpaceDefinition;
    const version = schemaVersion ?? (this.#options.key === undefined ? 1 : current.version);
    if (version < (this.oldest.get(name)?.version ?? Infinity)) this.oldest.set(name, { key, version });
    const oldestReader = entry.schemaVersion === undefined ? versioning?.oldestReaderAt(version) : entry.oldestReader;
    const input =
      schemaVersion === undefined
        ? entry.value
        : convertedOf(key, encodeAsItIs({ ...entry, schemaVersion, oldestReader }));
    const value = encodeFor(key, input);
    const accepted = [...(entry.keyFields ?? []), ...(versioning?.droppedSince(version) ?? [])];
    const output = decodeOf(key, value);
    const lost = droppedFields(input, output).filter((path) => acceptedAs(path, accepted) === undefined);
    if (lost.length > 0 && this.#options.key !== undefined) {
      const flags = [...new Set(lost.map(fieldNameOf))]
        .slice(0, 20)
        .map((each) => `--drop-field ${JSON.stringify(each)}`);
      const advice = `Rename it to a field of the schema, add it to the schema, or leave it out with ${flags.join(' ')}`;
      throw new InvalidRecord(
        `the schema of ${name} would drop ${JSON.stringify(pathText(lost[0] ?? []))}. ${advice}`,
        lost[0],
      );
    }
    this.filled.note(key, input, output);
    // An export has what was stored, and a stored row may have fields that its schema strips.
    return lost.length === 0
      ? value
      : inCurrentVersion(key, encodeAsItIs({ ...entry, schemaVersion: version, oldestReader }));
  }
}
