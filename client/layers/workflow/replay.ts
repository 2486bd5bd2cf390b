/**
 * Runs a workflow's function against a log, and executes nothing. Its state depends only on the rows delivered so far. It delivers
 * one row in each turn of the event loop, live as in a replay, so that `Promise.race` always has the same winner.
 */
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { errorText } from '../queue/error-text.ts';
import { contextOf, type Request, type Requests } from './context.ts';
import { isFailure, withLateHandlers } from './rejections.ts';
import { encodeLimited, labelOf, runLimits, type LogRow, type Run, type RunRows } from './rows.ts';
import { cancelledText, StepFailed, WorkflowCancelled, type Workflow } from './workflow.ts';

export interface Pending extends Request {
  readonly label: string;
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
  /** `before`: the cancellation came before the request, so no worker has started it. */
  cancelled: 'before' | 'during' | undefined;
}

export type Outcome =
  | { readonly kind: 'completed' | 'restarted'; readonly value: Uint8Array }
  | { readonly kind: 'failed' | 'compensating'; readonly error: string }
  | { readonly kind: 'bug'; readonly thrown: unknown };

const never = (): Promise<never> => new Promise(() => {});
const ignore = (): void => {};
const misuse = (message: string): DtpError => new DtpError('invalid-argument', message);
const valueOf = ({ value }: LogRow): never => (value && decodeValue(value)) as never;
const awaitRule = 'The function must await only calls on wf; move other work into a step.';

export function checkVersion({ version: known }: Workflow, { version = known }: Run): void {
  if (version > known)
    throw new Error(`The run has version ${version}, and this definition has ${known}. Start a newer worker.`);
}

export class Replay implements Requests {
  /** The requests that have no row yet, by label. */
  readonly pending = new Map<string, Pending>();
  delivered = 0;
  readonly #rows: RunRows;
  readonly #counts = new Map<string, number>();
  readonly #undos: Request[] = [];
  readonly #used = { rows: 0, bytes: 0, steps: 0 };
  #outcome: Outcome | undefined;
  /** A cancellation has not reached the function yet. */
  #owesCancel = false;
  /** The row of this turn has rejected a request with `WorkflowCancelled`. What the function requests now is its cleanup. */
  #isCancelTurn = false;
  #isCleaningUp = false;
  #phase: 'turn' | 'between' | 'ended' = 'turn';

  constructor(rows: RunRows) {
    this.#rows = rows;
  }

  /** Undefined while the function runs. */
  get outcome(): Outcome | undefined {
    const outcome = this.#outcome;
    const isOverruled = this.#owesCancel && outcome !== undefined && !('error' in outcome);
    return isOverruled ? { kind: 'failed', error: cancelledText } : outcome;
  }

  /** Replays the stored log. Rejects if the function does not fit it. */
  async start(definition: Workflow, run: Run, input: Uint8Array | undefined, log: readonly LogRow[]): Promise<void> {
    if (input === undefined || log.length < run.length)
      throw new Error('Rows of the run are missing. They were deleted, or only partly restored.');
    const { id } = this.#rows;
    const call = async (): Promise<void> => {
      const validator = definition.schemas.input;
      const argument = validator === undefined ? decodeValue(input) : validator.read(id, decodeValue(input));
      const result = await definition.fn(
        contextOf(definition, id, run.version ?? definition.version, this) as never,
        argument as never,
      );
      this.#outcome ??= { kind: 'completed', value: encodeLimited('result of the run', result) };
    };
    call().catch((thrown: unknown) => {
      if (!isFailure(thrown)) this.#outcome ??= { kind: 'bug', thrown };
      else if (this.#phase === 'between') this.#outcome ??= { kind: 'bug', thrown: misuse(awaitRule) };
      else this.#outcome ??= { kind: 'failed', error: errorText(thrown) };
    });
    await this.#turn();
    for (const row of log) await this.deliver(row);
    if (run.isCompensating) return;
    // Under a new name, a step that was tried would get a new idempotency key, and a wait would begin again or miss its signal.
    for (const [label, { kind }] of Object.entries(run.open)) {
      const mayHaveEffect = kind === 'step' || kind === 'call';
      const isWanted = kind !== 'transaction' && run.cancel === undefined;
      if ((mayHaveEffect || isWanted) && !this.pending.has(label)) throw this.#diverged(label);
    }
  }

  deliver(row: LogRow): Promise<void> {
    this.delivered++;
    this.#used.bytes += row.value?.length ?? 0;
    this.#isCancelTurn = row.isCancelled === true;
    // A step that outlasts the cancellation stops what follows it, but not the cleanup beside it.
    if (this.#isCleaningUp && this.#outcome === undefined) this.#owesCancel = false;
    if (row.kind === 'cancel') {
      this.#isCleaningUp = false;
      this.#owesCancel ||= this.#outcome !== undefined;
      for (const each of this.pending.values()) if (!each.isUndo) each.cancelled ??= 'during';
    } else if (row.kind === 'compensate') {
      // The row decides, so that changed code cannot resume a run that is partly undone.
      this.#outcome = { kind: 'compensating', error: row.error as string };
      this.pending.clear();
    } else if (row.kind === 'invalid-signal') this.#used.rows++;
    else this.#settle(row);
    const undo = this.#outcome?.kind === 'compensating' && this.pending.size === 0 && this.#undos.pop();
    if (undo) void this.#add(undo, undefined);
    return row.error === undefined ? this.#turn() : withLateHandlers(this.#turn());
  }

  /** The function cannot catch a wrong call: it would go on without the step, compensate, or repeat the call in an endless loop. */
  refuse(thrown: unknown): Promise<never> {
    if (this.#phase === 'between') throw thrown;
    this.#outcome ??= { kind: 'bug', thrown };
    this.#phase = 'ended';
    return never();
  }

  request(request: Request): Promise<never> {
    if (this.#phase === 'ended') return never();
    const label = labelOf(request);
    if (this.#phase === 'between')
      throw misuse(`The ${label} was requested inside a step or an undo, or after another await. ${awaitRule}`);
    this.checkRoom();
    const { runningSteps, waits } = runLimits;
    if (request.fn === undefined ? this.pending.size - this.#used.steps >= waits : this.#used.steps >= runningSteps)
      throw misuse(
        `A run may have ${runningSteps} steps and ${waits} waits or children at once. Await them in smaller groups.`,
      );
    const count = (this.#counts.get(label) ?? 0) + 1;
    this.#counts.set(label, count);
    // A name that ends like a counter always gets one, or it could equal the repetition of another name.
    const name = count > 1 || /#\d+$/.test(request.name) ? `${request.name}#${count}` : request.name;
    if (this.#isCancelTurn) [this.#isCleaningUp, this.#owesCancel] = [true, false];
    return this.#add({ ...request, name }, this.#owesCancel ? 'before' : undefined);
  }

  restart(value: Uint8Array): Promise<never> {
    this.#outcome ??= { kind: 'restarted', value };
    return never();
  }

  /** Undos are exempt, so a full run can still compensate. */
  checkRoom(): void {
    const { logRows, logBytes } = runLimits;
    if (this.#used.rows < logRows && this.#used.bytes <= logBytes) return;
    const limit = this.#used.bytes > logBytes ? `${logBytes / 2 ** 20} MiB` : `${logRows} steps`;
    throw misuse(`The run's log has reached its limit of ${limit}. Call wf.restart, or move work into children.`);
  }

  #add(request: Request, cancelled: Pending['cancelled']): Promise<never> {
    const label = labelOf(request);
    this.#used.rows++;
    if (request.fn !== undefined) this.#used.steps++;
    const promise = new Promise<never>(
      (resolve, reject) => void this.pending.set(label, { ...request, label, resolve, reject, cancelled }),
    );
    // The function may await it later, or never.
    promise.catch(ignore);
    return promise;
  }

  #settle(row: LogRow): void {
    const step = this.pending.get(labelOf(row));
    if (step === undefined) throw this.#diverged(labelOf(row));
    const { kind, name, undo, timeoutMs, cancelled } = step;
    this.pending.delete(step.label);
    if (step.fn !== undefined) this.#used.steps--;
    if (cancelled === 'before' && this.#outcome === undefined) this.#owesCancel = false;
    if (cancelled === 'during' && !row.isCancelled) this.#owesCancel = true;
    const mayHaveEffect =
      row.error === undefined || (step.undoOnFailure === true && kind === 'step' && cancelled !== 'before');
    if (undo !== undefined && mayHaveEffect)
      this.#undos.push({ kind, name, isUndo: true, timeoutMs, fn: (argument) => undo(argument, valueOf(row)) });
    if (row.isCancelled) step.reject(new WorkflowCancelled(cancelledText));
    else if (row.error !== undefined) step.reject(new StepFailed(row.error, name, row.code));
    else if (step.namesChannel === true && row.channel !== undefined)
      step.resolve({ channel: row.channel, value: valueOf(row) } as never);
    else step.resolve(valueOf(row));
  }

  async #turn(): Promise<void> {
    this.#phase = this.#outcome === undefined ? 'turn' : 'ended';
    await new Promise<void>((resolve) => this.#rows.router.environment.defer(resolve));
    if (this.pending.size === 0) this.#outcome ??= { kind: 'bug', thrown: misuse(awaitRule) };
    this.#phase = this.#outcome === undefined || this.#outcome.kind === 'compensating' ? 'between' : 'ended';
  }

  #diverged(recorded: string): unknown {
    if (this.#outcome?.kind === 'bug') return this.#outcome.thrown;
    const instead =
      this.pending.size === 0 ? 'has ended' : `awaits ${[...this.pending.keys()].slice(0, 3).join(' and ')}`;
    return new Error(
      `The run has recorded ${recorded}, but the function ${instead}. ` +
        'Keep the old steps for old runs: raise version, and branch on wf.version.',
    );
  }
}
