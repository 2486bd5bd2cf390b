/** During a deployment, a worker's schema can remove a field that a newer sender has stored. The work would be done without it. */
import type { Router } from '../../connection/routing.ts';
import { droppedFields, pathText } from '../../keys/field-paths.ts';
import { invalid } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { shortened } from './error-text.ts';

export interface UnknownFieldOptions {
  /**
   * For a stored message, input or signal with a field that this schema removes. With `refuse`, it waits for a worker that knows the
   * field. With `drop`, the work is done without the field. By default the field is dropped with a warning.
   */
  unknownFields?: 'refuse' | 'drop' | undefined;
}

interface Reading {
  /** For example "message 17 of queue mails". */
  readonly subject: string;
  readonly stored: Uint8Array;
  readonly output: unknown;
}

const warningsMax = 100;
/** The names of the fields that were reported, by definition. */
const reported = new WeakMap<object, Set<unknown>>();

export function unknownFieldsOf({ unknownFields }: UnknownFieldOptions): UnknownFieldOptions {
  if (unknownFields === undefined) return {};
  if (unknownFields === 'refuse' || unknownFields === 'drop') return { unknownFields };
  throw invalid('unknownFields', 'refuse or drop', unknownFields);
}

/** Throws or warns if the schema's output lacks a stored field. */
export function checkFields(
  router: Router,
  definition: UnknownFieldOptions,
  { subject, stored, output }: Reading,
): void {
  if (definition.unknownFields === 'drop') return;
  // Decoded again, because a schema may change its argument.
  for (const path of droppedFields(decodeValue(stored), output)) {
    const problem = `This worker's schema removes the field ${shortened(pathText(path), 200)} from ${subject}.`;
    if (definition.unknownFields === 'refuse') {
      const details = { source: 'stored', path, issues: [] };
      throw new DtpError('value-invalid', `${problem} Start a worker whose schema has the field.`, details);
    }
    const names = reported.get(definition) ?? new Set();
    if (names.has(path.at(-1)) || names.size >= warningsMax) continue;
    reported.set(definition, names.add(path.at(-1)));
    router.environment.warn?.(
      `${problem} Give the definition unknownFields: 'refuse' to wait for a worker that knows the field, or 'drop' if it is not needed.`,
    );
  }
}
