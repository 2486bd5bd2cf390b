/**
 * Checks each message of a simulated cluster against the rules of the protocol, while it runs.
 *
 * A node that breaks a rule often harms nobody in that run: two more mishaps would have to follow, in the right order. The broken
 * rule itself shows at once, on the wire. The monitor knows messages and rules, and nothing of how a node comes to what it sends.
 */
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import type { View } from '../../../client/wire/placement/view.ts';
import { factsOn } from '../directory-facts.ts';
import { messagesIn } from '../frames.ts';
import type { World } from '../world/world.ts';
import { History } from './history.ts';
import type { Findings, Observed, Rule } from './rule.ts';
import { AnswersHaveQuestions } from './rules/answers.ts';
import { ClosedTimestampsHold } from './rules/closed-timestamps.ts';
import { BatchesStayWhole } from './rules/batches.ts';
import { NoContradictions } from './rules/contradictions.ts';
import { EndorsementsAreValid } from './rules/endorsements.ts';
import { EpochsAreKept } from './rules/epochs.ts';
import { DecisionsFollow } from './rules/evidence.ts';
import { StopsAreNotFelt } from './rules/handovers.ts';
import { IncarnationsAreNew } from './rules/incarnations.ts';
import { LevelsAreKept } from './rules/levels.ts';
import { LocksHold } from './rules/locks.ts';
import { NewReplicasHaveEvidence } from './rules/new-replicas.ts';
import { OutcomesAreKept } from './rules/outcomes.ts';
import { PagesHaveMajorities } from './rules/pages.ts';
import { HistoryIsKept } from './rules/history.ts';
import { PlacementIsOne } from './rules/placement.ts';
import { RequestsAreKept } from './rules/requests.ts';
import { ResyncIsComplete } from './rules/resync.ts';
import { ViewsSucceed } from './rules/succession.ts';
import { TombstonesAreSuperfluous } from './rules/tombstones.ts';
import { VersionsOnlyRise } from './rules/versions.ts';

export const everyRule = (findings: Findings, history: History): Rule[] => [
  new VersionsOnlyRise(findings, history), new IncarnationsAreNew(findings), new ResyncIsComplete(findings, history),
  new TombstonesAreSuperfluous(findings, history), new OutcomesAreKept(findings, history), new BatchesStayWhole(findings, history),
  new LocksHold(findings, history), new RequestsAreKept(findings), new AnswersHaveQuestions(findings), new NoContradictions(findings),
  new DecisionsFollow(findings, history), new LevelsAreKept(findings, history), new PlacementIsOne(findings, history),
  new ViewsSucceed(findings, history), new EpochsAreKept(findings, history), new NewReplicasHaveEvidence(findings, history),
  new ClosedTimestampsHold(findings, history), new HistoryIsKept(findings, history), new PagesHaveMajorities(findings, history),
  new EndorsementsAreValid(findings),
];

export class ProtocolMonitor {
  readonly #history: History;
  readonly rules: Rule[];
  #checks: (() => void)[] = [];
  #lessons: (() => void)[] = [];
  /** The sender of the present message can be blamed for it. */
  #isAccountable = true;
  #atMs = 0;

  /** Whatever is found goes to `failures`, in words that begin with `broken-word`. */
  constructor(failures: string[], view: View, makeRules = everyRule) {
    const history = new History(view);
    const findings: Findings = {
      check: (check) => {
        if (this.#isAccountable) this.#checks.push(check);
      },
      learn: (learn) => void this.#lessons.push(learn),
      violation: (what) => void failures.push(`broken-word: ${what}`),
    };
    this.#history = history;
    this.rules = makeRules(findings, history);
  }

  sent(observed: Observed, isAccountable = true): void {
    this.#begin(observed.atMs);
    this.#isAccountable = isAccountable;
    this.#history.sent(observed);
    for (const rule of this.rules) rule.sent?.(observed);
  }

  /** It counts from now on against what its receiver sends. */
  received(observed: Observed): void {
    this.#history.received(observed);
    this.#begin(observed.atMs);
    for (const rule of this.rules) rule.received?.(observed);
  }

  logged(node: string, event: string, { txn, outcome }: { txn?: unknown; outcome?: unknown }): void {
    if (event === 'transaction recovered' && outcome === 'committed') this.#history.recovered(node, String(txn));
  }

  isNode(host: string): boolean {
    return this.#history.views.nodes.has(host);
  }

  /** Checks what was sent last. */
  endInstant(): void {
    for (const check of this.#checks.splice(0)) check();
    for (const learn of this.#lessons.splice(0)) learn();
  }

  #begin(atMs: number): void {
    if (atMs > this.#atMs) this.endInstant();
    this.#atMs = atMs;
    this.#history.nowMs = atMs;
  }
}

/** The name under which rules see a node's client sessions. */
export const asClient = (node: string): string => `${node}-as-client`;

/** From now on each message that breaks a rule is a failure. `isStoppingWell`: see rules/handovers.ts. */
export function monitorMessages(world: World, view: View, failures: string[], isStoppingWell: (node: string) => boolean): Rule[] {
  const monitor = new ProtocolMonitor(failures, view, (findings, history) => (
    [...everyRule(findings, history), new StopsAreNotFelt(findings, isStoppingWell)]));
  // A damaged node asks the others as a client. By the end of such a connection, the host that is the client.
  const clients = new Map<number, string>();
  // One literal for each message: to spread another object into it takes a tenth of a run's time.
  const observedAt = (host: string, from: string, to: string, message: Message, connection: number): Observed => {
    const { process, disk } = world.host(host);
    if (message[0] === Tag.hello && fieldsOf(message).nodeId === null && monitor.isNode(from)) clients.set(connection, from);
    const client = clients.get(connection);
    return {
      atMs: world.nowMs, from: from === client ? asClient(from) : from, to: to === client ? asClient(to) : to,
      message, connection, process: process?.name ?? '', remembers: !disk.isSpoilt, directory: factsOn(disk),
    };
  };
  world.network.onSent = (from, to, frame, connection) => {
    const { process, disk } = world.host(from);
    // What a process sends when it goes on after a pause was true when it was paused.
    const isOfNow = (process?.turnMs ?? world.nowMs) === world.nowMs;
    for (const message of messagesIn(frame)) monitor.sent(observedAt(from, from, to, message, connection), isOfNow && !disk.hasRotted);
  };
  world.onLog = (host, event, details) => monitor.logged(host, event, details);
  world.network.onReceived = (to, from, frame, connection) => {
    if (!monitor.isNode(to)) return;
    for (const message of messagesIn(frame)) monitor.received(observedAt(to, from, to, message, connection));
  };
  return monitor.rules;
}
