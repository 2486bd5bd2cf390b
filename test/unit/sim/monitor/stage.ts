/**
 * A cluster that consists only of messages, and the protocol monitor that reads them, for testing the monitor's rules.
 */
import type { Message } from '../../../../client/wire/messages/messages.ts';
import type { View } from '../../../../client/wire/placement/view.ts';
import { ProtocolMonitor, type everyRule } from '../../../../node/testing/monitor/monitor.ts';
import type { Observed } from '../../../../node/testing/monitor/rule.ts';

export const viewOf = (nodes: number, partitions: number): View => ({
  cluster: 'test',
  epoch: 1,
  partitions,
  replicationFactor: 3,
  members: Array.from({ length: nodes }, (_, i) => ({
    id: `n${i + 1}`,
    url: `ws://n${i + 1}:1`,
    weight: 1,
    zone: null,
  })),
});

export type MakeRules = typeof everyRule;

export type Sent = readonly [from: string, to: string, ...messages: Message[]];

export class Stage {
  readonly failures: string[] = [];
  readonly #monitor: ProtocolMonitor;
  #nowMs = 0;

  constructor(makeRules: MakeRules, view = viewOf(3, 1)) {
    this.#monitor = new ProtocolMonitor(this.failures, view, makeRules);
  }

  /** Sends each message at a separate time. Each one arrives before the next is sent. */
  pass(...sent: readonly Sent[]): void {
    for (const [from, to, ...messages] of sent) {
      for (const message of messages) {
        this.send(from, to, message);
        this.receive(from, to, message);
      }
    }
    this.endInstant();
  }

  send(
    from: string,
    to: string,
    message: Message,
    { isAccountable = true, ...state }: Partial<Observed> & { isAccountable?: boolean } = {},
  ): void {
    this.#nowMs++;
    this.#monitor.sent(this.#observed(from, to, message, { process: `${from}#1`, ...state }), isAccountable);
  }

  /** Delivers a message at the time when the last one was sent. */
  receive(from: string, to: string, message: Message, state: Partial<Observed> = {}): void {
    this.#monitor.received(this.#observed(from, to, message, { process: `${to}#1`, ...state }));
  }

  log(node: string, event: string, details: object): void {
    this.#monitor.logged(node, event, details);
  }

  endInstant(): void {
    this.#monitor.endInstant();
  }

  #observed(from: string, to: string, message: Message, state: Partial<Observed> & { process: string }): Observed {
    return { atMs: this.#nowMs, from, to, message, remembers: true, directory: { level: 2, strange: null }, ...state };
  }
}

export function failuresIn(makeRules: MakeRules, sent: readonly Sent[]): string[] {
  const stage = new Stage(makeRules);
  stage.pass(...sent);
  return stage.failures;
}
