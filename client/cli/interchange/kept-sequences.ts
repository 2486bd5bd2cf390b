/** Running programs hold numbers up to the value of a sequence. If a command lowered or deleted it, `tx.next` would give them twice. */
import type { Pair } from '../../backup/rows.ts';
import { hasSequenceMark, sequenceNumberOf, withSequenceMark } from '../../formats/sequence-mark.ts';
import { decodeKey, type EncodedKey } from '../../keys/keys.ts';
import { formatKey } from '../data/keys.ts';

export class KeptSequences {
  readonly #keys = new Set<EncodedKey>();

  /** Takes the stored row of a sequence as the wanted one, unless the wanted number is higher. */
  async *inAll(batches: AsyncIterable<readonly Pair[]>): AsyncGenerator<Pair[]> {
    for await (const pairs of batches) yield pairs.map((pair) => this.#kept(pair));
  }

  /** Undefined if no sequence was left out. */
  get note(): string | undefined {
    const [first] = this.#keys;
    if (first === undefined) return undefined;
    const more = this.#keys.size > 1 ? ` and ${this.#keys.size - 1} more` : '';
    return `Sequences are not lowered or deleted, so that no number is given twice: ${formatKey(decodeKey(first))}${more}.`;
  }

  #kept(pair: Pair): Pair {
    const [wanted, found] = pair;
    const value = wanted?.value ?? null;
    // An export lacks the mark, and so does a row that an earlier release wrote last.
    if (found === undefined || !(hasSequenceMark(found.value) || hasSequenceMark(value))) return pair;
    const stored = sequenceNumberOf(found.value);
    if (stored === undefined) return pair;
    const number = sequenceNumberOf(value) ?? -Infinity;
    if (wanted?.value && number > stored) return [{ ...wanted, value: withSequenceMark(wanted.value) }, found];
    if (number < stored) this.#keys.add(found.key);
    return [found, found];
  }
}
