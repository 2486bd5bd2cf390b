/**
 * A few bank transfers per second under all commit protocols. Each is appended to the statements of both accounts, and
 * the simulator's checker infers the order of all transactions from these lists.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { commitProtocols, type CommitProtocol, type Database, type DtpError } from '../../../client/index.ts';
import { checkAppend } from '../../sim/checker/append.ts';
import type { ListOperation } from '../../../node/testing/checker/history.ts';
import { Recorder } from '../../sim/checker/recorder.ts';
import { eventually } from '../harness.ts';

interface Account {
  readonly balance: number;
  readonly statement: readonly number[];
}

const accounts = Array.from({ length: 96 }, (_, index) => `account ${index}`);
const openingBalance = 100;
/** Written once, so they reach a new replica only by copying. */
const documents = Array.from({ length: 1_000 }, (_, index) => `document ${index}`);
const textOf = (key: string): string => key.padEnd(2_000, key);
const pauseMs = 150;
/** Generous limits, so that no call fails merely because it had to wait. */
const generousLimits = { timeoutMs: 60_000, maxAttempts: 10_000 };

/**
 * Until its next exchange, a restarted replica may lack a commit that was in progress during the restart. No other
 * difference is allowed.
 */
async function expectHealed(db: Database): Promise<void> {
  const { nodes, divergent } = await db.verify();
  expect(nodes).toMatchObject(
    nodes.map(() => ({ reachable: true, missing: 0, different: 0, damaged: 0, doubtful: 0, misdigested: 0 })),
  );
  if (divergent.length === 0) return;
  console.info(`behind: ${JSON.stringify(divergent)}`);
  await eventually('all replicas are identical', async () => (await db.verify()).identical);
}

export class Transfers {
  readonly #recorder = new Recorder<ListOperation>(() => performance.now());
  readonly #errors: unknown[] = [];
  readonly #made: number[] = [];
  readonly #work: Promise<unknown>;
  #isOn = true;
  #mayBlock = true;

  static async begin(db: Database, ...others: Database[]): Promise<Transfers> {
    await db.transaction(
      (tx) => accounts.forEach((key) => tx.set(key, { balance: openingBalance, statement: [] })),
      generousLimits,
    );
    await db.transaction((tx) => documents.forEach((key) => tx.set(key, textOf(key))), generousLimits);
    return new Transfers([db, ...others]);
  }

  private constructor(clients: readonly Database[]) {
    onTestFinished(() => void (this.#isOn = false));
    this.#work = Promise.all(
      clients.flatMap((db) =>
        commitProtocols.map(async (protocol) => {
          const teller = this.#made.push(0) - 1;
          while (this.#isOn) {
            await this.#transfer(db, teller, this.#mayBlock ? protocol : 'dtp');
            await sleep(pauseMs);
          }
        }),
      ),
    );
  }

  /** Waits until each teller has started and completed a transfer. */
  async progress(): Promise<void> {
    const before = [...this.#made];
    await eventually('all tellers make progress', () =>
      before.every((made, teller) => (this.#made[teller] ?? 0) >= made + 2),
    );
  }

  /**
   * Use this around a disk loss: under other protocols, the transactions that the node coordinated would need a manual
   * decision.
   */
  async underDtpAlone(work: () => Promise<unknown>): Promise<void> {
    this.#mayBlock = false;
    await this.progress();
    await work();
    this.#mayBlock = true;
  }

  /** Stops the transfers and checks that no call has failed. */
  async check(db: Database): Promise<void> {
    await this.progress();
    this.#isOn = false;
    await this.#work;
    const last = this.#recorder.begin(this.#made.length);
    const found = await db.getMany<Account>(accounts);
    this.#recorder.ok(
      last,
      found.map(({ statement: list }, index) => ({ type: 'read-list', key: accounts[index] as string, list })),
    );
    expect(found.reduce((sum, { balance }) => sum + balance, 0)).toBe(accounts.length * openingBalance);
    const verdict = checkAppend(this.#recorder.history());
    expect(verdict).toMatchObject({ outcome: 'valid', anomalies: [] });
    expect(verdict.observations).toBeGreaterThan(accounts.length);
    const texts = await db.getMany<string>(documents);
    expect(documents.filter((key, index) => texts[index] !== textOf(key))).toEqual([]);
    await expectHealed(db);
    expect(this.#errors.map(String)).toEqual([]);
    console.info(`${last} transfers`);
  }

  async #transfer(db: Database, teller: number, protocol: CommitProtocol): Promise<void> {
    const id = this.#recorder.begin(teller);
    const keys = [id * 7, id * 7 + 1 + (id % 13)].map((index) => accounts[index % accounts.length] as string);
    try {
      await db.transaction(
        async (tx) => {
          this.#recorder.plan(
            id,
            (await tx.getMany<Account>(keys)).flatMap(({ balance, statement }, side): ListOperation[] => {
              const key = keys[side] as string;
              tx.set(key, { balance: balance + (side === 0 ? -1 : 1), statement: [...statement, id] });
              return [
                { type: 'read-list', key, list: statement },
                { type: 'append', key, element: id },
              ];
            }),
          );
        },
        { protocol, ...generousLimits },
      );
      this.#recorder.ok(id);
      (this.#made[teller] as number)++;
    } catch (error) {
      const { code } = error as Partial<DtpError>;
      const isUnknown = code === 'outcome-unknown';
      this.#errors.push(error);
      this.#recorder[isUnknown ? 'unknown' : 'fail'](id);
    }
  }
}
