/**
 * An operator's way out, for a transaction that waits for a coordinator whose node never returns.
 *
 * It is a recovery in which an operator stands in for that node:
 *
 *   1. `recover(b)` to all replicas of all touched groups; a majority of each must promise. Whoever knows the outcome ends it there.
 *   2. What was accepted under the highest ballot is chosen, whatever the operator wished. Else the operator's wish, but
 *      COMMIT only where a majority of each group voted OK, at the largest of their timestamps.
 *   3. `accept(b)` to the home group, a majority of which settles it. As recoveries meet in the home group too, all who
 *      come later come to the same.
 *   4. It is recorded here; only then told to all nodes (`settled`), to the replicas (`decide`), and to the operator.
 *
 * What no replica can know is whether the coordinator had decided, and told its client, before it was lost. So each node
 * keeps what operators decided and tells it at the beginning of every session, before anything else; whoever finds that
 * it had decided otherwise stops for good. Its data is not that of the others, and hiding it would be worse.
 */
import type { ErrorCode } from '../../../client/wire/errors.ts';
import { EventKind } from '../../../client/wire/messages/events.ts';
import { limits } from '../../../client/wire/limits.ts';
import {
  AbortReason, Tag, type Accept, type Accepted, type Decide, type Finished, type Promised, type Rejected, type Settle, type Settled,
} from '../../../client/wire/messages/messages.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { ABORT, formatTxnId, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Group, Views } from '../../membership/topology.ts';
import type { Log } from '../../runtime/runtime.ts';
import { Kind } from '../../store/records.ts';
import type { Store } from '../../store/store.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import type { Client } from '../client.ts';
import type { Ledger } from '../replica/ledger.ts';
import { offsetOf, outcomeOf, outcomeOfMember } from '../replica/record.ts';
import { onlyInOf } from '../partial-vote.ts';
import { highestAccepted, isQuorum, okVotesIn, type Witness } from '../protocols/protocol.ts';
import { protocols } from '../protocols/registry.ts';
import type { Recovery } from './recovery.ts';
import type { HeuristicOutcome } from '../replica/heuristic-outcomes.ts';

export interface OperatorDecisionOptions {
  readonly topology: Views;
  readonly store: Pick<Store, 'whenDurable'>;
  readonly ledger: Ledger;
  readonly outbox: Outbox;
  readonly recovery: Pick<Recovery, 'blocked' | 'blockedAt' | 'isActive' | 'reserveRound'>;
  readonly trace?: Pick<TraceRecorder, 'note'>;
  readonly incarnation: number;
  readonly during: (work: () => void) => void;
  readonly nowMs: () => number;
  readonly wallMs: () => number;
  readonly log: Log;
  readonly fatal: (reason: string, details: Record<string, unknown>) => never;
  /** A ballot that is not answered within this time is followed by a higher one. */
  readonly ballotTimeoutMs: number;
}

interface Resolution {
  readonly id: TxnId;
  /** Of the version of the transaction that the operator named, if that is a member of an ordered batch. */
  readonly offset: number;
  readonly wish: 'commit' | 'abort';
  readonly client: Client;
  readonly request: number;
  readonly deadlineAtMs: number;
  groups: readonly Group[];
  phase: 'promising' | 'accepting' | 'recording';
  round: number;
  highestRoundSeen: number;
  roundUntilMs: number;
  asked: readonly string[];
  heard: Map<string, Witness>;
  acceptedBy: Set<string>;
  proposal: Decision;
  body: Uint8Array | null;
}

type Refusal = readonly [code: ErrorCode, message: string];

export class OperatorDecision {
  readonly #options: OperatorDecisionOptions;
  readonly #resolutions = new Map<string, Resolution>();

  constructor(options: OperatorDecisionOptions) {
    this.#options = options;
  }

  onSettle(client: Client, [, request, deadlineMs, node, incarnation, number, commit]: Settle): void {
    const { nowMs, ledger } = this.#options;
    const named = { node, incarnation, number };
    // A part of a batch ends as the batch does.
    const record = ledger.find(named);
    const id = record?.id ?? named;
    const resolution: Resolution = {
      offset: record === undefined ? 0 : offsetOf(record, number),
      id, wish: commit ? 'commit' : 'abort', client, request, deadlineAtMs: nowMs() + Math.min(deadlineMs, limits.deadlineMsMax),
      groups: [], phase: 'promising', round: 0, highestRoundSeen: 0, roundUntilMs: 0, asked: [], heard: new Map(), acceptedBy: new Set(), proposal: UNDECIDED, body: null,
    };
    if (this.#resolutions.has(formatTxnId(id))) return this.#refuse(resolution, ['overloaded', 'another decision on it is in progress']);
    const refusal = this.#objectionTo(id);
    if (refusal !== null) return this.#refuse(resolution, refusal);
    this.#resolutions.set(formatTxnId(id), resolution);
    this.#ask(resolution);
  }

  onPromise(from: string, message: Promised): void {
    const { node, incarnation, number, round, proposer, timestamp, body } = fieldsOf(message);
    const resolution = this.#current(node, incarnation, number, round, proposer, 'promising');
    if (resolution === undefined) return;
    resolution.body ??= body;
    const { acceptedRound, acceptedProposer, acceptedDecision } = fieldsOf(message);
    const accepted = acceptedRound < 0 ? null : { round: acceptedRound, proposer: acceptedProposer, decision: acceptedDecision };
    resolution.heard.set(from, { node: from, timestamp, onlyIn: onlyInOf(message), accepted });
    // All who can be heard are: one of them may know the outcome, or have the OK vote that is missing.
    if (resolution.asked.every((member) => resolution.heard.has(member))) this.#judge(resolution);
  }

  onAccepted(from: string, [, node, incarnation, number, round, proposer]: Accepted): void {
    const resolution = this.#current(node, incarnation, number, round, proposer, 'accepting');
    if (resolution === undefined) return;
    resolution.acceptedBy.add(from);
    if (isQuorum(resolution.groups.slice(0, 1), (member) => resolution.acceptedBy.has(member))) this.#record(resolution);
  }

  onRejected([, node, incarnation, number, round, proposer, promisedRound]: Rejected): void {
    const resolution = this.#resolutions.get(`${node}:${incarnation}:${number}`);
    if (resolution === undefined || resolution.phase === 'recording') return;
    if (resolution.round !== round || proposer !== this.#options.topology.self) return;
    resolution.highestRoundSeen = Math.max(resolution.highestRoundSeen, promisedRound);
    resolution.roundUntilMs = 0;
  }

  /** Somebody knew. */
  onDecide([, node, incarnation, number, decision]: Decide): void {
    if (this.#resolutions.size === 0) return;
    const resolution = this.#resolutions.get(`${node}:${incarnation}:${number}`);
    if (resolution === undefined || resolution.phase === 'recording') return;
    this.#refuse(resolution, ['not-blocked', `it is ${inWords(decision)}`]);
  }

  onFinished(from: string, [, node, incarnation, number, outcome]: Finished): void {
    const resolution = this.#resolutions.get(`${node}:${incarnation}:${number}`);
    if (resolution !== undefined && resolution.phase !== 'recording') this.#refuse(resolution, ['not-blocked', `node ${from} knows it as finished: ${inWords(outcome)}`]);
  }

  /** Before anything else is said to this peer: what operators decided. */
  peerUp(peer: string): void {
    for (const settlement of this.#options.ledger.heuristicOutcomes) this.#tell(peer, settlement);
  }

  onSettled([, node, incarnation, number, decision, atMs, by]: Settled): void {
    const { ledger, log, wallMs } = this.#options;
    const id = { node, incarnation, number };
    if (ledger.heuristicOutcomes.find(id) !== undefined) return;
    const own = this.#ownDecision(id);
    if (own !== UNDECIDED && own !== decision) this.#stop(id, own, decision, `${Math.round((wallMs() - atMs) / 1_000)} s ago, through node ${by}, an operator decided that it is ${inWords(decision)}`);
    ledger.enter([Kind.settled, node, incarnation, number, decision, atMs, by]);
    log.warn({ txn: formatTxnId(id), outcome: inWords(decision), by }, 'transaction settled by an operator');
  }

  /** Is this against what an operator decided? Then the sender hears of that and stops, and nobody else follows it. */
  isAgainst(from: string, message: Decide | Accept): boolean {
    const { topology, ledger } = this.#options;
    if (from === topology.self) return false;
    const { node, incarnation, number, decision } = fieldsOf(message);
    const id = { node, incarnation, number };
    const settlement = ledger.heuristicOutcomes.find(id);
    if (settlement !== undefined) return settlement.decision !== decision;
    if (id.node !== topology.self) return false;
    const record = ledger.find(id);
    if (record?.accepted?.ballot.round !== 0 || record.body === null) return false;
    // The message may name a member of an ordered batch, whose version is above the batch's.
    const own = outcomeOfMember(record.accepted.decision, offsetOf(record, number));
    if (own === decision || !topology.knows(record.epoch)) return false;
    // Where our acceptance was all it took, it was decided; only an operator can have come to something else.
    const groups = topology.at(record.epoch).groupsOf(ledger.parse(record.body).partitions);
    const acceptors = protocols[record.protocol]?.acceptors(topology.self, groups) ?? [];
    if (isQuorum(acceptors, (member) => member === topology.self)) this.#stop(id, own, decision, `node ${from} says that it is ${inWords(decision)}, which only an operator can have decided`);
    return false;
  }

  tick(): void {
    if (this.#resolutions.size === 0) return;
    const now = this.#options.nowMs();
    for (const resolution of [...this.#resolutions.values()]) {
      const { phase, deadlineAtMs, roundUntilMs } = resolution;
      if (phase === 'recording') continue;
      if (now >= deadlineAtMs) {
        if (phase === 'accepting') this.#refuse(resolution, ['outcome-unknown', 'the home group did not answer in time: the decision may or may not have taken effect. Try again']);
        else this.#refuse(resolution, ['unavailable', 'no majority of every replica group answered in time']);
      } else if (now >= roundUntilMs) {
        if (phase === 'promising' && isQuorum(resolution.groups, (member) => resolution.heard.has(member))) this.#judge(resolution);
        else this.#ask(resolution);
      }
    }
  }

  /** Why no decision of an operator is wanted, or possible; null if it is. */
  #objectionTo(id: TxnId): Refusal | null {
    const { ledger, outbox, recovery } = this.#options;
    const record = ledger.find(id);
    if (record !== undefined && record.outcome !== UNDECIDED) return ['not-blocked', `it is ${inWords(record.outcome)}`];
    if (ledger.isFinished(id)) return ['not-blocked', `it is finished: ${inWords(ledger.outcomeOfFinished(id))}`];
    if (recovery.blockedAt(id) !== null) return null;
    if (recovery.isActive(id)) return ['not-blocked', 'it is undecided, and its recovery is in progress'];
    if (record === undefined) return ['not-blocked', 'this node has no record of it'];
    return ['not-blocked', `it is undecided, and its coordinator ${id.node} is ${outbox.isUp(id.node) ? 'up' : 'down; its recovery starts shortly'}`];
  }

  #ask(resolution: Resolution): void {
    const { recovery, outbox, topology, nowMs, ballotTimeoutMs } = this.#options;
    const { id } = resolution;
    const reserved = recovery.reserveRound(id, resolution.highestRoundSeen);
    if (reserved === null) return this.#refuse(resolution, this.#objectionTo(id) ?? ['not-blocked', 'its recovery has ended']);
    const { round, epoch, protocol, groups, members, forgotBy } = reserved;
    const isUp = (member: string): boolean => outbox.isUp(member) && !forgotBy.has(member);
    const short = groups.find((group) => !isQuorum([group], isUp));
    if (short !== undefined) return this.#refuse(resolution, ['unavailable', `of the replicas ${short.members.join(', ')} only ${short.members.filter(isUp).join(', ')} are connected: a manual decision also needs a majority`]);
    if (protocol === null) return this.#refuse(resolution, ['not-blocked', 'no record of it has been seen here']);
    // Whom nobody stands in the way of deciding by the protocol, no operator may overrule.
    if (isQuorum(protocol.witnesses(id.node, groups), isUp)) return this.#refuse(resolution, ['not-blocked', `all nodes that ${protocol.name} needs to decide it are up`]);
    Object.assign(resolution, { groups, round, phase: 'promising', highestRoundSeen: round, roundUntilMs: nowMs() + ballotTimeoutMs, heard: new Map(), acceptedBy: new Set() });
    resolution.asked = members.filter((member) => outbox.send(member, [Tag.recover, id.node, id.incarnation, id.number, round, topology.self, epoch]));
  }

  #judge(resolution: Resolution): void {
    const { topology, outbox, nowMs, ballotTimeoutMs } = this.#options;
    const { id, groups, round } = resolution;
    const heard = [...resolution.heard.values()];
    if (!isQuorum(groups, (member) => resolution.heard.has(member))) return;
    const proposal = highestAccepted(heard) ?? this.#wished(resolution, heard);
    if (proposal === null) return;
    Object.assign(resolution, { phase: 'accepting', proposal, roundUntilMs: nowMs() + ballotTimeoutMs });
    for (const member of groups[0]?.members ?? []) outbox.send(member, [Tag.accept, id.node, id.incarnation, id.number, round, topology.self, proposal]);
  }

  /** Null if it has been refused. */
  #wished(resolution: Resolution, heard: readonly Witness[]): Decision | null {
    if (resolution.wish === 'abort') return ABORT;
    const ok = heard.filter(({ timestamp }) => timestamp !== 0);
    for (const { members, majority } of resolution.groups) {
      const count = okVotesIn({ members, majority }, heard).length;
      if (count >= majority) continue;
      this.#refuse(resolution, ['invalid-argument', `it can't be committed: of the replicas ${members.join(', ')} ${count} voted OK, and ${majority} would be needed. It can be aborted`]);
      return null;
    }
    return Math.max(...ok.map(({ timestamp }) => timestamp));
  }

  #record(resolution: Resolution): void {
    const { ledger, store, topology, trace, during, wallMs, log } = this.#options;
    const { id, wish, proposal } = resolution;
    const { node, incarnation, number } = id;
    resolution.phase = 'recording';
    const atMs = Math.round(wallMs());
    ledger.enter([Kind.settled, node, incarnation, number, proposal, atMs, topology.self]);
    trace?.note(EventKind.settled, node, incarnation, number, 0, null, 0, proposal, null, wish);
    log.warn({ txn: formatTxnId(id), outcome: inWords(proposal), wished: wish }, 'transaction settled by an operator');
    store.whenDurable(() => during(() => this.#conclude(resolution, { id, decision: proposal, atMs, node: topology.self })));
  }

  #conclude(resolution: Resolution, settlement: HeuristicOutcome): void {
    const { topology, outbox } = this.#options;
    const { id: { node, incarnation, number }, client, request, proposal, body } = resolution;
    this.#resolutions.delete(formatTxnId(resolution.id));
    for (const member of topology.present.view.members) if (member.id !== topology.self) this.#tell(member.id, settlement);
    // To ourselves: the recovery that waits here spreads it.
    outbox.send(topology.self, [Tag.decide, node, incarnation, number, proposal, body]);
    client.send(proposal === ABORT ? [Tag.aborted, request, AbortReason.superseded, null, null, 0, null] : [Tag.committed, request, proposal + resolution.offset, false]);
  }

  #tell(peer: string, { id, decision, atMs, node }: HeuristicOutcome): void {
    const { ledger, outbox } = this.#options;
    outbox.send(peer, [Tag.settled, id.node, id.incarnation, id.number, decision, atMs, node]);
    const record = ledger.find(id);
    if (record?.outcome === decision) outbox.send(peer, [Tag.decide, id.node, id.incarnation, id.number, decision, record.body]);
  }

  /** What this node took for decided, as coordinator or by hearsay; UNDECIDED for nothing. */
  #ownDecision(id: TxnId): Decision {
    const { topology, ledger, incarnation } = this.#options;
    const record = ledger.find(id);
    if (record !== undefined && record.outcome !== UNDECIDED) return outcomeOf(record, id.number);
    if (id.node !== topology.self) return UNDECIDED;
    if (record?.accepted?.ballot.round === 0) return outcomeOfMember(record.accepted.decision, offsetOf(record, id.number));
    // A commit is finished when all who voted know it, and then nobody is blocked: this one was aborted, in this very life.
    return record === undefined && id.incarnation === incarnation && ledger.isFinished(id) ? ledger.outcomeOfFinished(id) : UNDECIDED;
  }

  #stop(id: TxnId, own: Decision, other: Decision, event: string): never {
    const txn = formatTxnId(id);
    return this.#options.fatal(
      `transaction ${txn} is ${inWords(own)} here, which may have been reported to a client; but ${event}. The data of this node differs from that of the others, so it must not serve with this data: ` +
      'move its data directory away, keep it for a post-mortem, and start the node again with an empty one: it gets its data from the others.',
      { txn, here: own, elsewhere: other },
    );
  }

  #current(
    node: string, incarnation: number, number: number, round: number, proposer: string, phase: Resolution['phase'],
  ): Resolution | undefined {
    const resolution = this.#resolutions.get(`${node}:${incarnation}:${number}`);
    return resolution !== undefined && resolution.round === round && proposer === this.#options.topology.self && resolution.phase === phase ? resolution : undefined;
  }

  #refuse(resolution: Resolution, [code, why]: Refusal): void {
    const name = formatTxnId(resolution.id);
    if (this.#resolutions.get(name) === resolution) this.#resolutions.delete(name);
    resolution.client.send([Tag.failed, resolution.request, code, `${name}: ${why}.`]);
  }
}

function inWords(decision: Decision): string {
  return decision === UNDECIDED ? 'decided, with an outcome no longer kept' : decision === ABORT ? 'aborted' : `committed at ${decision}`;
}
