/**
 * A simulated operator. It changes the cluster's membership as its plan orders, with the same calls that `dtp` makes.
 */
import type { Database } from '../../client/database.ts';
import type { ErrorCode } from '../../client/index.ts';
import { hasRegions } from '../../client/wire/placement/domains.ts';
import { shapeOf, type FullView } from '../../client/wire/placement/full-view.ts';
import type { Client } from '../../node/testing/client.ts';
import type { SimCluster } from '../../node/testing/cluster.ts';
import type { OrderKind } from '../../node/testing/faults/membership.ts';
import { urlOf, type ChangesPlan } from '../../node/testing/plan/shape.ts';
import { Random } from '../../node/testing/world/random.ts';
import type { Order } from '../../node/testing/roster.ts';
import { ended } from './workloads/attempt.ts';

type ChangeRequest = Parameters<Database['planChange']>[0];

const lookMs = 20;
const attemptsMax = 5;
/** A cluster below feature level 4 refuses regions, so later attempts change only the zones. */
const attemptsWithRegions = 2;
const replicasMax = 5;
/** These need not wait for the end of another change. */
const urgent: readonly OrderKind[] = ['abort', 'dead', 'replace', 'replace-empty'];
/**
 * `wrong-version` occurs if the only reachable node was downgraded to the first release before it learned that the
 * level had risen.
 */
const refusals: readonly ErrorCode[] = ['view-changed', 'change-refused', 'wrong-version'];

/** Carries out the next order, if there is one. */
export async function operate(cluster: SimCluster, plan: ChangesPlan, client: Client): Promise<void> {
  const { roster } = cluster;
  if (roster.orders.length > 0 && !cluster.programs.haveRisen) return upgrade(cluster, client);
  const order = roster.orders.shift();
  if (order === undefined) return;
  const isUrgent = urgent.includes(order.moment as OrderKind);
  if (isUrgent) await client.sleep(Math.min(500, order.lastsMs));
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    while (!isUrgent && roster.view.change !== null && !client.over()) await client.sleep(lookMs);
    const request = client.over()
      ? null
      : changeRequestFor(order, roster.view, roster.spares, plan, attempt <= attemptsWithRegions);
    if (request === null) return;
    if (attempt === 1) lose(cluster, order);
    client.tell('requests', JSON.stringify(request));
    const { result, error } = await ended(client.db.changeMembers(request), refusals);
    client.tell('gets', error !== undefined ? `${error.code}: ${error.message}` : `epoch ${result?.view.epoch}`);
    if (result !== undefined) return order.accepted();
    await client.sleep(attempt * lookMs);
  }
}

/** The view cannot change until all nodes support view changes. */
async function upgrade({ programs }: SimCluster, client: Client): Promise<void> {
  programs.upgradeOne();
  await client.raiseLevel();
  await client.sleep(5 * lookMs);
}

/** Some nodes that are declared dead have really stopped. The others only appeared dead and keep running. */
function lose(cluster: SimCluster, { moment, on: [node], amount, lastsMs }: Order): void {
  if (node === undefined || (moment !== 'dead' && moment !== 'replace-empty')) return;
  if (moment === 'replace-empty') cluster.roster.leavesDiskBehind(node);
  if (amount < 0.7) cluster.crash(node, 2 * lastsMs);
}

/** Returns null if the order does not apply to this view. */
function changeRequestFor(
  { moment, on, amount }: Order,
  view: FullView,
  spares: readonly string[],
  { replicasMin }: ChangesPlan,
  mayHaveRegions: boolean,
): ChangeRequest | null {
  const random = new Random(String(amount));
  const ids = shapeOf(view).members.map(({ id }) => id);
  const [node = random.pick(ids)] = on;
  const member = view.members.find(({ id, state }) => id === node && state !== 'dead');
  if (member === undefined) return null;
  const regionOf = (id: string): string | null => random.fork(id).pick(['eu', 'eu', 'us', 'us', 'asia', 'asia', null]);
  const joining = (count: number) =>
    spares
      .slice(0, Math.max(0, count))
      .map((id) => ({ id, url: urlOf(id), ...(hasRegions(view.members) && { region: regionOf(id) }) }));
  /** If too few nodes would remain, adds a node or lowers the replication factor. */
  const without = (request: { drain: string[] } | { dead: string[] }): ChangeRequest | null => {
    const left = ids.filter((id) => id !== node).length;
    if (left >= view.replicationFactor) return request;
    if (spares.length > 0) return { ...request, join: joining(1) };
    return left >= replicasMin ? { ...request, replicas: left } : null;
  };
  switch (moment as OrderKind) {
    case 'join':
      return spares.length === 0 ? null : { join: joining(random.pick([1, 1, 2])) };
    case 'drain':
      return without({ drain: [node] });
    case 'dead':
      return without({ dead: [node] });
    case 'replace':
    case 'replace-empty':
      return { replace: node, url: member.url.replace(/\d+$/, (port) => String(Number(port) + 1)) };
    case 'replicas': {
      // A scripted plan names the count.
      if (amount >= 1) return { replicas: amount, join: joining(amount - ids.length) };
      const possible = Array.from({ length: Math.min(replicasMax, ids.length + spares.length) }, (_, i) => i + 1);
      const [replicas] = random.shuffled(
        possible.filter((count) => count >= replicasMin && count !== view.replicationFactor),
      );
      return replicas === undefined ? null : { replicas, join: joining(replicas - ids.length) };
    }
    case 'weight':
      return { weights: { [node]: member.weight === 1 ? random.pick([0.5, 2]) : 1 } };
    case 'zones':
      return {
        zones: Object.fromEntries(ids.map((id) => [id, random.pick(['a', 'b', 'c'])])),
        ...(mayHaveRegions &&
          amount < 0.7 && { regions: Object.fromEntries(ids.map((id) => [id, amount < 0.1 ? null : regionOf(id)])) }),
      };
    case 'placement':
      return { placement: view.placement === 'ring' ? 'chain' : 'ring' };
    case 'abort':
      return view.change === null ? null : { abort: true };
  }
}
