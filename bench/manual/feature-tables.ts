/** The tables about single features. */
import type { Rate } from '../embedded/measure.ts';
import type { Turn } from '../workflows/command.ts';
import { distinct, markdownTable, spread, spreadIn, type Table } from './section.ts';

const embeddedOptions = '--warm-up-seconds 3 --steady-seconds 40';
const embeddedTrial = '--keys 100 --callers 1 --rounds 1 --warm-up-seconds 1 --steady-seconds 0';

export const embedded: Table<{ results: { rates: Rate[] } }> = {
  name: 'embedded',
  sections: [
    { name: 'embedded-writes', command: `embedded --only put ${embeddedOptions}`, trial: embeddedTrial, seconds: 60 },
    {
      name: 'embedded-reads',
      command: `embedded --only get --callers 1 ${embeddedOptions}`,
      trial: embeddedTrial,
      seconds: 30,
    },
  ],
  text: (reports) => {
    const rates = reports.flatMap(({ results }) => results.rates);
    const loadOf = ({ workload, callers }: Rate): string =>
      `${workload === 'get' ? 'reads' : 'writes'}/s, ${callers} at once`;
    const loads = distinct(rates.map(loadOf));
    const rows = distinct(rates.map(({ title }) => title)).map((title) => [
      title,
      ...loads.map((load) => {
        const rate = rates.find((each) => each.title === title && loadOf(each) === load);
        return rate === undefined ? '–' : spreadIn(rate.turns, 'perSecond');
      }),
    ]);
    return markdownTable(['store', ...loads], rows);
  },
};

export const queues: Table<{ results: { rates: [string[][]] } }> = {
  name: 'queues',
  sections: [
    {
      name: 'queues',
      command: 'queues --workers 64 --jobs 8000 --steady-seconds 40',
      trial: '--jobs 2000 --rounds 1 --steady-seconds 0',
      seconds: 120,
    },
  ],
  text: ([{ results }]) =>
    markdownTable(
      ['queue', 'setting', 'jobs/s'],
      results.rates[0]
        .slice(1)
        .map(([, queue = '', setting, median, least, most]) => [
          queue,
          setting || 'default',
          `${median} (${least} to ${most})`,
        ]),
    ),
};

export const workflows: Table<{ results: { name: string; callers: number; turns: Turn[] }[] }> = {
  name: 'workflows',
  sections: [
    {
      name: 'workflows',
      command: 'workflows --runs 128 --steady-seconds 40',
      trial: '--runs 10 --rounds 2 --steady-seconds 1',
      seconds: 90,
    },
  ],
  text: ([{ results }]) => {
    const rows = distinct(results.map(({ name }) => name)).map((name) => {
      const [many = [], one = []] = results.filter((each) => each.name === name).map(({ turns }) => turns);
      return [
        name.startsWith('DBOS') ? name : `dtp-cluster, ${name}`,
        spreadIn(many, 'perSecond'),
        spreadIn(one, 'latencyMs'),
      ];
    });
    return markdownTable(['engine, steps', 'runs/s, 64 at once', 'ms for a single run'], rows);
  },
};

export const joins: Table<{ comparisons: [Record<'rates' | 'processorUs', Record<string, number[]>>] }> = {
  name: 'joins',
  sections: [
    {
      name: 'joins',
      command: 'participants --callers 16 --rounds 3 --deaths 0 --steady-seconds 40',
      trial: '--turn-ms 100 --rounds 1 --steady-seconds 0',
      seconds: 70,
    },
  ],
  text: ([{ comparisons }]) => {
    const [{ rates, processorUs }] = comparisons;
    const rows = Object.entries(rates).map(([name, own]) => [name, spread(own), spread(processorUs[name]!)]);
    return markdownTable(['transaction', 'per second', 'processor µs'], rows);
  },
};

export const encryption: Table<{ results: string[][] }> = {
  name: 'encryption',
  sections: [
    {
      name: 'encryption',
      command: 'encryption --row put get list-family --keys 10000 --rounds 3 --steady-seconds 40',
      trial: '--keys 3000 --calls 4000 --rounds 1 --steady-seconds 1',
      seconds: 60,
    },
  ],
  text: ([{ results }]) =>
    markdownTable(
      ['call', 'processor time, relative to no encryption'],
      results.slice(1).map(([call, , ratio = '']) => [`\`${call}\``, ratio]),
    ),
};
