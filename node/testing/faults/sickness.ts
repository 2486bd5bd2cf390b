/** Gray failures that last: machines that run but are useless, and links that stay broken. No operator helps. */
import { sicknessNames, type Sickness } from '../lasting-faults.ts';
import { when } from './absences.ts';
import { list, type Fault, type Injection, type Site } from './fault.ts';

/** More would mostly leave nothing that the cluster could heal. */
const atOnceMax = 2;

const waits = ({ amount }: Injection): boolean => amount < 0.3;
const timeOf = (injection: Injection): string => (waits(injection) ? 'from the next move on' : 'from now on');

/** The fault outlasts the others, until the cluster has shown that it heals as far as it can (../replication.ts). */
function lasting(site: Site, injection: Injection, begin: () => void): boolean {
  const { ids, lastingFaults } = site.cluster;
  when(
    site,
    ({ moves }) => !waits(injection) || moves.some(({ isSettled }) => !isSettled),
    () => {
      if (lastingFaults.count >= atOnceMax || !injection.on.every((id) => ids.includes(id))) return;
      site.happens(injection);
      begin();
    },
  );
  return false;
}

export const grayFailures: readonly Fault[] = [
  {
    name: 'sick-machine',
    everyMs: [2_000, 6_000],
    draw: (random, { nodes, heals = false }) =>
      heals ? { on: [random.pick(nodes)], moment: random.pick(sicknessNames), amount: random.float() } : null,
    begin(site, injection) {
      const [id = ''] = injection.on;
      return lasting(site, injection, () => site.cluster.lastingFaults.sicken(id, injection.moment as Sickness));
    },
    words: (injection) => `${list(injection.on)} has ${injection.moment} ${timeOf(injection)}`,
  },
  {
    name: 'broken-link',
    everyMs: [3_000, 8_000],
    draw: (random, { nodes, heals = false }) =>
      heals && nodes.length > 1
        ? { on: random.shuffled(nodes).slice(0, 2), moment: random.pick(['both', 'one-way']), amount: random.float() }
        : null,
    begin(site, injection) {
      const [from = '', to = ''] = injection.on;
      return lasting(site, injection, () => site.cluster.lastingFaults.cut(from, to, injection.moment === 'one-way'));
    },
    words: (injection) =>
      `the link ${injection.on.join(injection.moment === 'both' ? ' <-> ' : ' -> ')} is broken ${timeOf(injection)}`,
  },
];
