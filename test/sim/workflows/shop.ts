/** The workflows of the simulated shop, and the outside world that observes their effects. */
import { PermanentError, workflow } from '../../../client/index.ts';
import type { Participant, Transaction, Workflow, WorkflowContext, WorkflowStep } from '../../../client/index.ts';
import type { SimulatedConnection, SimulatedDatabase, Simulation } from '../../../node/testing/index.ts';

export const fates = ['ships', 'declined', 'cancelled', 'bug', 'unapproved'] as const;
export type Fate = (typeof fates)[number];
export const napMs = 300;

export class Outside {
  readonly violations: string[] = [];
  /** By the id of a step. An id that was undone stays undone, as the manual asks of services. */
  readonly seats = new Map<string, 'held' | 'released'>();
  readonly #seen = new Map<string, unknown>();

  require(isTrue: boolean, violation: string): void {
    if (!isTrue) this.violations.push(violation);
  }

  /** Every report of a subject must have the same value. */
  same(subject: string, value: unknown): void {
    this.require((this.#seen.get(subject) ?? value) === value, `${subject} has changed`);
    this.#seen.set(subject, value);
  }

  copy(): Outside {
    const copy = new Outside();
    for (const [id, state] of this.seats) copy.seats.set(id, state);
    for (const [subject, value] of this.#seen) copy.#seen.set(subject, value);
    return copy;
  }

  /** Services remember the idempotency keys that they got after a backup. */
  learnKeys(later: Outside): void {
    for (const [subject, value] of later.#seen) if (/^the (use of )?key /.test(subject)) this.#seen.set(subject, value);
  }

  has(subject: string): boolean {
    return this.#seen.has(subject);
  }
}

export interface Process {
  readonly version: number;
  readonly participant: Participant<SimulatedConnection>;
  /** May kill or pause the process. */
  readonly risk: () => void;
  readonly isDead: () => boolean;
}

/** Version 1 has a bug, and lacks the undo of its child. Version 2 corrects both, and adds a first step. */
export function definitions(
  { sleep, random, now }: Simulation,
  outside: Outside,
  billing: SimulatedDatabase,
  { version, participant, risk, isDead }: Process,
): Workflow[] {
  const call =
    (what: string, ms: number, effect?: (id: string) => unknown) =>
    async ({ id, idempotencyKey }: WorkflowStep) => {
      outside.same(`the key of ${what} ${id}`, idempotencyKey);
      outside.same(`the use of key ${idempotencyKey}`, `${what} ${id}`);
      effect?.(id);
      await sleep(random.between(0, ms));
      risk();
      if (isDead()) await new Promise(() => {});
      if (random.chance(0.1)) throw new Error('no answer');
      return random.between(0, 1);
    };
  const hold = call('hold', 400, (id) => outside.seats.has(id) || outside.seats.set(id, 'held'));
  const release = call('release', 20, (id) => outside.seats.set(id, 'released'));
  const note = async (tx: Transaction, id: string, entry: string): Promise<void> => {
    risk();
    tx.set(['entries', id], [...((await tx.get<string[] | undefined>(['entries', id])) ?? []), entry]);
  };
  const noted = (wf: WorkflowContext, id: string, name: string) =>
    wf.transaction(name, (tx) => note(tx, id, name), { undo: (tx) => note(tx, id, `undo ${name}`) });
  const pay = (id: string, amount: number) => async (tx: Transaction) => {
    await (await tx.join(participant)).add(id, amount);
    await note(tx, id, amount > 0 ? 'pay' : 'undo pay');
  };

  /** Each race that the sleep wins leaves a receive behind, which must not take the signal. */
  const impatiently = async (wf: WorkflowContext): Promise<unknown> =>
    (await wf.race([() => wf.receive('approval'), () => wf.sleep('patience', 200)])) ?? impatiently(wf);
  /** The branches use the same names, and timing decides which bills first. */
  const bill = (wf: WorkflowContext, item: string) => async (): Promise<void> => {
    await wf.step('price', call('price', 100));
    await wf.step('bill', (step) => {
      outside.same(`the key of the bill for ${item} in ${wf.id}`, step.idempotencyKey);
      return call('bill', 20)(step);
    });
  };

  const parcel = workflow('parcel', async (wf, id: string) => {
    await noted(wf, id, 'pack');
    const sinceMs = await wf.step('before', now);
    await wf.sleep('nap', napMs);
    return (await wf.step('after', now)) - sinceMs;
  });

  const order = workflow(
    'order',
    async (wf, fate: Fate) => {
      const { id } = wf;
      if (wf.version >= 2) await noted(wf, id, 'screen');
      await wf.transaction('pay', pay(id, 1), { undo: pay(id, -1) });
      const quote = call('quote', 100, () =>
        outside.require(billing.get(id) !== undefined, `${id} overtook its branch`),
      );
      outside.same(`the winner of ${id}`, await Promise.race([wf.step('a', quote), wf.step('b', quote)]));
      const signals: unknown[] = [];
      while (signals.length < 3) {
        outside.same(`wait ${signals.length} of ${id}`, true);
        const timeoutMs = fate === 'unapproved' ? 500 : Infinity;
        signals.push(await (signals.length === 1 ? impatiently(wf) : wf.receive('approval', { timeoutMs })));
        if (signals.includes(undefined)) throw new PermanentError('unapproved');
      }
      await noted(wf, id, `got ${signals.join()}`);
      if (fate === 'bug' && version < 2) {
        outside.same('the bug', true);
        throw new TypeError('a bug');
      }
      await wf.all([bill(wf, 'tea'), bill(wf, 'cup')]);
      const undo = version < 2 ? undefined : call('recall', 20, () => outside.seats.set(`parcel of ${id}`, 'released'));
      const sleptMs = await wf.call('parcel', parcel, `parcel of ${id}`, { undo });
      await Promise.all([
        wf.step('seat', hold, { undo: release, undoOnFailure: true }),
        wf.step('card', () => (fate === 'declined' ? Promise.reject(new PermanentError('declined')) : null)),
      ]);
      if (fate === 'cancelled') await wf.receive('never');
      return sleptMs;
    },
    { version },
  );
  return [order, parcel];
}
