/** The messages of the ledger (PROTOCOL.md, *The ledger*). They need feature level 3. */
import * as field from './field-types.ts';

const { message, request, keys, bound, bytes, flat, key, orNull, text, uint } = field;
const version = ['version', uint] as const;

export const levelOfLedger = 3;
/** Only the node that is asked needs it, because nothing is stored or sent to other nodes. */
export const levelOfConsistencyProofs = 4;

export const ledgerMessages = {
  /* Between client and node */
  /** Seals all earlier commits. The answer has the size of the tree and its root hash. */
  ledgerSeal: message(180, request),
  /** The answer has entries of the key in the blocks from entry `from` on, and the next `from`, or 0 at the end. */
  ledgerHistory: message(181, request, ['key', key], ['from', uint]),
  /** The answer has the proof for the tree of `size` entries; by default, for the current tree. */
  ledgerProve: message(182, request, ['key', key], version, ['size', orNull(uint)]),
  /**
   * One step of adding a prefix. The first step has `upTo` 0. The answer has `upTo` and `resume` for the next step, or
   * 0 at the end. Without a prefix, it puts the prefixes of a restored ledger into force.
   */
  ledgerAdd: message(183, request, ['prefix', orNull(bound)], ['upTo', uint], ['resume', bound]),
  ledgerRedact: message(184, request, ['key', key], version, ['reason', text]),
  /** The answer has the prefixes in force on this node, and the version and SHA-256 of its own copy of each key. */
  ledgerInspect: message(185, request, keys),
  /** After a restore: records the expiry of those keys that have been absent since `upTo` or earlier. */
  ledgerExpire: message(189, request, ['upTo', uint], keys),
  /** The answer has the proof that the tree of `size` entries begins with that of `oldSize` entries. */
  ledgerConsistency: message(210, request, ['oldSize', uint], ['size', uint]),
  ledgerAnswer: message(186, request, ['number', uint], ['parts', flat(bytes)]),

  /* Between nodes */
  /** Requests `ledgerReady` if the receiver enforces this version of the prefixes, and has no vote that violates it. */
  ledgerProbe: message(187, version),
  ledgerReady: message(188, version),
};

type Named<N extends keyof typeof ledgerMessages> = field.Declared<(typeof ledgerMessages)[N]>;
export type LedgerRequest = Named<
  | 'ledgerSeal'
  | 'ledgerHistory'
  | 'ledgerProve'
  | 'ledgerAdd'
  | 'ledgerRedact'
  | 'ledgerInspect'
  | 'ledgerExpire'
  | 'ledgerConsistency'
>;
export type LedgerAnswer = Named<'ledgerAnswer'>;
