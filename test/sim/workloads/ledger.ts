/**
 * Writers under two prefixes of the ledger, one of which is added while faults happen. Clients also take roots, proofs
 * and histories, and redact. The reference is what the clients were told, and counters that may skip no number.
 */
import { isDeepStrictEqual } from 'node:util';
import { askNode } from '../../../client/admin/ledger-request.ts';
import { DtpError, verifyProof, type Database, type Key, type LedgerEntry } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { formatRoot } from '../../../client/formats/ledger/inclusion.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { undisturbedMs, type Client } from '../../../node/testing/client.ts';
import { getOrAdd } from '../../../node/testing/monitor/get-or-add.ts';
import { perform } from './attempt.ts';
import { patiently } from './consumers.ts';
import type { MakeWorkload } from './workload.ts';

type Account = readonly [prefix: string, name: string | number];

interface Acknowledged {
  readonly version: number;
  /** Undefined for a deletion. */
  readonly value: unknown;
}

const prefixes = ['early', 'late'] as const;
const counters = ['counter', 'chain'] as const;

async function historyOf(db: Database, key: Key, options: object): Promise<LedgerEntry[]> {
  const entries: LedgerEntry[] = [];
  for await (const entry of db.ledger.history(key, options)) entries.push(entry);
  return entries;
}

interface Seen {
  /** The values that were sent for each key, and the versions that a client has tried to redact. */
  readonly sent: Set<string>;
  readonly redactions: Set<string>;
  readonly failures: string[];
  observations: number;
}

const isCounter = ([, name]: Account): boolean => typeof name === 'string';

/** `expected` was acknowledged before the history was requested. */
function judge(seen: Seen, key: Account, history: readonly LedgerEntry[], expected: readonly Acknowledged[]): void {
  const { sent, redactions, failures } = seen;
  const fail = (kind: string, what: string): void => void failures.push(`${kind}: ${key.join()} ${what}`);
  seen.observations += history.length;
  history.forEach(({ version, value, redacted, expired }, i) => {
    const before = history[i - 1];
    if (before !== undefined && version <= before.version)
      fail('ledger-order', `has version ${version} after ${before.version}`);
    if (redacted) {
      if (!redactions.has(`${key.join()} ${version}`)) fail('ledger-invented', `has version ${version} redacted`);
    } else if (isCounter(key)) {
      // A counter may have been incremented without a record while its prefix was being added.
      const first = key[0] === 'early' ? 1 : value;
      if (value !== (before === undefined ? first : (before.value as number) + 1))
        fail('ledger-gap', `has ${String(value)} after ${String(before?.value)}`);
    } else if (expired) {
      if (before !== undefined && before.expiresAt === undefined && !before.redacted)
        fail('ledger-gap', `expires at ${version} without an expiry`);
    } else if (!sent.has(`${key.join()} ${String(value)}`)) fail('ledger-invented', `has the value ${String(value)}`);
  });
  for (const { version, value } of expected) {
    const entry = history.find((each) => each.version === version);
    if (entry === undefined) fail('ledger-gap', `lacks version ${version}`);
    else if (!entry.redacted && entry.value !== value)
      fail('ledger-invented', `has ${String(entry.value)} at version ${version}`);
  }
}

async function compareWithPresent(
  seen: Seen,
  { db }: Client,
  key: Account,
  expected: readonly Acknowledged[],
): Promise<void> {
  const options = { timeoutMs: undisturbedMs };
  // A value may expire between the two reads.
  const present = await patiently(() => db.entry(key, options));
  const history = await patiently(() => historyOf(db, key, options));
  judge(seen, key, history, expected);
  const last = history.findLast(({ expired, version }) => !expired || version < (present?.version ?? Infinity));
  const isSame =
    present === undefined
      ? last === undefined || last.deleted
      : isDeepStrictEqual([last?.version, last?.value], [present.version, present.value]);
  if (!isSame)
    seen.failures.push(
      `ledger-gap: ${key.join()} is ${JSON.stringify(present)}, and its history ends with ${JSON.stringify(last)}`,
    );
}

/** Clients prefer one node for the ledger, so without this two nodes would seldom seal at the same time. */
async function rootsOfTwoNodes(client: Client): Promise<string[]> {
  const router = routerOf(client.db);
  const asked = client.random.shuffled(router.members).slice(0, 2);
  const answers = await Promise.all(
    asked.map(({ peer }) =>
      perform(client, `root at ${peer.id}`, ({ timeoutMs, signal }) =>
        askNode(router, peer, (request) => [Tag.ledgerSeal, request], { timeoutMs, signal }).catch((error: unknown) => {
          if (!(error instanceof DtpError) || !error.retryable) throw error;
        }),
      ),
    ),
  );
  return answers.flatMap((answer) =>
    answer ? formatRoot({ size: answer.number, hash: Buffer.from(answer.parts[0] ?? []) }) : [],
  );
}

/** Two roots of one size must be equal. */
function forksIn(roots: readonly string[]): string[] {
  const bySize = new Map<number, string>();
  return roots.flatMap((root) => {
    const other = getOrAdd(bySize, Number.parseInt(root, 10), () => root);
    return other === root ? [] : `ledger-fork: nodes have returned the roots ${other} and ${root}`;
  });
}

export const ledger: MakeWorkload = (random, _nowMs, { plan }) => {
  const names = [...counters, ...Array.from({ length: random.pick([1, 3, 8]) }, (_, i) => i)];
  const accounts = prefixes.flatMap((prefix) => names.map((name): Account => [prefix, name]));
  /** By key: the writes that began after their prefix was added. */
  const acknowledged = new Map<string, Acknowledged[]>();
  const seen: Seen = { sent: new Set(), redactions: new Set(), failures: [], observations: 0 };
  const { sent, redactions, failures } = seen;
  const added = new Set<string>();
  const roots: string[] = [];
  /** With logins, only the first and the last client are administrators. */
  const mayAdminister = plan.shape.login === undefined;
  let lastValue = 0;

  const acknowledgedOf = (key: Account): Acknowledged[] => getOrAdd(acknowledged, key.join(), () => []);

  async function write(client: Client, key: Account): Promise<void> {
    const { db, random: chance } = client;
    const isRecorded = added.has(key[0]);
    if (key[1] === 'counter')
      return void (await perform(client, 'add', (options) => db.transaction((tx) => tx.add(key, 1), options)));
    if (key[1] === 'chain') {
      // Reads its key, and spans two partitions.
      await perform(client, 'increment', (options) =>
        db.transaction(async (tx) => {
          tx.set(key, ((await tx.get<number | undefined>(key)) ?? 0) + 1);
          tx.set(['outside', chance.below(8)], 1);
        }, options),
      );
      return;
    }
    const value = chance.chance(0.2) ? undefined : ++lastValue;
    const expiry = chance.chance(0.2) ? { expireInMs: 1 + chance.below(200) } : {};
    sent.add(`${key.join()} ${value}`);
    const written = await perform(client, 'write', (options) =>
      value === undefined ? db.delete(key, options) : db.set(key, value, { ...options, ...expiry }),
    );
    if (written !== undefined && isRecorded) acknowledgedOf(key).push({ version: written.version, value });
  }

  async function audit(client: Client, key: Account): Promise<void> {
    const { db, random: chance } = client;
    const expected = [...acknowledgedOf(key)];
    const terms = ({
      timeoutMs,
      signal,
    }: {
      timeoutMs?: number | undefined;
      signal?: AbortSignal | undefined;
    }): object => ({ timeoutMs, signal });
    if (chance.chance(0.4)) {
      const history = await perform(client, 'history', (options) => historyOf(db, key, terms(options)));
      return history && judge(seen, key, history, expected);
    }
    const root = await perform(client, 'root', (options) => db.ledger.root(terms(options)));
    if (root === undefined) return;
    roots.push(root);
    if (expected.length === 0) return;
    const { version, value } = chance.pick(expected);
    const proof = await perform(client, 'prove', (options) =>
      db.ledger.prove(key, version, { ...terms(options), root }),
    );
    if (proof !== undefined && !(verifyProof(proof, root) && (proof.redacted || proof.value === value)))
      failures.push(`ledger-proof: version ${version} of ${key.join()} is not proven for ${root}`);
    if (
      !mayAdminister ||
      value === undefined ||
      !expected.some((later) => later.version > version) ||
      chance.chance(0.5)
    )
      return;
    redactions.add(`${key.join()} ${version}`);
    await perform(client, 'redact', (options) => db.ledger.redact(key, version, { ...terms(options), reason: 'test' }));
  }

  return {
    async setUp({ db }) {
      await db.ledger.add('early', { timeoutMs: undisturbedMs });
      added.add('early');
    },
    async act(client) {
      const { db, random: chance } = client;
      const key = chance.pick(accounts);
      if (mayAdminister && !added.has('late') && lastValue > 3 && chance.chance(0.1)) {
        const add = ({ timeoutMs }: { timeoutMs?: number | undefined }): Promise<true> =>
          db.ledger.add('late', { timeoutMs }).then(() => true);
        if ((await perform(client, 'add a prefix', add)) === true) added.add('late');
      } else if (chance.chance(0.04)) roots.push(...(await rootsOfTwoNodes(client)));
      else if (added.has(key[0]) && chance.chance(0.15)) await audit(client, key);
      else await Promise.all(Array.from({ length: chance.pick([1, 1, 3]) }, () => write(client, key)));
    },
    async finish(client) {
      const { ledger: subject } = client.db;
      const options = { timeoutMs: undisturbedMs };
      await subject.add('late', options);
      await Promise.all(accounts.map((key) => compareWithPresent(seen, client, key, acknowledgedOf(key))));
      for (const since of new Set([roots[0], roots.at(-1)])) {
        const { problems } = await patiently(() => subject.verify({ ...options, since }));
        failures.push(...problems.map(({ message }) => `ledger-not-intact: ${message}`));
      }
    },
    check: () => ({
      failures: [...new Set([...forksIn(roots), ...failures])].slice(0, 10),
      observations: seen.observations,
    }),
  };
};
