/** A mistake to be planted (mistakes.ts), and how to plant it in the rules. */
import type { Message } from '../../../client/wire/messages/messages.ts';
import { protocolNumber, type CommitProtocolName } from '../../../client/wire/messages/protocols.ts';
import type { JournalRecord } from '../../../node/store/records.ts';
import type { Ledger } from '../../../node/commit/replica/ledger.ts';
import type { CommitProtocol } from '../../../node/commit/protocols/protocol.ts';
import { protocols } from '../../../node/commit/protocols/registry.ts';
import type { CommitCore } from '../../../node/commit/core.ts';
import type { Topology } from '../../../node/membership/topology.ts';
import type { ClosedTimestamps } from '../../../node/ranges/closed-timestamps.ts';
import type { History } from '../../../node/store/history/history.ts';
import type { ResyncAnswers } from '../../../node/rejoin/resync-answers.ts';
import type { Resync } from '../../../node/rejoin/resync.ts';
import type { SyncState } from '../../../node/store/sync-state.ts';

export interface Parts {
  readonly topology: Topology;
  readonly syncState: SyncState;
  readonly ledger: Ledger;
  readonly core: CommitCore;
  readonly resync: Resync;
  readonly answers: ResyncAnswers;
}

export interface Mistake {
  readonly says: string;
  /** The one whose rule it changes, or under which it shows. */
  readonly protocol: CommitProtocolName;
  readonly rule?: (rule: CommitProtocol) => CommitProtocol;
  /** Which records of the journal a restart finds. */
  readonly keeps?: (record: JournalRecord) => boolean;
  /** What reaches the disk in place of the records of one turn. */
  readonly writes?: (records: readonly JournalRecord[]) => JournalRecord[];
  /** Everything counts as durable at once. */
  readonly hasty?: boolean;
  /** Makes something wrong with a replica's memory. `hearing`: what it is being told, if it is. */
  readonly spoils?: (ledger: Ledger, hearing: () => Message | null, topology: Topology) => void;
  /** The same with the other parts, in scopes where a partition moves. */
  readonly misleads?: (parts: Parts) => void;
  /** The same in scopes where somebody lists. */
  readonly mislists?: (parts: { readonly closedTimestamps: ClosedTimestamps; readonly ledger: Ledger; readonly history: History }) => void;
  /** Replaces methods of the commit core. */
  readonly patches?: (core: CommitCore) => void;
  /** What is sent instead, given what the node has just sent. */
  readonly utters?: (message: Message, said: readonly (readonly [to: string, message: Message])[]) => Message;
}

/** Does work with the mistake in the registry of protocols, where coordinators and recoverers look. Nothing else may use that meanwhile. */
export async function withMistake<R>(mistake: Mistake | null, work: () => Promise<R>): Promise<R> {
  if (mistake?.rule === undefined) return work();
  const number = protocolNumber(mistake.protocol);
  const table = protocols as CommitProtocol[];
  const rule = table[number]!;
  table[number] = mistake.rule(rule);
  try {
    return await work();
  } finally {
    table[number] = rule;
  }
}
