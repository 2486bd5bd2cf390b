/** Races in the ledger whose window is too short for drawn faults. Each delays exactly the links that it needs. */
import { encodePrefix } from '../../../client/keys/prefix.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import type { Probe } from '../access/probe.ts';
import { committing } from '../access/requests.ts';
import { Stage } from '../access/stage.ts';

/** Shorter than it takes to suspect a node. */
const delayMs = 600;
const key = ['account', 'alice'];

async function open(): Promise<{ stage: Stage; probes: [Probe, Probe, Probe] }> {
  const stage = await Stage.open({ timing: { heartbeatIntervalMs: 300 } });
  const at = (node: string): Promise<Probe> => stage.probe({ certificate: {}, node });
  return { stage, probes: [await at('n1'), await at('n2'), await at('n3')] };
}

async function gapsIn(stage: Stage, answers: readonly (Message | undefined)[]): Promise<string[]> {
  const versions: number[] = [];
  const read = async (): Promise<void> => {
    for await (const { version } of stage.db.ledger.history(key)) versions.push(version);
  };
  await stage.world.runFor(delayMs);
  await stage.settle(read());
  const committed = answers.flatMap((answer) => (answer?.[0] === Tag.committed ? fieldsOf(answer).version : []));
  const gaps = committed.filter((version) => !versions.includes(version));
  return [...gaps.map((version) => `ledger-gap: ${key.join()} lacks version ${version}`), ...stage.cluster.failures];
}

/** n3 coordinates a write after a prefix was added, and before it has heard of that. */
export async function tryUninformedCoordinator(): Promise<string[]> {
  const { stage, probes } = await open();
  const [first, , third] = probes;
  for (const from of ['n1', 'n2']) stage.world.network.clog(from, 'n3', delayMs);
  const prefix = encodePrefix('account');
  const begun = await stage.ask(first, () => [Tag.ledgerAdd, 0, prefix, 0, '']);
  if (begun?.[0] !== Tag.ledgerAnswer) return [`no-start: the prefix was not added: ${String(begun)}`];
  await stage.ask(first, () => [Tag.ledgerAdd, 0, prefix, fieldsOf(begun).number, prefix]);
  return gapsIn(stage, [await stage.ask(third, committing({ writes: [key] }))]);
}

/** n1 seals while it has one pending record and lacks the next. */
export async function tryLaggingSealer(): Promise<string[]> {
  const { stage, probes } = await open();
  const [first, second] = probes;
  await stage.settle(stage.db.ledger.add('account'));
  await stage.settle(stage.db.ledger.seal());
  const answers = [await stage.ask(second, committing({ writes: [key] }))];
  await stage.world.runFor(100);
  stage.world.network.clog('n2', 'n1', delayMs);
  answers.push(await stage.ask(second, committing({ writes: [key] })));
  await stage.ask(first, () => [Tag.ledgerSeal, 0]);
  return gapsIn(stage, answers);
}

/** A change is sealed only after the history has dropped it. An idle ledger seals every five seconds. */
export async function tryLateSealer(): Promise<string[]> {
  const store = { journalSegmentBytes: 256 * 1_024, checkpointIntervalMs: 100, headCacheEntries: 1_000 };
  const stage = await Stage.open({
    nodes: 1,
    replicationFactor: 1,
    store,
    history: { windowMs: 100, bytesMax: 2 ** 20 },
  });
  const { db, settle, world } = stage;
  await settle(db.ledger.add('account'));
  for (let i = 0; i < 2; i++) await settle(db.ledger.seal());
  const answer = await stage.ask(await stage.probe({ certificate: {} }), committing({ writes: [key] }));
  for (let i = 0; i < 10; i++) {
    await world.runFor(300);
    await settle(db.set('other', i));
  }
  return gapsIn(stage, [answer]);
}
