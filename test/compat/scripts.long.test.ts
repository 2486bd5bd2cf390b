/** The current commands give the scripts of 0.2.0 the same exit codes, JSON fields and results as that release did. */
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { expect, it } from 'vitest';
import { scripts } from './16a9803/scripts.ts';
import { lostFields } from './fields.ts';
import { transcriptOf, type Answer } from './transcript.ts';

/** The message counts in a status have fields only for the kinds that happened to be sent. */
const withoutMessages = (name: string, value: unknown) => (name === 'messages' ? undefined : value);

const text = readFileSync(new URL('16a9803/scripts.json', import.meta.url), 'utf8');
const recorded = JSON.parse(text, withoutMessages) as Record<string, Answer[]>;

/** Fields whose values are the same in every run. For all other fields, only the type is compared. */
const results = [
  ...['key', 'value', 'found', 'expiresAt', 'count', 'deleted', 'keys', 'verified', 'action', 'to', 'types'],
  ...['same', 'missing', 'different', 'extra', 'dryRun', 'restarted', 'roles', 'read', 'write', 'operate', 'admin'],
];

type Fields = Record<string, unknown>;

function differences(old: Fields, present: Fields): string[] {
  const codeOf = (line: Fields) => (line['error'] as Fields | undefined)?.['code'];
  const changed = results.filter((name) => name in old && !isDeepStrictEqual(old[name], present[name]));
  return [...lostFields(old, present), ...changed, ...(codeOf(old) === codeOf(present) ? [] : ['error.code'])];
}

/** The differences from the most similar line: nodes answer in any order. */
function fewestDifferences(old: Fields, lines: readonly Fields[]): string[] {
  return lines.map((line) => differences(old, line)).sort((a, b) => a.length - b.length)[0] ?? ['no line'];
}

const keysOf = ({ lines }: Answer) => lines.map((line) => line['key']).filter((key) => key !== undefined);

/**
 * A backup's `crc32` depends on its format, so this gives for each one the position of the first that equals it.
 * backups.integration.test.ts verifies the values of format 1.
 */
function equalChecksums(answers: readonly Answer[]): number[] {
  const checksums = answers.flatMap(({ lines }) => lines.flatMap((line) => line['crc32'] ?? []));
  return checksums.map((checksum) => checksums.indexOf(checksum));
}

it.each(Object.entries(scripts))('%s', async (name, script) => {
  const answers = await transcriptOf(script);
  expect(answers).toHaveLength(recorded[name].length);
  expect(equalChecksums(answers)).toEqual(equalChecksums(recorded[name]));
  for (const [i, old] of recorded[name].entries()) {
    const answer = answers[i];
    const { command } = answer;
    const changed = old.lines.flatMap((line) => fewestDifferences(line, answer.lines));
    expect
      .soft({ [command]: { code: answer.code, keys: keysOf(answer), changed } })
      .toEqual({ [command]: { code: old.code, keys: keysOf(old), changed: [] } });
  }
});
