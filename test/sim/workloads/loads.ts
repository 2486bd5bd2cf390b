/**
 * Bulk loads into a cluster that other clients use and empty again.
 *
 * The cluster holds one whole bank or nothing. A bank comes from a backup, from sorted rows as in an import, or from a
 * transaction that finds no bank. Any other state means that a load was seen half done, lost rows, mixed with another
 * load, or overlooked a write.
 */
import { RawCluster } from '../../../client/backup/cluster.ts';
import { BackupFault } from '../../../client/backup/fault.ts';
import { bulkLoad, type LoadContent } from '../../../client/backup/load/bulk-load.ts';
import { contentOfBackup, contentOfRows } from '../../../client/backup/load/contents.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import type { KeyPart, Transaction } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { undisturbedMs, type Client } from '../../../node/testing/client.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import { MemoryDisk } from '../memory-folder.ts';
import { ended, perform } from './attempt.ts';
import type { MakeWorkload } from './workload.ts';

type Bank = 'backup' | 'import' | 'own';

interface Account {
  readonly bank: Bank;
  readonly balance: number;
}

const opening = 100;
const isAccount = (key: unknown): boolean => !Array.isArray(key) || key[0] !== 'tenant';

/** The keys of each bank, and the transactions that use them. */
function banksOf(random: Random, failures: string[]) {
  const count = random.pick([6, 20, 40]);
  const numbered = (length: number, keyOf: (i: number) => KeyPart[]): KeyPart[][] =>
    Array.from({ length }, (_, i) => keyOf(i));
  const shared = numbered(count, (i) => [i % 3 === 0 ? ['vault', i % 2] : 'account', i]);
  const keysOf: Record<Bank, KeyPart[][]> = {
    backup: [...shared, ...numbered(3, (i) => ['restored', i])],
    import: [...shared, ...numbered(2, (i) => ['imported', i])],
    own: numbered(2, (i) => ['own', i]),
  };

  function open(tx: Transaction, bank: Bank): void {
    for (const key of keysOf[bank]) tx.set(key, { bank, balance: opening } satisfies Account);
  }

  function judge(accounts: readonly Account[], expected: number): void {
    const banks = [...new Set(accounts.map(({ bank }) => bank))];
    const sum = accounts.reduce((all, { balance }) => all + balance, 0);
    if (banks.length > 1) failures.push(`mixed-load: the cluster has accounts of ${banks.join(' and ')}`);
    else if (accounts.length !== expected || sum !== opening * expected)
      failures.push(`partial-load: the cluster has ${accounts.length} of ${expected} accounts, with the sum ${sum}`);
  }

  async function transfer(client: Client): Promise<void> {
    const keys = client.random.shuffled(shared).slice(0, 2);
    const found = await perform(client, 'transfer', (options) =>
      client.db.transaction(async (tx) => {
        const accounts = (await tx.getMany<Account | undefined>(keys)).filter((each) => each !== undefined);
        if (accounts.length === 2)
          accounts.forEach(({ bank, balance }, i) => tx.set(keys[i], { bank, balance: balance + (i === 0 ? 7 : -7) }));
        return accounts.length;
      }, options),
    );
    if (found === 1) failures.push('partial-load: a transaction has committed with one of two accounts');
  }

  /** Reads only two keys, so nothing but the loading mark keeps it from a cluster that is being loaded. */
  async function found(client: Client): Promise<void> {
    await perform(client, 'open a bank', (options) =>
      client.db.transaction(async (tx) => {
        const present = await tx.getMany([client.random.pick(shared), keysOf.own[0]]);
        if (present.every((account) => account === undefined)) open(tx, 'own');
      }, options),
    );
  }

  return { keysOf, open, judge, transfer, found };
}

/** Loaded rows are in no change log. A watch from before them must fail, and never see their later changes. */
async function watchFromEmpty(client: Client, emptyAt: number | undefined, failures: string[]): Promise<void> {
  const controller = new AbortController();
  void client.sleep(100).then(() => controller.abort());
  const consume = async (from: number): Promise<void> => {
    for await (const { changes } of client.db.watch<Account>([], { from, signal: controller.signal })) {
      if (changes.some(({ key }) => isAccount(key) && key[0] !== 'own'))
        failures.push(`missed-load: a watch from the empty cluster at ${from} continues across a load`);
    }
  };
  if (emptyAt !== undefined) await ended(consume(emptyAt), ['history-gone']);
}

/** A load has many steps, so it ignores the shortest timeouts. */
function rawOf({ db, terms }: Client): RawCluster {
  const { options, done } = terms();
  done();
  return new RawCluster(routerOf(db), { timeoutMs: Math.max(3_000, options.timeoutMs ?? 0) });
}

export const loads: MakeWorkload = (random, nowMs) => {
  const failures: string[] = [];
  const { keysOf, open, judge, transfer, found } = banksOf(random, failures);
  const contents: LoadContent[] = [];
  /** A wipe with an unknown outcome may take effect at any later time. */
  let wipes = { pending: 0, lastEndedMs: -1 };
  let emptyAt: number | undefined;
  let observations = 0;
  let isLoading = false;
  let isInterrupted = false;

  /** Resolves to the number of accounts. */
  function audit(client: Client): Promise<number | undefined> {
    return perform(client, 'audit', async ({ timeoutMs, signal }) => {
      const listing = client.db.list<Account>([], { timeoutMs, signal });
      const { result } = await ended(listing.toArray(), ['history-gone']);
      const accounts = result?.filter(({ key }) => isAccount(key)).map(({ value }) => value);
      if (accounts === undefined) return undefined;
      observations++;
      if (accounts[0] === undefined) emptyAt = listing.at;
      else judge(accounts, keysOf[accounts[0].bank].length);
      return accounts.length;
    });
  }

  async function wipe(client: Client): Promise<void> {
    const { options, done } = client.terms();
    wipes.pending++;
    const { outcome } = await ended(
      client.db.transaction(
        async (tx) => {
          for (const { key } of await tx.list([]).toArray()) tx.delete(key);
        },
        { ...options, protocol: undefined },
      ),
      ['history-gone'],
    );
    done();
    client.tell(outcome, 'wipe');
    if (outcome !== 'unknown') wipes = { pending: wipes.pending - 1, lastEndedMs: nowMs() };
  }

  /** Resolves to false if another load is unfinished. */
  async function load(client: Client, content: LoadContent): Promise<boolean> {
    const options = { what: 'loading', total: 0, blockBytes: client.random.pick([100, 400, 65_536]) };
    const begunMs = nowMs();
    try {
      const { result, error } = await ended(bulkLoad(rawOf(client), content, options), ['history-gone']);
      client.tell('loads', `${content.id}: ${error?.message ?? JSON.stringify(result)}`);
      if (error !== undefined && !client.hasty) throw error;
      isInterrupted = error !== undefined;
      if (typeof result !== 'object') return true;
    } catch (error) {
      if (error instanceof BackupFault && /partly/.test(error.message)) return false;
      throw error;
    }
    const isEmpty = (await audit(client)) === 0;
    if (isEmpty && wipes.pending === 0 && wipes.lastEndedMs < begunMs) failures.push('lost-load: the cluster is empty');
    return true;
  }

  async function loadEither(client: Client): Promise<void> {
    // Commands that overlap all the time would mostly reopen the cluster for each other.
    if (isLoading && client.random.chance(0.7)) return transfer(client);
    isLoading = true;
    for (const content of client.random.shuffled(contents)) if (await load(client, content)) break;
    isLoading = false;
  }

  async function reload(client: Client): Promise<void> {
    await wipe(client);
    await audit(client);
    await loadEither(client);
  }

  return {
    async setUp(client) {
      const { db } = client;
      const options = { timeoutMs: undisturbedMs };
      await db.transaction((tx) => open(tx, 'backup'), options);
      const folder = new MemoryDisk().folder('backup');
      const backup = await takeBackup(new RawCluster(routerOf(db), options), folder, { segmentBytes: 512 });
      const value = encodeValue({ bank: 'import', balance: opening } satisfies Account);
      const rows = keysOf.import.map((key) => ({ key: encodeKey(key), version: 1, value }));
      contents.splice(
        0,
        2,
        contentOfBackup(backup),
        await contentOfRows([rows], backup.newSorter(), routerOf(db).view.partitions),
      );
    },
    async act(client) {
      if (isInterrupted && client.random.chance(0.7)) return loadEither(client);
      const watch = () => watchFromEmpty(client, emptyAt, failures);
      const acts = [reload, reload, loadEither, found, watch, audit, audit, transfer, transfer, transfer];
      await client.random.pick<(client: Client) => Promise<unknown>>(acts)(client);
    },
    async settle(client) {
      for (const content of contents) await load(client, content);
    },
    async finish(client) {
      await audit(client);
      await reload(client);
      await transfer(client);
      await audit(client);
    },
    check: () => ({ failures: failures.slice(0, 5), observations }),
  };
};
