/**
 * The replica's side of commit: votes, promises, acceptances, outcomes.
 *
 * Each handler records what the replica must remember in the transaction table, and sends any answer that depends on that
 * record through `#sendWhenDurable`. The safety of the protocol rests on this order: persist, then send.
 */
import { EventKind } from '../../../client/wire/messages/events.ts';
import { addNames, namesOf } from '../../../client/wire/messages/fields.ts';
import {
  Vote, Tag, type Accept, type Decide, type Marks, type Message, type Prepare, type Recover, type VoteMessage,
} from '../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, UNDECIDED, type TxnId } from '../../../client/wire/messages/transaction.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Views } from '../../membership/topology.ts';
import { invariant } from '../../invariant.ts';
import { Kind } from '../../store/records.ts';
import type { Store } from '../../store/store.ts';
import { compareBallots, endorsedBallot } from '../ballot.ts';
import type { ChangeRecorder } from '../change-recorder.ts';
import type { SpaceRules } from '../space-rules.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import { hasFlowMessages, type Level } from '../flow-level.ts';
import type { HybridClock } from '../clock.ts';
import { mayVoteOk, withOnlyIn } from '../partial-vote.ts';
import type { VoteGate, DataLosses } from '../../membership/vote-gate.ts';
import { heldKeyOf } from './hold-votes.ts';
import type { Ledger } from './ledger.ts';
import { limitedTo, offsetOf, outcomeOf, type TxnRecord } from './record.ts';
import { protocols } from '../protocols/registry.ts';

/** What a participant does with its store. */
export type ParticipantStore = Pick<Store, 'full' | 'whenNotFull' | 'whenDurable' | 'alongWithNext'> & {
  readonly admission: Pick<Store['admission'], 'refusal' | 'whenAccepting'>;
  readonly cold?: Store['cold'];
};

export interface ParticipantOptions {
  readonly topology: Views;
  readonly store: ParticipantStore;
  readonly ledger: Ledger;
  readonly clock: HybridClock;
  readonly outbox: Outbox;
  /** Runs a piece of work as an entrance from outside (see Loopback). */
  readonly during: (work: () => void) => void;
  /** Runs an action at the end of this turn of the event loop. */
  readonly defer: (action: () => void) => void;
  /** Notified of each vote for a client. */
  readonly pacer?: { felt(): void };
  /** Which coordinators may have a vote; all, unless told. */
  readonly gate?: Pick<VoteGate, 'toldBy' | 'isOpenTo'>;
  readonly recorder?: Pick<ChangeRecorder, 'allows'>;
  readonly spaceRules?: Pick<SpaceRules, 'allows'>;
  /** This node's coordinator, for transactions that have no other replica. */
  readonly coordinator?: { decideAlone(id: TxnId, timestamp: number): boolean; finishAlone(number: number): void };
  /** Where what happens is noted for whoever asks how a transaction went; nothing depends on it. */
  readonly trace?: TraceRecorder;
  readonly levels?: Level;
  /** Returns false if the rows for a vote are in memory. Otherwise it calls `retry` later. */
  readonly waitsForVoteRows?: (body: Uint8Array, retry: () => void) => boolean;
}

export class Participant {
  readonly #topology: Views;
  readonly #store: ParticipantStore;
  readonly #ledger: Ledger;
  readonly #clock: HybridClock;
  readonly #outbox: Outbox;
  readonly #during: (work: () => void) => void;
  readonly #defer: (action: () => void) => void;
  readonly #gate: ParticipantOptions['gate'];
  readonly #recorder: ParticipantOptions['recorder'];
  readonly #spaceRules: ParticipantOptions['spaceRules'];
  readonly #coordinator: ParticipantOptions['coordinator'];
  readonly #trace: TraceRecorder | undefined;
  readonly #pacer: ParticipantOptions['pacer'];
  readonly #levels: Level | undefined;
  readonly #waitsForVoteRows: ParticipantOptions['waitsForVoteRows'];
  /** By transaction, the bodies of the prepares that wait for room. An outcome may overtake its prepare. */
  readonly #waitingBodies = new Map<string, Uint8Array>();
  /** Acknowledgements of outcomes that wait for the journal, by the coordinator's incarnation. */
  readonly #acknowledgements: { node: string; incarnation: number; numbers: number[] }[] = [];
  #acknowledgementAwaited = false;
  /** What coordinators said last of their own transactions while nothing could be written. */
  readonly #heldMarks = new Map<string, { readonly incarnation: number; readonly message: Marks }>();
  /** Messages turned away for the disk's sake. */
  #turnedAway = 0;
  /**
   * `forcedWrites`: records that a message waited for, on their way to the disk; `acknowledged`: outcomes whose being durable
   * here was told to other nodes.
   */
  readonly counters = { forcedWrites: 0, acknowledged: 0 };

  constructor(options: ParticipantOptions) {
    const { topology, store, ledger, clock, outbox, during, defer, gate, trace, pacer } = options;
    this.#topology = topology;
    this.#store = store;
    this.#ledger = ledger;
    this.#clock = clock;
    this.#outbox = outbox;
    this.#during = during;
    this.#defer = defer;
    this.#gate = gate;
    this.#recorder = options.recorder;
    this.#spaceRules = options.spaceRules;
    this.#coordinator = options.coordinator;
    this.#trace = trace;
    this.#pacer = pacer;
    this.#levels = options.levels;
    this.#waitsForVoteRows = options.waitsForVoteRows;
  }

  /** `told`: which losses of data the coordinator had told of when this arrived. */
  onPrepare(from: string, message: Prepare, told: DataLosses | undefined = this.#gate?.toldBy(from)): void {
    const [, node, incarnation, number, epoch, proposed, protocol, body] = message;
    const id: TxnId = { node, incarnation, number };
    if (this.#answerDecided(from, id)) return;
    if (this.#turnsAway()) return this.#voteNo(from, id, Vote.unable, 0);
    // Taken in only while committed data has somewhere to go.
    if (this.#store.full) return this.#prepareLater(from, message, told);
    this.#clock.observe(proposed);
    const known = this.#ledger.find(id);
    const newest = this.#ledger.histories.latestOf(node)?.incarnation ?? 0;
    if ((known !== undefined && known.promised.round > 0) || incarnation < newest) return this.#voteNo(from, id, Vote.superseded, 0);
    const { present } = this.#topology;
    const parsed = this.#ledger.parse(body);
    // Old views are cleaned up without the reports of members that are dead or out, so those must start nothing in them.
    const isOutdated = epoch !== present.epoch && (present.hasMoved(parsed.partitions, epoch) || !present.serving.includes(node));
    if (isOutdated) return this.#voteNo(from, id, Vote.wrongView, present.epoch);
    // There was no OK vote since data was lost, for nobody asked. But before that, this node may have promised never to give one.
    if (this.#ledger.hasForgotten(id)) return this.#voteNo(from, id, Vote.unsure, 0);
    if (told !== undefined && this.#gate?.isOpenTo(told) === false) return this.#voteNo(from, id, Vote.unsure, 0);
    // A prepare that waited for room may have been overtaken by the coordinator's proposal; it has a vote all the same.
    invariant(known === undefined || known.timestamp === 0, 'a second prepare', id);
    for (const other of parsed.others) {
      // Somebody recovers that one by its own name, and was told that there is no vote of ours.
      if (this.#ledger.find({ node, incarnation, number: other }) !== undefined) return this.#voteNo(from, id, Vote.superseded, 0);
      if (this.#ledger.hasForgotten({ node, incarnation, number: other })) return this.#voteNo(from, id, Vote.unsure, 0);
    }
    if (parsed.dueMs > 0 && this.#clock.ownWallMs < parsed.dueMs) return this.#voteNo(from, id, Vote.superseded, 0);
    if (this.#recorder?.allows(parsed) === false) return this.#voteNo(from, id, Vote.conflict, 0);
    // One of the two nodes is about to learn the newer rule, and the client sends its commit again.
    if (this.#spaceRules?.allows(parsed, namesOf(message)['spaces']) === false) return this.#voteNo(from, id, Vote.unsure, 0);
    const objection = this.#ledger.objection(parsed);
    if (objection?.vote === Vote.stale) return this.#voteNo(from, id, Vote.stale, objection.version, objection.key);
    if (objection !== null) return this.#voteNo(from, id, Vote.conflict, 0, objection.key, formatTxnId(objection.holder.id));
    const heldKey = heldKeyOf(parsed, this.#ledger);
    if (heldKey !== undefined) return this.#voteNo(from, id, Vote.conflict, 0, heldKey);
    const timestamp = this.#ledger.timestampFor(parsed, proposed);
    // Last, for it may be what was just read that turned out to be damaged.
    const onlyIn = this.#ledger.votingGroups(parsed);
    if (!mayVoteOk(onlyIn, this.#levels)) return this.#voteNo(from, id, Vote.unsure, 0);
    // Its groups are the same in the present view, and this node may have reported that it needs no older one.
    this.#ledger.enter(limitedTo(onlyIn, [Kind.prepared, node, incarnation, number, present.epoch, protocol, timestamp, body]));
    if (timestamp > proposed) (this.#ledger.find(id) as TxnRecord).proposed = proposed;
    const vote = withOnlyIn<VoteMessage>([Tag.vote, node, incarnation, number, Vote.ok, timestamp, null, null], onlyIn);
    if (from === this.#topology.self && protocols[protocol]?.ownVoteWaitsForDecision === true) this.#outbox.send(from, vote);
    else this.#sendWhenDurable(from, this.#acceptIfEndorsed(message, vote), parsed.dueMs === 0);
  }

  /**
   * An endorsed prepare carries the coordinator's durable OK vote. With this vote a majority holds the locks, and this timestamp
   * is the larger of the two. If the coordinator's proposal has overtaken the prepare, its higher ballot remains the accepted one.
   */
  #acceptIfEndorsed(prepare: Prepare, vote: VoteMessage): VoteMessage {
    if (namesOf(prepare)['endorsed'] !== true) return vote;
    const [, node, incarnation, number, , timestamp] = vote;
    this.#ledger.enter([Kind.accepted, node, incarnation, number, endorsedBallot.round, endorsedBallot.proposer, timestamp]);
    return addNames(vote, { accepted: true });
  }

  /** The body of a prepare that waits for room. An outcome that overtakes the prepare takes its writes from there. */
  waitingBody(id: TxnId): Uint8Array | null {
    return this.#waitingBodies.get(formatTxnId(id)) ?? null;
  }

  #prepareLater(from: string, message: Prepare, told: DataLosses | undefined): void {
    const turnedAway = this.#turnedAway;
    const [, node, incarnation, number, , , , body] = message;
    const name = formatTxnId({ node, incarnation, number });
    this.#waitingBodies.set(name, body);
    const resume = (): void => {
      // The rows that were loaded at its arrival may have left memory since.
      if (this.#waitsForVoteRows?.(body, resume) === true) return;
      this.#waitingBodies.delete(name);
      // Its outcome may have been among what was turned away, and whoever sent that does not wait for us any more.
      if (turnedAway === this.#turnedAway) this.onPrepare(from, message, told);
      else this.#voteNo(from, { node, incarnation, number }, Vote.unable, 0);
    };
    this.#store.whenNotFull(() => this.#during(resume));
  }

  onAccept(from: string, [, node, incarnation, number, round, proposer, decision]: Accept): void {
    const id: TxnId = { node, incarnation, number };
    if (this.#answerDecided(from, id) || this.#turnsAway()) return;
    if (this.#ledger.hasForgotten(id)) return void this.#outbox.send(from, [Tag.forgot, node, incarnation, number, round, proposer]);
    if (this.#answerBatched(from, id)) return;
    const promised = this.#ledger.find(id)?.promised;
    if (promised !== undefined && promised.round > 0 && compareBallots(promised, { round, proposer }) > 0) {
      this.#outbox.send(from, [Tag.rejected, node, incarnation, number, round, proposer, promised.round, promised.proposer]);
      return;
    }
    this.#ledger.enter([Kind.accepted, node, incarnation, number, round, proposer, decision]);
    const record = this.#ledger.find(id);
    const isExpiry = record?.state === 'prepared' && this.#ledger.parse(record.body as Uint8Array).dueMs > 0;
    this.#sendWhenDurable(from, [Tag.accepted, node, incarnation, number, round, proposer], !isExpiry);
  }

  onRecover(from: string, message: Recover): void {
    const [, node, incarnation, number, round, proposer] = message;
    const id: TxnId = { node, incarnation, number };
    const wantsBody = namesOf(message)['hasBody'] !== true;
    if (this.#answerDecided(from, id, wantsBody) || this.#turnsAway()) return;
    if (this.#ledger.hasForgotten(id)) return void this.#outbox.send(from, [Tag.forgot, node, incarnation, number, round, proposer]);
    if (this.#answerBatched(from, id)) return;
    const promised = this.#ledger.find(id)?.promised;
    if (promised !== undefined && compareBallots(promised, { round, proposer }) >= 0) {
      this.#outbox.send(from, [Tag.rejected, node, incarnation, number, round, proposer, promised.round, promised.proposer]);
      return;
    }
    this.#ledger.enter([Kind.promised, node, incarnation, number, round, proposer]);
    const record = this.#ledger.find(id);
    invariant(record !== undefined, 'no record after a promise', id);
    const { timestamp, epoch, protocol, accepted, body } = record;
    this.#sendWhenDurable(from, withOnlyIn([
      Tag.promise, node, incarnation, number, round, proposer, timestamp === 0 ? Vote.none : Vote.ok, timestamp, epoch, protocol,
      accepted?.ballot.round ?? -1, accepted?.ballot.proposer ?? '', accepted?.decision ?? UNDECIDED, wantsBody ? body : null,
    ], record.onlyIn));
  }

  onDecide(from: string, [, node, incarnation, number, decision, body]: Decide): void {
    const id: TxnId = { node, incarnation, number };
    const known = this.#ledger.find(id);
    // A member of a batch ends as the batch does, and only the batch's own outcome is applied and acknowledged.
    if (known !== undefined && known.id.number !== number) return;
    if (known === undefined && this.#ledger.isFinished(id)) return this.#acknowledge(id, false);
    // To its coordinator alone, whose prepare can't come any more: it came before, if it did.
    if (known === undefined && this.#turnsAway()) return from === node ? this.#voteNo(from, id, Vote.unable, 0) : undefined;
    if (known !== undefined && known.outcome !== UNDECIDED) {
      invariant(known.outcome === decision, 'decided twice', id, known.outcome, decision);
    } else {
      const values = known?.body ?? body ?? (decision === ABORT ? null : this.waitingBody(id));
      if (values === null && decision !== ABORT) return this.#askForWrites(from, id);
      // With a vote the journal has the values already, in whatever segment: an undecided record is carried along.
      const journalled = known !== undefined && known.timestamp !== 0;
      this.#ledger.enter([Kind.outcome, node, incarnation, number, decision, journalled ? null : values]);
      this.#trace?.note(EventKind.applied, node, incarnation, number, 0, null, 0, decision);
    }
    if (from !== node) return;
    const protocol = known === undefined || known.timestamp === 0 ? undefined : protocols[known.protocol];
    if (decision === ABORT && protocol?.presumesAbort === true) return;
    this.#acknowledge(id, decision !== ABORT && protocol?.answers === 'when applied');
  }

  /** A commit cannot be recorded without its writes. If they do not come, anti-entropy brings them. */
  #askForWrites(from: string, { node, incarnation, number }: TxnId): void {
    if (hasFlowMessages(this.#levels)) this.#outbox.send(from, [Tag.writesWanted, node, incarnation, number]);
  }

  onWritesWanted(from: string, id: TxnId): void {
    const record = this.#ledger.find(id);
    if (record?.id.number === id.number && record.body !== null) this.#answerDecided(from, id, true);
  }

  /** What a coordinator says of its own transactions. It is believed of its present incarnation alone. */
  onMarks(from: string, incarnation: number, message: Marks): void {
    const [, watermark, exceptions] = message;
    if (this.#store.admission.refusal === null) return this.#ledger.enterDurably([Kind.marks, from, incarnation, watermark, exceptions]);
    if (this.#heldMarks.size === 0) {
      this.#store.admission.whenAccepting(() =>
        this.#during(() => {
          const held = [...this.#heldMarks];
          this.#heldMarks.clear();
          for (const [node, marks] of held) this.onMarks(node, marks.incarnation, marks.message);
        }),
      );
    }
    this.#heldMarks.set(from, { incarnation, message });
  }

  /**
   * The disk takes nothing, so nothing more is promised and nothing more remembered: what is known here already goes on, as far as it
   * needs no disk. Memory would fill up otherwise, with what only a disk could let go. A replica that turns messages away is as one that
   * did not get them, but for the NO that says so: it holds nothing of the transaction and never will have a vote, so nobody need wait
   * for it, and healing brings it what was committed meanwhile.
   */
  #turnsAway(): boolean {
    if (this.#store.admission.refusal === null) return false;
    this.#turnedAway++;
    return true;
  }

  /** If nothing about it can change here any more, says so and what the outcome is. */
  #answerDecided(from: string, id: TxnId, withBody = !hasFlowMessages(this.#levels)): boolean {
    const record = this.#ledger.find(id);
    if (record !== undefined && record.outcome !== UNDECIDED) {
      this.#outbox.send(from, [
        Tag.decide, id.node, id.incarnation, id.number, outcomeOf(record, id.number),
        withBody && record.id.number === id.number ? record.body : null,
      ]);
      return true;
    }
    if (!this.#ledger.isFinished(id)) return false;
    this.#outbox.send(from, [Tag.finished, id.node, id.incarnation, id.number, this.#ledger.outcomeOfFinished(id)]);
    return true;
  }

  /** A member of a batch is never decided alone. So who asks for one is told the batch, and asks for that. */
  #answerBatched(from: string, { node, incarnation, number }: TxnId): boolean {
    const record = this.#ledger.find({ node, incarnation, number });
    if (record === undefined || record.id.number === number || record.body === null) return false;
    const answer: Message = [
      Tag.batched, node, incarnation, number, record.id.number, record.epoch, record.protocol,
      [...this.#ledger.parse(record.body).partitions],
    ];
    this.#outbox.send(from, record.isOrdered ? addNames(answer, { offset: offsetOf(record, number) }) : answer);
    return true;
  }

  #voteNo(
    to: string, { node, incarnation, number }: TxnId, vote: Vote, detail: number, key: string | null = null,
    holder: string | null = null,
  ): void {
    this.#outbox.send(to, [Tag.vote, node, incarnation, number, vote, detail, key, holder]);
  }

  /** Persist, then send. Deletions of what has run out are no foreground work, or they would give way to themselves. */
  #sendWhenDurable(to: string, message: Message, isForeground = true): void {
    this.counters.forcedWrites++;
    this.#store.whenDurable(() => this.#during(() => {
      if (isForeground) this.#pacer?.felt();
      this.#trace?.noteMessage(EventKind.forced, null, message);
      if (message[0] !== Tag.vote || !this.#commitAlone(message)) this.#outbox.send(to, message);
    }));
  }

  /** Takes the place of the messages `vote`, `decide` and `decided`, and journals the same outcome. Returns false if they are needed. */
  #commitAlone([, node, incarnation, number, , timestamp]: VoteMessage): boolean {
    const coordinator = this.#coordinator;
    // An outcome that comes as a message can wait for its rows (cold-gate.ts).
    if (this.#store.cold?.pages.isCold === true) return false;
    if (coordinator?.decideAlone({ node, incarnation, number }, timestamp) !== true) return false;
    this.#ledger.enter([Kind.outcome, node, incarnation, number, timestamp, null]);
    this.#trace?.note(EventKind.applied, node, incarnation, number, 0, null, 0, timestamp);
    this.#store.alongWithNext(() => coordinator.finishAlone(number));
    return true;
  }

  /**
   * Tells the coordinator that the outcome is durable here: one message for all that one flush made so. It comes soon only if
   * somebody waits for it.
   */
  #acknowledge({ node, incarnation, number }: TxnId, isAwaited: boolean): void {
    if (isAwaited) {
      this.#acknowledgementAwaited = true;
      this.counters.forcedWrites++;
    }
    if (this.#acknowledgements.length === 0) this.#defer(() => this.#flushAcknowledgements());
    const waiting = this.#acknowledgements.find((each) => each.node === node && each.incarnation === incarnation);
    if (waiting !== undefined) return void waiting.numbers.push(number);
    this.#acknowledgements.push({ node, incarnation, numbers: [number] });
  }

  #flushAcknowledgements(): void {
    const ready = this.#acknowledgements.splice(0);
    const isForced = this.#acknowledgementAwaited;
    const tell = (): void =>
      this.#during(() => {
        for (const { node, incarnation, numbers } of ready) {
          const message: Message = [Tag.decided, node, incarnation, numbers];
          if (isForced) this.#trace?.noteMessage(EventKind.forced, null, message);
          const sent = this.#outbox.send(node, message);
          if (sent && node !== this.#topology.self) this.counters.acknowledged += numbers.length;
        }
      });
    if (isForced) this.#store.whenDurable(tell);
    else this.#store.alongWithNext(tell);
    this.#acknowledgementAwaited = false;
  }
}
