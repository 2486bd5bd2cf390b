/** Membership changes. Each injection is an order to the operators (../operator.ts), who execute one at a time. */
import { list, type Fault, type Injection } from './fault.ts';

/** By `moment`. `amount`, from 0 to 1, selects among the choices available when the order is executed. */
const orders = {
  join: 'have a node join',
  drain: 'drain a node',
  replace: 'give a node another address',
  replicas: 'change the number of replicas',
  abort: 'abort the change in progress',
  placement: 'change the placement',
  weight: 'change a weight',
  zones: 'change the zones and regions',
  'replace-empty': 'give another address and an empty disk to',
  dead: 'remove as dead',
} as const;

export type OrderKind = keyof typeof orders;
export const orderKinds = Object.keys(orders) as OrderKind[];

const harmless: readonly OrderKind[] = [
  'join',
  'join',
  'drain',
  'drain',
  'drain',
  'replace',
  'replicas',
  'replicas',
  'replicas',
  'weight',
  'zones',
  'placement',
  'abort',
  'abort',
];
const lossy: readonly OrderKind[] = ['dead', 'replace-empty'];

export const losesNode = ({ fault, moment }: Injection): boolean =>
  fault === membership.name && lossy.includes(moment as OrderKind);

export const membership: Fault = {
  name: 'membership',
  everyMs: [400, 1_200],
  draw(random, { hasChanges = false, dispensable = [] }) {
    if (!hasChanges) return null;
    const amount = random.float();
    if (dispensable.length === 0 || random.chance(0.88)) return { moment: random.pick(harmless), amount };
    return { moment: random.pick(lossy), on: [random.pick(dispensable)], amount };
  },
  begin(site, injection) {
    site.cluster.roster.orders.push({ ...injection, accepted: () => site.happens(injection) });
    return false;
  },
  words: ({ moment, on }) => `an operator is to ${orders[moment as OrderKind]} ${list(on)}`.trimEnd(),
};
