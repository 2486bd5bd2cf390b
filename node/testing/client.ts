/** A simulated client: a production database handle, and what a workload needs to work with it. */
import { Database } from '../../client/database.ts';
import { DtpError, type CommitProtocol, type TransactionOptions } from '../../client/index.ts';
import { settingsOf } from '../../client/options.ts';
import { Router } from '../../client/connection/routing.ts';
import { limits } from '../../client/wire/limits.ts';
import type { Outcome } from './checker/history.ts';
import { askLate, type Committed } from './late-question.ts';
import { raiseLevel } from './raise-level.ts';
import type { ReleaseName } from './plan/releases.ts';
import type { Random } from './world/random.ts';
import type { SimRuntime } from './world/runtime.ts';
import type { Trace } from './world/trace.ts';
import { bend, type Routing } from './wilful.ts';

/** The cluster that a client works with. */
export interface Surroundings {
  readonly world: { readonly trace: Trace };
  /** Of its nodes. */
  readonly ids: readonly string[];
  readonly roster: { urlOf(id: string): string };
  /** How operations ended that count. */
  readonly outcomes: Record<Outcome, number>;
  /** Clients shall come to an end. */
  readonly over: boolean;
}

export interface ClientOptions {
  readonly random: Random;
  /** At times gives its operations up early, by a short timeout or a signal. Other clients wait long, and nothing may go wrong for them. */
  readonly hasty: boolean;
  /** If set, the client never gives up early, and fails if the end of an operation is not accepted. */
  readonly demands?: { accepts(error: DtpError | undefined): boolean } | undefined;
  /** Its operations use one or another of these; without, what the cluster is configured for. */
  readonly protocols?: readonly CommitProtocol[];
  /** As clients do, unless told. */
  readonly routing?: Routing;
  readonly cacheBytes?: number;
  /** It keeps trying to connect when the other clients come to an end. */
  readonly outlastsFaults?: boolean;
  /** That of all clients, unless told. */
  readonly release?: ReleaseName;
}

/** What a client's code gets to work with. */
export interface Client {
  readonly db: Database;
  /** Which process it is, from 1: one that is killed does not come back under its number. */
  readonly process: number;
  readonly name: string;
  readonly hasty: boolean;
  readonly random: Random;
  /** True once the workload shall end. */
  readonly over: () => boolean;
  readonly sleep: (ms: number) => Promise<void>;
  /** Options for an operation; `done` must be called when it has ended. */
  readonly terms: () => { options: TransactionOptions; done: () => void };
  /** Throws if a node denies that it is committed. */
  readonly askLate: (committed: Committed) => Promise<void>;
  /** Has a node raise the cluster's level, if nobody holds it back. */
  readonly raiseLevel: () => Promise<void>;
  /** Tells the trace what it does. */
  readonly tell: (what: string, detail: string) => void;
  /** The same for the end of an operation, which counts. */
  readonly ended: (outcome: Outcome, detail: string, error?: DtpError) => void;
  /** Of the view that it goes by. */
  readonly epoch: () => number;
}

/** Long enough to outlast the loss of a node, short enough to be seen to expire. */
const patientMs = 3_000;
/** For what is done before the faults and after them. A run may have drawn a network on which most attempts time out, and still the next one may not. */
export const undisturbedMs = limits.deadlineMsMax;

/** Connects, and again if that fails, until it does or all is over; runs `main`; takes leave. */
export async function runClient(
  cluster: Surroundings, runtime: SimRuntime, process: number, options: ClientOptions, main: (client: Client) => Promise<void>,
): Promise<void> {
  const { random, hasty, demands, protocols, routing = 'led', cacheBytes } = options;
  const sleep = (ms: number) => new Promise<void>((resolve) => void runtime.after(ms, resolve));
  const name = runtime.process.host;
  const tell = (what: string, detail: string): void => cluster.world.trace.record(runtime.process.name, what, detail);
  const ended = (outcome: Outcome, detail: string, error?: DtpError): void => {
    if (demands?.accepts(error) === false) throw new Error(`only the members change, and ${detail}`);
    if (hasty) cluster.outcomes[outcome]++;
    tell(outcome, detail);
  };
  for (;;) {
    let router: Router;
    try {
      const nodes = random.shuffled(cluster.ids).map((id) => cluster.roster.urlOf(id));
      router = await Router.open(settingsOf({ nodes, cacheBytes }), runtime);
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      if (cluster.over && options.outlastsFaults !== true) return;
      await sleep(200);
      continue;
    }
    bend(router, routing, random.fork('routing'));
    const db = new Database(router);
    const terms = () => (hasty && demands === undefined
      ? drawTerms(runtime, random, protocols)
      : { options: { protocol: protocols && random.pick(protocols), timeoutMs: undisturbedMs }, done: () => {} });
    await main({
      db, process, name, hasty, random, sleep, terms, tell, ended, over: () => cluster.over, epoch: () => router.epoch,
      askLate: (committed) => askLate(router, (nodes) => random.pick(nodes), committed),
      raiseLevel: () => raiseLevel(router, (nodes) => random.pick(nodes)),
    });
    return db.close();
  }
}

/** Most callers wait; some give an operation hardly time to begin, some take it back while it is under way. */
function drawTerms(
  runtime: SimRuntime, random: Random, protocols: readonly CommitProtocol[] | undefined,
): { options: TransactionOptions; done: () => void } {
  const protocol = protocols === undefined ? undefined : random.pick(protocols);
  const draw = random.float();
  if (draw < 0.05) return { options: { protocol, timeoutMs: 1 + Math.floor(random.exponential(50)) }, done: () => {} };
  if (draw < 0.9) return { options: { protocol, timeoutMs: patientMs }, done: () => {} };
  if (draw < 0.95) return { options: { protocol, timeoutMs: patientMs, maxAttempts: 1 + random.below(3) }, done: () => {} };
  const controller = new AbortController();
  const timer = runtime.after(random.exponential(20), () => controller.abort(new Error('the caller has changed its mind')));
  return { options: { protocol, timeoutMs: patientMs, signal: controller.signal }, done: () => timer.cancel() };
}
