import { expect, it } from 'vitest';
import type { Session } from '../../../client/wire/transport/session.ts';
import { Tag, type Hello } from '../../../client/wire/messages/messages.ts';
import type { Caller } from '../../../node/clients/caller.ts';
import { Clients } from '../../../node/clients/clients.ts';

const client: Hello = [Tag.hello, 1, null, null, null, 0, 0, 0, 0, null, 2];
const node: Hello = [Tag.hello, 1, 'c', 'n2', 'disk', 1, 0, 0, 0, 'n1', 2];

it(
  'accepts clients until only the connections reserved for nodes remain, and logs the start and end of ' +
    'refusals once',
  () => {
    const lines: string[] = [];
    const line = (details: object, event: string): void => void lines.push(`${event} ${JSON.stringify(details)}`);
    const clients = new Clients({
      connectionsMax: 56,
      peers: 2,
      log: { debug: line, info: line, warn: line, error: line },
    });
    const sessions: Session[] = [];
    while (clients.objectionTo(client) === null) {
      const session = { close() {}, welcome: [Tag.welcome] } as unknown as Session;
      sessions.push(session);
      clients.opened(session, {} as Caller);
    }
    expect(sessions).toHaveLength(44);
    expect(clients.objectionTo(client)).toEqual([Tag.refuse, 'overloaded', expect.stringContaining('ulimit -n'), 0]);
    expect(clients.objectionTo(node)).toBeNull();
    clients.closed(sessions.pop()!);
    expect(clients.objectionTo(client)).toBeNull();
    expect(lines).toEqual([expect.stringContaining('further clients are refused')]);
    for (const session of sessions.splice(0, 10)) clients.closed(session);
    expect(lines.slice(1)).toEqual(['there is room for clients again {"clients":39,"refused":2}']);
  },
);

it('accepts no clients if the system limit leaves no room for them, but accepts all nodes', () => {
  const clients = new Clients({ connectionsMax: 0, peers: 2, log: { debug() {}, info() {}, warn() {}, error() {} } });
  expect(clients.objectionTo(client)?.[1]).toBe('overloaded');
  expect(clients.objectionTo(node)).toBeNull();
});

it('accepts all clients if the system has no limit, as in a simulation', () => {
  const connectionsMax = Number.POSITIVE_INFINITY;
  const clients = new Clients({ connectionsMax, peers: 2, log: { debug() {}, info() {}, warn() {}, error() {} } });
  expect(clients.objectionTo(client)).toBeNull();
});
