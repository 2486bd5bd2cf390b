/** During a deployment, a worker's schema can remove a field that a newer sender has stored. The work would be done without it. */
import { declaresField } from '../../formats/declared-fields.ts';
import { droppedFields, pathText } from '../../keys/field-paths.ts';
import type { Validator } from '../../keys/schema.ts';
import { invalid } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { shortened } from './error-text.ts';

export interface UnknownFieldOptions {
  /**
   * For a stored message, input or signal with a field that this schema removes. With `refuse`, the default, it waits for a worker
   * that knows the field. With `drop`, the work is done without the field.
   */
  unknownFields?: 'refuse' | 'drop' | undefined;
}

interface Reading {
  readonly validator: Validator;
  /** For example "message 17 of queue mails". */
  readonly subject: string;
  readonly stored: Uint8Array;
  readonly output: unknown;
}

export function unknownFieldsOf({ unknownFields }: UnknownFieldOptions): UnknownFieldOptions {
  if (unknownFields === undefined) return {};
  if (unknownFields === 'refuse' || unknownFields === 'drop') return { unknownFields };
  throw invalid('unknownFields', 'refuse or drop', unknownFields);
}

/** Throws if the schema's output lacks a stored field. A field that the schema declares and then transforms is not lost. */
export function checkFields(definition: UnknownFieldOptions, { validator, subject, stored, output }: Reading): void {
  if (definition.unknownFields === 'drop') return;
  // Decoded again, because a schema may change its argument.
  const paths = droppedFields(decodeValue(stored), output).filter(
    (path) => !declaresField(validator.declared.shape, path),
  );
  if (paths.length === 0) return;
  const names = [...new Map(paths.map((path) => [path.at(-1), path])).values()].map(pathText);
  const fields = `field${names.length > 1 ? 's' : ''} ${shortened(names.join(', '), 200)}`;
  const advice = "Start a worker whose schema has the field, or give the definition unknownFields: 'drop'.";
  const details = { source: 'stored', path: paths[0], issues: [], advice };
  throw new DtpError('value-invalid', `This worker's schema removes the ${fields} from ${subject}. ${advice}`, details);
}
