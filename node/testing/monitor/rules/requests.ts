/**
 * A coordinator prepares exactly what its clients requested. Replicas cannot check that: they compare the reads with
 * their data and never see the requests. So every key that a client read or operates on must be in the transaction,
 * with the same version. Otherwise the transaction commits against a state that the client has not seen.
 */
import { heldKeysIn, noteKeyOf } from '../../../../client/formats/holds.ts';
import { isDiscardedKey, isHoldKey } from '../../../../client/wire/placement/hold-range.ts';
import { pendingRange } from '../../../../client/formats/ledger/pending.ts';
import { decodeBody } from '../../../../client/wire/messages/codec.ts';
import { fieldsOf, namesOf } from '../../../../client/wire/messages/fields.ts';
import { each } from '../../../../client/wire/messages/flat.ts';
import { Tag, type Commit, type Grant, type Prepare } from '../../../../client/wire/messages/messages.ts';
import { isReserved } from '../../../../client/wire/placement/reserved-keys.ts';
import {
  formatTxnId,
  operationStride,
  type Key,
  type Value,
  type Version,
} from '../../../../client/wire/messages/transaction.ts';
import { keyInWords } from '../in-words.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

interface Request {
  readonly reads: ReadonlyMap<Key, Version>;
  /** The keys of its atomic operations. */
  readonly operands: readonly Key[];
  /** The keys that it writes or operates on. */
  readonly changes: ReadonlySet<Key>;
  /** The record of the hold that it takes or releases. */
  readonly hold: unknown;
  readonly release: unknown;
}

export class RequestsAreKept implements Rule {
  readonly #findings: Findings;
  /** By the coordinator's process and the transaction number. Excludes a node's own transactions on system keys. */
  readonly #requests = new Map<string, Request>();
  /** By the coordinator's process and the client's host: half-open ranges of transaction numbers. */
  readonly #granted = new Map<string, (readonly [first: number, end: number])[]>();
  /** The changes that clients have asked to hold, by the record. */
  readonly #held = new Map<unknown, ReadonlySet<Key>>();
  readonly #checked = new Set<string>();

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  /** A number is valid once, for the client it was granted to. Any other use of it is refused. */
  received({ from, process, message }: Observed): void {
    if (message[0] !== Tag.commit) return;
    const { number } = fieldsOf(message);
    const name = `${process}:${number}`;
    const isGranted =
      this.#granted.get(`${process} ${from}`)?.some(([first, end]) => number >= first && number < end) === true;
    if (!isGranted || this.#requests.has(name)) return;
    let request = requestIn(message);
    const { hold, release, changes } = request;
    if (hold !== undefined && release === undefined) this.#held.set(hold, changes);
    if (release === 'commit') request = { ...request, changes: this.#held.get(hold) ?? changes };
    // A request for a system key is refused before its number is checked.
    if (![...request.reads.keys(), ...request.changes].some(isReserved)) this.#requests.set(name, request);
  }

  sent({ from, to, process, message }: Observed): void {
    if (message[0] === Tag.grant) this.#grant(`${process} ${to}`, message);
    if (message[0] !== Tag.prepare) return;
    const name = formatTxnId(fieldsOf(message));
    if (this.#checked.has(name)) return;
    this.#checked.add(name);
    const faults = this.#faultsIn(process, message);
    this.#findings.check(() =>
      faults.forEach((fault) => this.#findings.violation(`${from} has replicas vote for ${name}, ${fault}`)),
    );
  }

  #grant(holder: string, [, first, count]: Grant): void {
    this.#granted.set(holder, [...(this.#granted.get(holder) ?? []), [first, first + count]]);
  }

  #faultsIn(process: string, message: Prepare): string[] {
    const { number: first, body } = fieldsOf(message);
    const [flatReads, flatWrites, others = [], , , writeOffsets] = decodeBody(body);
    const reads = versionsIn(flatReads);
    const writes = keysOf(flatWrites);
    const withheld = withheldKeysOf(flatWrites);
    const requests = new Map<number, Request>();
    // No client has the number of an ordered batch.
    for (const number of writeOffsets === undefined ? [first, ...others] : others) {
      const request = this.#requests.get(`${process}:${number}`);
      if (request === undefined) return [];
      requests.set(number, request);
    }
    const faults = [...requests].flatMap(([number, request]) => {
      const isChangedByOthers = (key: Key): boolean =>
        [...requests].some(([other, { changes }]) => other !== number && changes.has(key));
      return [
        ...faultsInReads(number, request, reads),
        ...faultsInChanges(number, request, reads, takesHold(request) ? withheld : writes, isChangedByOthers),
      ];
    });
    for (const key of writes) {
      const isAskedFor = [...requests.values()].some((request) => asksToWrite(request, key));
      // The coordinator adds the ledger's record. The workload `ledger` checks its contents.
      if (!isAskedFor && !key.startsWith(pendingRange.from))
        faults.push(`which writes key ${keyInWords(key)}, although no client requested that`);
    }
    return faults;
  }
}

function faultsInReads(number: number, { reads, operands }: Request, claimed: ReadonlyMap<Key, Version>): string[] {
  const faults: string[] = [];
  for (const [key, version] of reads) {
    const claim = claimed.get(key);
    // An operation on the same key may be applied to an older version. That version must then be current, which it is
    // not.
    const isOlder = claim !== undefined && claim > 0 && claim < version && operands.includes(key);
    if (claim === version || isOlder) continue;
    const claimInWords = claim === undefined ? 'no version' : `version ${claim}`;
    faults.push(
      `as of ${claimInWords} of key ${keyInWords(key)}, but the client of ${number} has read version ${version}`,
    );
  }
  return faults;
}

function faultsInChanges(
  number: number,
  { operands, changes }: Request,
  reads: ReadonlyMap<Key, Version>,
  writes: ReadonlySet<Key>,
  isChangedByOthers: (key: Key) => boolean,
): string[] {
  const unread = operands.filter((key) => !reads.has(key) && !isChangedByOthers(key));
  const unwritten = [...changes].filter((key) => !writes.has(key));
  return [
    ...unread.map((key) => {
      return `as of no version of key ${keyInWords(key)}, which ${number} operates on, and nothing that it may follow changes that`;
    }),
    ...unwritten.map((key) => `which doesn't write key ${keyInWords(key)}, and ${number} does`),
  ];
}

function requestIn(message: Commit): Request {
  const { body, operations } = fieldsOf(message);
  const [reads, writes] = decodeBody(body);
  const operands = (operations ?? []).filter((_, i) => i % operationStride === 1) as Key[];
  const { hold, release } = namesOf(message);
  return { hold, release, reads: versionsIn(reads), operands, changes: new Set([...keysOf(writes), ...operands]) };
}

const takesHold = ({ hold, release }: Request): boolean => hold !== undefined && release === undefined;

function asksToWrite(request: Request, key: Key): boolean {
  if (isHoldKey(key)) return request.hold !== undefined;
  if (request.release === 'rollback' && (isDiscardedKey(key) || key === noteKeyOf(request.hold as Key))) return true;
  return takesHold(request) ? key === request.hold : request.changes.has(key);
}

/** The keys that these writes hold for a change, and the records of those holds. */
function withheldKeysOf(writes: readonly (Key | Value)[]): Set<Key> {
  const rows = [...each<[Key, Value]>(writes, 2)];
  const holds = rows.flatMap(([key, value]) => (isHoldKey(key) && value !== null ? [heldKeysIn(value)] : []));
  return new Set(holds.flatMap(({ record, written }) => [record, ...written]));
}

function keysOf(writes: readonly (Key | Value)[]): Set<Key> {
  return new Set([...each<[Key, Value]>(writes, 2)].map(([key]) => key));
}

/** If a key is named twice, its older version is checked: if that is current, nothing newer was missed. */
function versionsIn(flat: readonly (Key | Version)[]): Map<Key, Version> {
  const versions = new Map<Key, Version>();
  for (const [key, version] of each<[Key, Version]>(flat, 2))
    versions.set(key, Math.min(version, versions.get(key) ?? version));
  return versions;
}
