/**
 * A name lookup cannot be cancelled, and only two run at once. With a silent resolver, the lookups of abandoned dials
 * would queue up without limit, and delay the names that do resolve. So dials of one name share the lookup in progress.
 */
import dns from 'node:dns';
import type { LookupFunction } from 'node:net';

const waiting = new Map<string, Parameters<LookupFunction>[2][]>();

export const sharedLookup: LookupFunction = (host, options, done) => {
  const query = JSON.stringify([host, options]);
  const callbacks = waiting.get(query) ?? [];
  if (callbacks.push(done) > 1) return;
  dns.lookup(host, options, (...result) => {
    waiting.delete(query);
    for (const callback of callbacks) callback(...result);
  });
  waiting.set(query, callbacks);
};
