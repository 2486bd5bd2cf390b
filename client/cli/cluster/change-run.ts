/**
 * The steps shared by all membership commands: show the plan, confirm, propose, and follow the progress. A repeated
 * command only follows the progress.
 */
import { planFor } from '../../admin/change-plan.ts';
import { isSameShape } from '../../admin/goal.ts';
import { isSatisfied } from '../../admin/membership/change-request.ts';
import { DtpError, type Database, type FullView, type NodeStatus, type ChangeRequest } from '../../index.ts';
import { shapeOf } from '../../wire/placement/full-view.ts';
import { absencesIn, checkChange } from './change-checks.ts';
import { describePlan, describeShape, planAsJson } from '../output/change-text.ts';
import { withSchemeOf } from '../../wire/transport/scheme.ts';
import { exitCodes } from '../exit-codes.ts';
import { followChange, followReplacement } from './follow-change.ts';
import { shellCode } from '../local/node-process.ts';
import { promptUser } from '../output/question.ts';
import type { Terminal } from '../output/terminal.ts';

export interface ChangeOptions {
  readonly dryRun?: boolean;
  /** Defaults to true. */
  readonly wait?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const continuesNote =
  'The change continues in the background: dtp status shows its progress, and the same command follows it again.';

export class ChangeRun {
  readonly #db: Database;
  readonly #request: ChangeRequest;
  readonly #options: ChangeOptions;
  readonly #terminal: Terminal;

  constructor(db: Database, request: ChangeRequest, options: ChangeOptions, terminal: Terminal) {
    this.#db = db;
    this.#request = request;
    this.#options = options;
    this.#terminal = terminal;
  }

  /** `nodes` is the current status of the nodes. Resolves to the exit code. */
  async run(nodes: readonly NodeStatus[]): Promise<number> {
    try {
      return await this.#run(nodes);
    } catch (error) {
      if (error instanceof DtpError && error.code === 'change-refused')
        error.message = withSchemeOf(nodes, error.message);
      throw error;
    }
  }

  /** Follows a change that has been proposed. `before` is the status from before the proposal, if it is known. */
  follow(view: FullView, nodes: readonly NodeStatus[], before: readonly NodeStatus[]): Promise<number> {
    return this.#interruptible((signal) => this.#follow(view, nodes, before, signal));
  }

  async #run(nodes: readonly NodeStatus[]): Promise<number> {
    const { dryRun = false, json = false } = this.#options;
    const { view } = await this.#db.members();
    if (isSatisfied(view, this.#request)) {
      const text =
        view.change === null || view.change.healing !== undefined
          ? 'No change is needed.'
          : 'This change was already requested, and a change is under way.';
      this.#print({ nothingToDo: text }, text);
      return dryRun ? exitCodes.done : this.follow(view, nodes, []);
    }
    const plan = planFor(view, this.#request);
    checkChange(this.#request, plan, nodes);
    const shown = { ...plan, remarks: [...plan.remarks, ...absencesIn(plan, nodes)] };
    this.#print(planAsJson(shown, nodes), describePlan(shown, nodes, this.#terminal).join('\n'));
    if (dryRun || !(await this.#isAccepted())) {
      if (!json) this.#terminal.note('Nothing was done.');
      return dryRun ? exitCodes.done : exitCodes.aborted;
    }
    // The proposal itself is not interruptible, because its outcome would then be unknown.
    return this.#interruptible(async (signal) => {
      const { view: begun } = await this.#db.changeMembers(plan);
      this.#print(
        { begun: { epoch: begun.epoch } },
        `The change has begun, in epoch ${begun.epoch}.${this.#nextStep(begun, nodes)}`,
      );
      await this.#follow(begun, nodes, nodes, signal);
    });
  }

  /** Without a terminal, only irreversible changes need confirmation. */
  async #isAccepted(): Promise<boolean> {
    if (this.#options.yes === true || (process.stdin.isTTY !== true && !('dead' in this.#request))) return true;
    return /^y(es)?$/i.test(await promptUser('Continue? (y/n) ', 'pass --yes if the node will never come back'));
  }

  #nextStep({ members }: FullView, nodes: readonly NodeStatus[]): string {
    if (!('replace' in this.#request)) return '';
    const { replace: id, url } = this.#request;
    const other = nodes.find(
      (node) => node.id !== id && node.reachable && members.some((member) => member.id === node.id),
    );
    const own = withSchemeOf(nodes, url);
    const how =
      other === undefined
        ? ', with that address in its file.'
        : `: dtp node --join ${other.url} --id ${id} --url ${own}${loginFlagLike(other)}`;
    return ` Now start ${id} there${how}`;
  }

  async #follow(
    begun: FullView,
    nodes: readonly NodeStatus[],
    before: readonly NodeStatus[],
    signal: AbortSignal,
  ): Promise<void> {
    const { wait = true, json = false } = this.#options;
    const request = this.#request;
    if (!wait) return json || begun.change === null ? undefined : this.#terminal.out(continuesNote);
    if ('replace' in request) {
      const { replace: id, url } = request;
      await followReplacement(this.#db, this.#terminal, before.find((node) => node.id === id) ?? { id }, {
        json,
        signal,
      });
      const { view } = await this.#db.members();
      if (!shapeOf(view).members.some((member) => member.id === id && member.url === url)) throw overtaken(view);
      return this.#print(
        { done: { epoch: view.epoch, ...shapeOf(view), gone: [] } },
        withSchemeOf(nodes, `${id} serves at ${url}.`),
      );
    }
    // A dead node need not be kept running, so do not wait for it to disappear from the view.
    const gone =
      'abort' in request
        ? begun.members.filter(({ state }) => state === 'leaving').map(({ id }) => id)
        : (request.drain ?? []);
    const view = await followChange(this.#db, this.#terminal, { json, signal, gone });
    if (!('abort' in request ? isSameShape(shapeOf(begun), shapeOf(view)) : isSatisfied(view, request)))
      throw overtaken(view);
    const removalNotes = gone.map((id) => ` ${id} has left and stops; its directory can be deleted.`).join('');
    this.#print(
      { done: { epoch: view.epoch, ...shapeOf(view), gone } },
      `The cluster has ${describeShape(shapeOf(view))}.${removalNotes}`,
    );
  }

  async #interruptible(work: (signal: AbortSignal) => Promise<void>): Promise<number> {
    const interruption = new AbortController();
    const onSignal = (signal: NodeJS.Signals): void => interruption.abort(signal);
    for (const signal of signals) process.on(signal, onSignal);
    try {
      await work(interruption.signal);
      return exitCodes.done;
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'cancelled') throw error;
      const text = `Interrupted. ${continuesNote}`;
      this.#terminal.note(this.#options.json === true ? JSON.stringify({ interrupted: text }) : text);
      return shellCode({ code: null, signal: interruption.signal.reason as NodeJS.Signals });
    } finally {
      for (const signal of signals) process.removeListener(signal, onSignal);
    }
  }

  #print(asJson: object, asText: string): void {
    this.#terminal.out(this.#options.json === true ? JSON.stringify(asJson) : asText);
  }
}

function overtaken(view: FullView): DtpError {
  const now = describeShape(shapeOf(view));
  return new DtpError(
    'view-changed',
    `The change was aborted or superseded in epoch ${view.proposedAt}: the cluster has ${now}.`,
  );
}

/** What a new node needs to serve as this member does, if it has no configuration. */
export const loginFlagLike = ({ port }: NodeStatus): string =>
  port?.isExposed === true && port.tls === null ? ' --login none' : '';
