/**
 * Surveys the queues, sagas, participants and ledger of the whole cluster, for the metrics, `dtp status` and the
 * dashboard. It reads only when asked, and then pauses in proportion to what it has read, however often it is asked.
 */
import { featurePrefix, type Feature } from '../../client/keys/feature-keys.ts';
import { select } from '../../client/ranges/selector.ts';
import { DtpError } from '../../client/wire/errors.ts';
import { emptySurvey, type Survey } from '../../client/wire/messages/survey.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Rights } from '../access/rights.ts';
import { Tasks, type Task, type TasksOptions } from '../ledger/tasks.ts';
import { namesOf, participantFigures, queueFigures, sagaFigures, unsealedMs, workflowFigures } from './figures.ts';
import { Reader, type ReaderOptions, type Sweep } from './reader.ts';

export interface SurveyorOptions extends ReaderOptions, TasksOptions {
  readonly clock: { readonly wallMs: number };
  readonly timeline: { readonly current: string | null };
  readonly recorder: { readonly prefixes: readonly Key[] };
}

/** Of each feature. It also bounds the series of a scrape. */
const namesMax = 500;
/** A result is too old to report this long after the next survey could have started. */
const staleAfterMs = 300_000;

export class Surveyor {
  readonly #options: SurveyorOptions;
  readonly #tasks: Tasks;
  #sweeps: ReadonlyMap<Key, Sweep> = new Map();
  #last: Survey | null = null;
  #nextAtMs = -Infinity;
  /** Not null while a survey runs. */
  #waiters: (() => void)[] | null = null;

  constructor(options: SurveyorOptions) {
    this.#options = options;
    this.#tasks = new Tasks(options);
  }

  stop(): void {
    this.#tasks.stop();
  }

  /** The last result, as far as these rights allow. */
  latest(rights: Rights): Survey | null {
    if (this.#last === null || this.#options.nowMs() > this.#nextAtMs + staleAfterMs) return null;
    const { queues, sagas, workflows, participants } = this.#last;
    return {
      ...this.#last,
      queues: visible('queue', queues, rights),
      sagas: visible('saga', sagas, rights),
      workflows: visible('workflow', workflows, rights),
      participants: visible('participant', participants, rights),
    };
  }

  /** Starts a survey unless one runs or the pause lasts. Calls back when `latest` is as new as it can be. */
  refresh(done?: () => void): void {
    const { timeline, nowMs, during } = this.#options;
    if (this.#waiters !== null) return void (done && this.#waiters.push(done));
    // Without a timeline the cluster serves no lists, so no layer has rows.
    if (nowMs() < this.#nextAtMs || timeline.current === null) return done?.();
    const waiters = (this.#waiters = done === undefined ? [] : [done]);
    const reader = new Reader(this.#options, this.#sweeps);
    const end = (survey: Survey): void => {
      this.#last = survey;
      this.#nextAtMs = nowMs() + reader.pauseMs;
      this.#waiters = null;
      for (const waiter of waiters) waiter();
    };
    during(() =>
      this.#tasks.run(
        this.#survey(reader),
        (survey) => {
          this.#sweeps = reader.sweeps;
          end(survey);
        },
        // The message could name a key.
        ({ code }) => end({ ...emptySurvey, error: `a read failed with ${code}` }),
      ),
    );
  }

  *#survey(reader: Reader): Task<Survey> {
    const { clock, recorder } = this.#options;
    let error: string | null = null;
    /** Clients write these rows, so a malformed one must neither stop the node nor hide the others. */
    function* tolerating<T>(what: string, task: Task<T>): Task<T[]> {
      try {
        return [yield* task];
      } catch (thrown) {
        if (thrown instanceof DtpError && thrown.retryable) throw thrown;
        error = `the rows of ${what} could not be read`;
        return [];
      }
    }
    function* ofEach<T>(feature: Feature, figuresOf: (name: string) => Task<T>): Task<T[]> {
      const names = yield* namesOf(reader, feature, namesMax + 1);
      if (names.length > namesMax) error = `only the first ${namesMax} ${feature}s are checked`;
      const all: T[] = [];
      for (const name of names.slice(0, namesMax)) all.push(...(yield* tolerating(`a ${feature}`, figuresOf(name))));
      return all;
    }
    const queues = yield* ofEach('queue', (name) => queueFigures(reader, name, clock.wallMs));
    const sagas = yield* ofEach('saga', (name) => sagaFigures(reader, name, clock.wallMs));
    const workflows = yield* ofEach('workflow', (name) => workflowFigures(reader, name, clock.wallMs));
    const participants = yield* ofEach('participant', (name) => participantFigures(reader, name));
    const [unsealed = null] = recorder.prefixes.length > 0 ? yield* tolerating('the ledger', unsealedMs(reader)) : [];
    return { queues, sagas, workflows, participants, unsealedMs: unsealed, error };
  }
}

/** Merges the figures of all names whose rows the user may not read into one total without a name. */
function visible<T extends { readonly name: string | null }>(feature: Feature, all: readonly T[], rights: Rights): T[] {
  const shown: T[] = [];
  let total: Record<string, number> | null = null;
  for (const figures of all) {
    const { name, ...numbers } = figures;
    if (rights.mayReadRange(select({ startsWith: featurePrefix(feature, name as string) }, 1).range)) {
      shown.push(figures);
      continue;
    }
    total ??= {};
    for (const [field, value] of Object.entries(numbers as Record<string, number>))
      total[field] = field === 'waitMs' ? Math.max(total[field] ?? 0, value) : (total[field] ?? 0) + value;
  }
  return total === null ? shown : [...shown, { ...total, name: null } as unknown as T];
}
