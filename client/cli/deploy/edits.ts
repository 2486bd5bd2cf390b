/**
 * Finds the edits that generating the files again would lose. It compares three versions of each file: as it was generated,
 * as it is, and as it would be. YAML is compared by its values, so that reformatting is no edit.
 */
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { parseAllDocuments, Parser } from 'yaml';
import { InputError } from '../exit-codes.ts';
import type { GeneratedFile } from './target.ts';

export function textIn(folder: string, name: string): string | null {
  const file = path.join(folder, name);
  return existsSync(file) ? readFileSync(file, 'utf8') : null;
}

/** Null if the text is not valid YAML. */
export function documentsOf(text: string): unknown[] | null {
  const documents = parseAllDocuments(text, { version: '1.1' });
  return documents.some(({ errors }) => errors.length > 0) ? null : documents.map((each): unknown => each.toJS());
}

/** A line of text for each value and comment of a YAML file, such as `StatefulSet.spec.replicas: 3`. Other files keep their lines. */
export function linesOf(name: string, text: string): string[] {
  const documents = name.endsWith('.yaml') ? documentsOf(text) : null;
  if (documents === null) return text.split(/\r?\n/).filter((line) => line.trim() !== '');
  const values = documents.flatMap((each) =>
    each === null ? [] : valuesOf(each, (each as { kind?: string }).kind ?? ''),
  );
  return [...commentsIn([...new Parser().parse(text)]), ...values];
}

function commentsIn(token: unknown): string[] {
  if (typeof token !== 'object' || token === null) return [];
  const { type, source = '' } = token as { type?: string; source?: string };
  return type === 'comment' ? [source.trim()] : Object.values(token).flatMap(commentsIn);
}

/** Items are named rather than numbered, so that an insertion changes no other line. */
function labelOf(item: unknown): string {
  const { name, target, alert, job_name: job } = (item ?? {}) as Record<string, string | undefined>;
  return name ?? target ?? alert ?? job ?? '';
}

function valuesOf(value: unknown, at: string): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => valuesOf(item, `${at}[${labelOf(item)}]`));
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([key, inner]) => valuesOf(inner, at === '' ? key : `${at}.${key}`));
  return Array.from(String(value).trim().split('\n'), (line) => `${at}: ${line.trim()}`);
}

/** `originals` has the text with which each file was generated. */
export function refuseToLoseEdits(
  folder: string,
  files: readonly GeneratedFile[],
  originals: Record<string, string>,
): void {
  const differences = files.flatMap(({ name, content }) => {
    const text = textIn(folder, name);
    if (text === null || text === content) return [];
    const present = new Set(linesOf(name, text));
    const original = new Set(linesOf(name, originals[name] ?? ''));
    const next = new Set(linesOf(name, content.toString()));
    const lines = [
      ...[...original].filter((line) => !present.has(line) && next.has(line)).map((line) => `  - ${line}`),
      ...[...present].filter((line) => !original.has(line) && !next.has(line)).map((line) => `  + ${line}`),
    ];
    return lines.length === 0 ? [] : [name, ...lines];
  });
  if (differences.length === 0) return;
  const advice =
    'Use flags such as --storage and --memory, or move the edits to "patches" in kustomization.yaml or to compose.override.yaml. ' +
    'Then pass --force --discard-edits.';
  throw new InputError(
    [`No file was written, because these edits in ${folder} would be lost:`, ...differences, advice].join('\n'),
    'refused',
  );
}
