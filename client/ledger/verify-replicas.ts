/**
 * Compares every replica's copy of the rows that a verification reads. A quorum read takes each value from one replica,
 * so it can miss an altered copy. The checksums of `dtp verify` detect accidents, but a forger can match them.
 */
import type { Row } from '../backup/rows.ts';
import type { Router } from '../connection/routing.ts';
import type { OperationOptions } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { ByteReader } from '../formats/ledger/bytes.ts';
import { sha256 } from '../formats/ledger/hashes.ts';
import { isLedgerKey } from '../formats/ledger/rows.ts';
import { decodePrefixes } from '../formats/ledger/state.ts';
import { Tag } from '../wire/messages/messages.ts';
import type { Key, Version } from '../wire/messages/transaction.ts';
import { keyInWords, type Problems } from './findings.ts';
import { askNode } from '../admin/ledger-request.ts';

export class ReplicaCheck {
  readonly unchecked = new Set<string>();
  /** The prefixes that at least one node enforces. */
  readonly inForce = new Set<Key>();
  readonly #router: Router;
  readonly #options: OperationOptions;
  readonly #problems: Problems;
  readonly #at: Version;
  readonly #reported = new Set<string>();

  /** The rows to compare are those of a snapshot at `at`. */
  constructor(router: Router, options: OperationOptions, problems: Problems, at: Version) {
    this.#router = router;
    this.#options = options;
    this.#problems = problems;
    this.#at = at;
  }

  async compare(rows: readonly Row[]): Promise<void> {
    const router = this.#router;
    const members = router.members.filter(({ id }) => !this.unchecked.has(id));
    await Promise.all(
      members.map(async ({ id, peer }) => {
        const own = rows.filter(({ key }) => router.groupOf(router.partitionOf(key)).includes(id));
        if (own.length === 0) return;
        const keys = own.map(({ key }) => key);
        try {
          const { parts } = await askNode(router, peer, (request) => [Tag.ledgerInspect, request, keys], this.#options);
          for (const { prefix } of decodePrefixes(parts[0] ?? null)) this.inForce.add(prefix);
          own.forEach((row, i) => this.#judge(id, row, parts[i + 1] ?? Buffer.of()));
        } catch (error) {
          if (!(error instanceof DtpError) || !error.retryable || error.code === 'cancelled') throw error;
          this.unchecked.add(id);
        }
      }),
    );
  }

  /** An older version is one that the node has yet to receive, and one above the snapshot was written since. */
  #judge(node: string, row: Row, copy: Uint8Array): void {
    const reader = new ByteReader(copy, 'an answer');
    const version = reader.uint64();
    if (version < row.version || version > this.#at) return;
    if (version === row.version && reader.take(reader.left).equals(sha256(row.value ?? Buffer.of()))) return;
    const what = isLedgerKey(row.key) ? `the ledger’s row ${keyInWords(row.key)}` : keyInWords(row.key);
    const others = this.#router.groupOf(this.#router.partitionOf(row.key)).filter((id) => id !== node);
    const message = `node ${node} has another copy of ${what} than the one that was read from ${others.join(' or ')}`;
    // Blocks are read more than once.
    if (!this.#reported.has(message)) this.#problems.add('replica', message);
    this.#reported.add(message);
  }
}
