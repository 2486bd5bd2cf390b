import { describe, expect, it } from 'vitest';
import { parseProof, verifyProof } from '../../../client/proof.ts';
import { leafHash, pathOf, TreeEdge } from '../../../client/formats/ledger/hashes.ts';
import { hashOf, sample, textOf } from './helpers.ts';
import { provenEntry, readLedger } from './second-verifier.ts';

describe('the Merkle tree', () => {
  it('has the inclusion paths of the example in RFC 9162, section 2.1.5', () => {
    const names = {
      '0,1': 'a',
      '1,2': 'b',
      '2,3': 'c',
      '5,6': 'f',
      '0,2': 'g',
      '2,4': 'h',
      '4,6': 'i',
      '6,7': 'j',
      '0,4': 'k',
      '4,7': 'l',
    };
    const paths = [0, 3, 4, 6].map((leaf) =>
      pathOf(leaf, 7)
        .map((subtree) => names[subtree.join()])
        .join(''),
    );
    expect(paths).toEqual(['bhl', 'cgl', 'fjk', 'ik']);
  });

  it('gives the hash of any subtree of a path from the edge before its last leaf', () => {
    const leaves = Array.from({ length: 21 }, (_, i) => leafHash(Buffer.of(i)));
    for (const [from, end] of leaves.flatMap((_, index) => pathOf(index, leaves.length))) {
      const edge = new TreeEdge();
      leaves.slice(0, end - 1).forEach((leaf) => edge.append(leaf));
      expect(edge.subtreeEndingWith(from, leaves[end - 1])).toEqual(hashOf(leaves.slice(from, end)));
    }
  });

  it('agrees with the second verifier on every root and proof up to 18 entries', () => {
    for (let size = 0; size <= 18; size++) {
      const { entries, blocks, proofOf, root } = sample(size);
      expect(readLedger(blocks.map(textOf)).rootOf()).toBe(root);
      entries.forEach(({ version }, index) => {
        expect(provenEntry(textOf(proofOf(index)), root)).toMatchObject({ version });
        expect(verifyProof(textOf(proofOf(index)), root)).toBe(true);
      });
    }
  });
});

describe('verifyProof', () => {
  const { proofOf, root } = sample(11);
  const proof = parseProof(textOf(proofOf(6)));

  it('accepts a proof, a copy of it, and a root in capitals with a line end', () => {
    expect(proof).toMatchObject({ key: ['account', 1], version: 2 ** 47 + 6, value: { balance: 6n }, root });
    expect(verifyProof(structuredClone(proof), `${root.toUpperCase()}\r\n`)).toBe(true);
  });

  it.each([
    { value: { balance: 7n } },
    { value: { balance: 6 } },
    { value: undefined },
    { key: ['account', 2] },
    { key: {} },
    { version: 2 ** 47 + 7 },
    { deleted: true },
    { redacted: true },
    { expiresAt: new Date(0) },
    { encoded: textOf(proofOf(5)) },
    { encoded: 7 },
  ])('rejects a proof with the altered field %o', (change) => {
    expect(verifyProof({ ...proof, ...change }, root)).toBe(false);
  });

  it('rejects other roots, and anything that is no proof or no root', () => {
    const roots = [sample(12).root, root.replace('11-', '12-'), '', undefined, 7, root.slice(0, -1)];
    expect(roots.filter((other) => verifyProof(proof, other))).toEqual([]);
    expect([null, undefined, {}, '', 'x', `${proof.encoded}!`].filter((other) => verifyProof(other, root))).toEqual([]);
    expect(() => parseProof(proof.encoded.slice(0, -4))).toThrow('not a complete ledger proof');
  });
});
