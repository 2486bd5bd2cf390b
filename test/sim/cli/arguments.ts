/** What the simulation is asked to do, from its command line. */
import os from 'node:os';
import { limits } from '../../../client/wire/limits.ts';
import { commitProtocols, type CommitProtocolName } from '../../../client/wire/messages/protocols.ts';
import { faults } from '../../../node/testing/faults/registry.ts';
import { clashOf } from '../plan/plan.ts';
import { mixtures, type Mixture } from '../../../node/testing/plan/releases.ts';
import { layerWorkloads, rangeWorkloads, workloads } from '../workloads/registry.ts';
import { namesIn, parseOptions, UsageError, wholeNumber, wrapped } from './options.ts';

export interface Arguments {
  /** What to run: so many seeds from one on, the seeds named, or the plan in a file. */
  readonly subject: { readonly kind: 'range'; readonly from: number; readonly count: number } | { readonly kind: 'seeds'; readonly seeds: readonly string[] } | { readonly kind: 'plan'; readonly file: string };
  readonly workload: string | undefined;
  readonly faults: readonly string[] | undefined;
  readonly protocols: readonly CommitProtocolName[] | undefined;
  readonly releases: Mixture | undefined;
  readonly nodes: number | undefined;
  readonly encrypted: true | undefined;
  readonly endorsed: true | undefined;
  readonly heals: true | undefined;
  readonly jobs: number;
  readonly keepGoing: boolean;
  readonly task: 'judge' | 'trace' | 'shrink';
}

const options = {
  'seeds': { type: 'string' },
  'from': { type: 'string' },
  'seed': { type: 'string', multiple: true },
  'plan': { type: 'string' },
  'workload': { type: 'string' },
  'fault': { type: 'string', multiple: true },
  'protocol': { type: 'string', multiple: true },
  'release': { type: 'string' },
  'nodes': { type: 'string' },
  'endorsed': { type: 'boolean', default: false },
  'heals': { type: 'boolean', default: false },
  'encrypted': { type: 'boolean', default: false },
  'jobs': { type: 'string' },
  'keep-going': { type: 'boolean', default: false },
  'trace': { type: 'boolean', default: false },
  'shrink': { type: 'boolean', default: false },
  'help': { type: 'boolean', default: false },
} as const;

const seedsDefault = 100;

export const usage = `usage: npm run sim -- [options]

  --seeds <count>     number of seeds to run (default: ${seedsDefault})
  --from <number>     the first seed (default: 1)
  --seed <seed>       run this seed; may be repeated
  --plan <file>       run the plan in this file, as --shrink writes it
  --workload <name>   one of ${Object.keys(workloads).join(', ')} (default: set by the seed)
  --fault <names>     inject only these fault classes, separated by commas:
${wrapped([...faults.keys()], 84).map((line) => `                      ${line}`).join('\n')}
                      or none
  --protocol <names>  commit protocols, separated by commas: ${commitProtocols.join(', ')} (default: set by the seed)
  --release <name>    present; previous: with 0.4.0 and 0.5.0; both: with older and newer releases (default: set by the seed)
  --nodes <count>     number of nodes, up to ${limits.membersMax} (default: set by the seed)
  --endorsed          short runs with three replicas, in which most commits are endorsed
  --heals             the cluster replaces absent members (default: set by the seed)
  --encrypted         nodes encrypt their disks, some from a later start on (default: set by the seed)
  --jobs <count>      number of worker processes (default: one per core)
  --keep-going        continue after a failure
  --trace             print the full trace of one seed or plan
  --shrink            find the smallest plan that fails in the same way as this seed or plan

exit codes: 0 nothing failed, 1 something failed, 64 bad arguments
`;

/** Null: help is wanted. Throws UsageError. */
export function readArguments(words: readonly string[]): Arguments | null {
  const values = parseOptions(words, options);
  if (values.help) return null;
  if (values.trace && values.shrink) throw new UsageError('--trace or --shrink, not both');
  const { workload } = values;
  if (workload !== undefined && !Object.hasOwn(workloads, workload)) throw new UsageError(`unknown workload ${workload}; there are ${Object.keys(workloads).join(', ')}`);
  const wanted = faultsOf(values.fault);
  const protocols = namesIn(values.protocol)?.map(namedProtocol);
  const clash = clashOf(protocols ?? [], wanted ?? []);
  if (clash !== null) throw new UsageError(clash);
  const releases = mixtures.find((name) => name === values.release);
  if (releases !== values.release) throw new UsageError(`unknown release ${values.release}; there are ${mixtures.join(', ')}`);
  if (Object.hasOwn({ ...rangeWorkloads, ...layerWorkloads }, workload ?? '') && (releases ?? 'present') !== 'present') {
    throw new UsageError(`the first release can't run the workload ${workload}; take --release present`);
  }
  const needsRecent = workload === 'order-entry' || workload === 'families';
  if (needsRecent && releases === 'both') throw new UsageError(`${workload} needs --release present or previous`);
  const nodes = values.nodes === undefined ? undefined : nodeCountOf(values.nodes);
  const heals = values.heals || undefined;
  if (heals && (releases ?? 'present') !== 'present') throw new UsageError('--heals needs --release present');
  const encrypted = values.encrypted || undefined;
  if (encrypted && (releases ?? 'present') !== 'present') throw new UsageError('--encrypted needs --release present');
  const endorsed = values.endorsed || undefined;
  const subject = subjectOf(values);
  const task = values.trace ? 'trace' : values.shrink ? 'shrink' : 'judge';
  const isOne = subject.kind === 'plan' || (subject.kind === 'seeds' && subject.seeds.length === 1);
  if (task !== 'judge' && !isOne) throw new UsageError(`--${task} is for one --seed or --plan`);
  if (subject.kind === 'plan' && (workload ?? wanted ?? protocols ?? releases ?? nodes ?? encrypted ?? endorsed ?? heals) !== undefined) {
    throw new UsageError('--plan says all: no --workload, --fault, --protocol, --release or --nodes beside it');
  }
  return { subject, workload, faults: wanted, protocols, releases, nodes, encrypted, endorsed, heals, jobs: wholeNumber('jobs', values.jobs, 1, os.availableParallelism()), keepGoing: values['keep-going'], task };
}

function subjectOf({ seed, seeds, from, plan }: ReturnType<typeof parseOptions<typeof options>>): Arguments['subject'] {
  const given = [seed, plan, seeds ?? from].filter((value) => value !== undefined);
  if (given.length > 1) throw new UsageError('one of --seeds (with --from), --seed and --plan');
  if (plan !== undefined) return { kind: 'plan', file: plan };
  if (seed !== undefined) return { kind: 'seeds', seeds: seed };
  return { kind: 'range', from: wholeNumber('from', from, 0, 1), count: wholeNumber('seeds', seeds, 1, seedsDefault) };
}

/** Throws UsageError. */
export function nodeCountOf(given: string): number {
  const nodes = wholeNumber('nodes', given, 1, 0);
  if (nodes > limits.membersMax) throw new UsageError(`--nodes takes ${limits.membersMax} at most, as a cluster does, not ${given}`);
  return nodes;
}

/** Throws UsageError. */
export function namedProtocol(name: string): CommitProtocolName {
  const known = commitProtocols.find((protocol) => protocol === name);
  if (known === undefined) throw new UsageError(`unknown commit protocol ${name}; there are ${commitProtocols.join(', ')}`);
  return known;
}

/** The classes of faults that are asked for; undefined: none are named. Throws UsageError. */
export function faultsOf(given: readonly string[] | undefined): string[] | undefined {
  const names = namesIn(given);
  if (names?.join() === 'none') return [];
  const unknown = names?.find((name) => !faults.has(name));
  if (unknown !== undefined) throw new UsageError(`unknown fault ${unknown}; there are ${[...faults.keys()].join(', ')}, or none`);
  return names;
}
