/** Waiting transactions, and the slowest commits and most contended keys of the last minute, from all nodes. */
import { conflictsIn } from '../admin/status.ts';
import { describeKey } from '../cli/output/key-meaning.ts';
import { activityWindowMs, type ContendedKey, type SlowCommit, type WaitingCommit } from '../wire/messages/activity.ts';
import type { Transactions } from './model.ts';
import type { NodeReport } from '../diagnosis/node-report.ts';
import { clip, encodedKeyText } from './text.ts';

const rowsMax = 5;
const waitingMax = 10;

export class TransactionWindow {
  #slow: (SlowCommit & { readonly atMs: number })[] = [];
  #contended: { readonly atMs: number; readonly keys: readonly ContendedKey[] }[] = [];

  update(nodes: readonly NodeReport[], nowMs: number): Transactions {
    const isRecent = ({ atMs }: { atMs: number }): boolean => atMs > nowMs - activityWindowMs;
    const activities = nodes.flatMap(({ activity }) => activity ?? []);
    const slow = activities.flatMap(({ slowest }) => slowest.map((each) => ({ ...each, atMs: nowMs - each.agoMs })));
    const keys = activities.flatMap(({ contended }) => contended);
    this.#slow = [...this.#slow.filter(isRecent), ...slow].sort((a, b) => b.tookMs - a.tookMs);
    this.#contended = [...this.#contended.filter(isRecent), ...(keys.length > 0 ? [{ atMs: nowMs, keys }] : [])];
    const counts = nodes.flatMap(({ transactions }) => transactions ?? []);
    const sum = (field: 'inFlight' | 'locks' | 'inDoubt'): number => counts.reduce((all, each) => all + each[field], 0);
    return {
      inFlight: sum('inFlight'),
      locks: sum('locks'),
      inDoubt: sum('inDoubt'),
      // Every replica of a blocked transaction reports it.
      blocked: Math.max(0, ...counts.map(({ blocked }) => blocked.count)),
      waiting: waitingIn(nodes),
      contended: this.#mostContended(),
      conflicts: conflictsIn(nodes, (key) => clip(describeKey(key))),
      slowest: this.#slow.slice(0, rowsMax).map(({ transaction, tookMs, answer }) => ({ transaction, tookMs, answer })),
    };
  }

  #mostContended(): Transactions['contended'] {
    const totals = new Map<string, ContendedKey>();
    for (const { keys } of this.#contended) {
      for (const each of keys) {
        const { waits = 0, conflicts = 0 } = totals.get(each.key) ?? {};
        totals.set(each.key, { ...each, waits: waits + each.waits, conflicts: conflicts + each.conflicts });
      }
    }
    return [...totals.values()]
      .sort((a, b) => b.waits + b.conflicts - a.waits - a.conflicts)
      .slice(0, rowsMax)
      .map((each) => ({ ...each, key: encodedKeyText(each.key) }));
  }
}

function waitingIn(nodes: readonly NodeReport[]): Transactions['waiting'] {
  const waiting = new Map<string, Transactions['waiting'][number]>();
  for (const commit of nodes.flatMap(({ activity }) => activity?.waiting ?? [])) {
    const { transaction, waitedMs } = commit;
    waiting.set(transaction, { transaction, waitedMs, waitsFor: causeOf(commit) });
  }
  for (const { transaction, sinceMs, waitsFor } of nodes.flatMap(
    ({ transactions }) => transactions?.blocked.first ?? [],
  ))
    waiting.set(transaction, { transaction, waitedMs: sinceMs, waitsFor: `${waitsFor.join(', ')} to come back` });
  return [...waiting.values()].sort((a, b) => b.waitedMs - a.waitedMs).slice(0, waitingMax);
}

function causeOf({ state, key, holder }: WaitingCommit): string {
  if (state === 'running') return 'the votes of its replicas';
  if (state === 'applying') return 'a majority to apply it';
  if (state !== 'waiting') return 'fresh values for its retry';
  if (key === null) return 'earlier transactions';
  return `key ${clip(encodedKeyText(key), 100)}${holder === null ? '' : `, locked by ${holder}`}`;
}
