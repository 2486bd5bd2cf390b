/** Seeded mutations of the ledger's formats. A parser may only throw Malformed, and no altered proof may verify. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { verifyProof } from '../../client/proof.ts';
import { decodeBlock, encodeBlock, positionAfter } from '../../client/formats/ledger/block.ts';
import { Malformed } from '../../client/formats/ledger/bytes.ts';
import { decodeRedaction, encodeRedaction } from '../../client/formats/ledger/entry.ts';
import { decodeInclusion, encodeInclusion } from '../../client/formats/ledger/inclusion.ts';
import { blocksIn, fingerprintsIn, indexOf, summariesOf } from '../../client/formats/ledger/key-index.ts';
import { changesIn, decodePart, pendingWrites } from '../../client/formats/ledger/pending.ts';
import { decodeHead, decodePrefixes, encodeHead, encodePrefixes, noCursor } from '../../client/formats/ledger/state.ts';
import { inputsFor } from '../effort.ts';
import { sample, textOf } from '../unit/ledger/helpers.ts';
import { provenEntry, readLedger } from '../unit/ledger/second-verifier.ts';

const options = inputsFor('values');
const { entries, blocks, proofOf, root } = sample(11);

/** One to three edits, each of which overwrites, inserts or removes bytes, or cuts the rest off. */
function mutationsOf(original) {
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 9 }),
    fc.constantFrom(Uint8Array.of(0xff, 0xff, 0xff, 0xff), Uint8Array.of(0), Uint8Array.of(1)),
  );
  const edit = fc.tuple(
    fc.noBias(fc.nat(original.length)),
    bytes,
    fc.constantFrom('same', 'same', 'same', 0, 32, Infinity),
  );
  const apply = (before, [at, added, removed]) =>
    Buffer.concat([before.subarray(0, at), added, before.subarray(at + (removed === 'same' ? added.length : removed))]);
  return fc
    .array(edit, { minLength: 1, maxLength: 3 })
    .map((edits) => edits.reduce(apply, Buffer.from(original)))
    .filter((mutated) => !mutated.equals(original));
}

/** Null if the parser refuses the bytes. */
function parsed(parse, bytes) {
  try {
    return parse(bytes);
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

it.each([0, 3, 10])('no altered proof of entry %i verifies, in either verifier', async (index) => {
  await fc.assert(
    fc.property(mutationsOf(proofOf(index)), (bytes) => {
      const inclusion = parsed(decodeInclusion, bytes);
      expect(inclusion === null || encodeInclusion(inclusion).equals(bytes)).toBe(true);
      expect([verifyProof(textOf(bytes), root), provenEntry(textOf(bytes), root)]).toEqual([false, null]);
    }),
    options,
  );
});

it('an altered block is refused or leads to another position, in either verifier', async () => {
  const end = positionAfter(decodeBlock(blocks[2]));
  await fc.assert(
    fc.property(mutationsOf(blocks[2]), (bytes) => {
      const block = parsed(decodeBlock, bytes);
      expect(block === null || encodeBlock(block).equals(bytes)).toBe(true);
      expect(block && positionAfter(block)).not.toEqual(end);
      expect(() => readLedger(blocks.with(2, bytes).map(textOf))).toThrow(/./);
    }),
    options,
  );
});

it.each([
  ['head', decodeHead, encodeHead({ end: positionAfter(decodeBlock(blocks[3])), summarized: 0, cursor: noCursor })],
  ['list of prefixes', decodePrefixes, encodePrefixes([{ prefix: '\x02a\0', isComplete: true }])],
  ['pending record', (bytes) => changesIn([decodePart(bytes)]), pendingWrites('', entries)[1]],
  ['redaction', decodeRedaction, encodeRedaction({ index: 1, note: { version: 1, by: null, reason: 'why' } })],
  ['index row', fingerprintsIn, indexOf(entries)],
  ['summary row', (bytes) => blocksIn(bytes, 0, 0), Buffer.concat(summariesOf([[0, indexOf(entries)]]))],
])('the parser of a %s throws only Malformed', async (_name, parse, original) => {
  const outcomes = new Set();
  await fc.assert(
    fc.property(mutationsOf(original), (bytes) => void outcomes.add(parsed(parse, bytes) === null)),
    options,
  );
  expect(outcomes.size).toBe(2);
});
