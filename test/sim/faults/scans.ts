/** A replica answers for an instant and is back in another life before the asker has heard the others. */
import { list, ms, type Fault } from './fault.ts';

export const crashAtScan: Fault = {
  name: 'crash-at-scan',
  everyMs: [300, 2_000],
  draw: (random, { nodes, hasLine = false }) => (hasLine ? { on: [random.pick(nodes)], amount: random.pick([0, 150, 400]) } : null),
  begin(site, injection) {
    const { cluster, frames } = site;
    const host = injection.on[0] as string;
    site.undoAtEnd(frames.once(host, 'receive scan', (asker) => {
      for (const other of cluster.ids.filter((id) => id !== host && id !== asker)) {
        const { latency } = cluster.world.network.link(other, asker);
        site.undoAfter(injection.amount, latency.change({ ...latency.now, baseMs: latency.now.baseMs + injection.amount }));
      }
      site.undoAtEnd(frames.once(asker, 'receive scanned', () => {
        site.happens(injection);
        site.undoAfter(0, () => cluster.crash(host, 1));
      }, (_message, from) => from === host));
    }));
    return false;
  },
  words: ({ on, amount }) => `${list(on)} killed after its next answer about a range, back at once; the others take ${ms(amount)} longer`,
};
