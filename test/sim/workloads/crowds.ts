/**
 * Crowds: small transactions that no workload knows of and that a client begins all at once, so that their coordinator has many of them travel
 * together. Workloads have few keys, on which transactions queue instead, and of a hundred of theirs about one is in a batch.
 *
 * A crowd keeps to the keys of a tag, which lie in one partition: keys of its members' own, and one that all of them, of other crowds too, look at, add to, set and delete. Some add
 * to that of another tag as well, which may lie in another group. Now and then somebody asks for what became of one that is long over. Nobody judges the values; nodes are held to
 * their words.
 */
import type { Transaction } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import type { Client } from '../../../node/testing/client.ts';
import type { Committed } from '../../../node/testing/late-question.ts';
import { ended } from './attempt.ts';

const tagCount = 4;
/** Contention shrinks batches across groups to one member, so this share of the crowds does nothing but span two groups. */
const spanChance = 0.5;
const askChance = 0.2;
/** Of its own transactions it remembers the last ones. */
const rememberedMax = 256;

const hotKey = (tag: number): string => `crowd{${tag}}`;

interface Deed {
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  act(tx: Transaction): Promise<unknown> | void;
}

/** A crowd, as its members know it. */
interface Gathering {
  /** Its own one, and another one. */
  readonly tags: readonly [number, number];
  /** Over when those who began at once have changed something, mostly. */
  readonly half: Promise<void>;
  /** When those leave together who have looked at different moments. */
  readonly end: Promise<void>;
}

/** Looks at what the crowd adds to, and notes that. */
function look({ tags: [tag] }: Gathering, own: string, from: Promise<void> | null, until: Promise<void> | null): Deed {
  return {
    reads: [hotKey(tag)], writes: [own],
    act: async (tx) => {
      await from;
      const seen = (await tx.get<number | undefined>(hotKey(tag))) ?? 0;
      await until;
      tx.set(own, seen);
    },
  };
}

/** Members on both tags can share a batch across groups. Their homes differ, and some read the hot key, so that they may abort it. */
function span({ tags, half }: Gathering, own: string, place: number): Deed {
  const keys = [own, `${hotKey(tags[1])} for ${own}`];
  const writes = place % 3 === 2 ? keys.filter((_key, i) => i === place % 2) : keys;
  const reads = place % 4 === 3 ? [...keys, hotKey(tags[1])] : keys;
  return {
    reads, writes,
    act: async (tx) => {
      await tx.getMany(reads);
      await half;
      for (const key of writes) tx.set(key, place);
    },
  };
}

/** What a member may do. */
const deeds: readonly ((gathering: Gathering, own: string, place: number) => Deed)[] = [
  (_gathering, own) => ({ reads: [], writes: [own], act: (tx) => tx.set(own, 1) }),
  ({ tags: [tag] }) => ({ reads: [], writes: [hotKey(tag)], act: (tx) => tx.add(hotKey(tag), 1) }),
  ({ tags: [tag] }) => ({ reads: [], writes: [hotKey(tag)], act: (tx) => tx.delete(hotKey(tag)) }),
  ({ tags: [tag] }, _own, place) => ({ reads: [], writes: [hotKey(tag)], act: (tx) => tx.set(hotKey(tag), 1_000 * place) }),
  ({ tags }) => ({ reads: [], writes: tags.map(hotKey), act: (tx) => tags.forEach((tag) => tx.add(hotKey(tag), 1)) }),
  (gathering, own) => look(gathering, own, null, null),
  (gathering, own) => look(gathering, own, null, gathering.end),
  (gathering, own) => look(gathering, own, gathering.half, gathering.end),
  span,
];

/** The tags in other replica groups. It tries further ones, because the usual few may all lie in one group. */
function tagsApartFrom({ db }: Client, tag: number): number[] {
  const router = routerOf(db);
  const partitionOf = (each: number): number => router.partitionOf(encodeKey(hotKey(each)));
  return [...Array(2 * tagCount).keys()].filter((other) => router.isAcrossGroups([tag, other].map(partitionOf)));
}

/** What the client does each time: as many of them as that, some of which take so long. */
export function crowd(client: Client, size: number, lastsMs: number): () => Promise<void> {
  const { random, db, name } = client;
  const committed: Committed[] = [];

  async function join({ reads: read, writes: written, act }: Deed): Promise<void> {
    const { options, done } = client.terms();
    const attempts: Transaction[] = [];
    const epoch = client.epoch();
    const { outcome } = await ended(db.transaction((tx) => {
      attempts.push(tx);
      return act(tx);
    }, options));
    done();
    client.tell(outcome, 'is in a crowd');
    const transaction = attempts.at(-1)?.name;
    if (outcome !== 'ok' || transaction === undefined || client.epoch() !== epoch) return;
    committed.push({ name: transaction, epoch, written, read });
    if (committed.length > rememberedMax) committed.shift();
  }

  return async () => {
    const tag = random.below(tagCount);
    const apart = tagsApartFrom(client, tag);
    const isSpanning = apart.length > 0 && random.chance(spanChance);
    const choices = isSpanning ? [span] : deeds;
    const tags = [tag, isSpanning ? random.pick(apart) : random.below(tagCount)] as const;
    const gathering = { tags, half: client.sleep(lastsMs / 2), end: client.sleep(lastsMs) };
    const likely = random.pick(choices);
    await Promise.all(Array.from({ length: size }, (_, i) => join((random.chance(0.5) ? likely : random.pick(choices))(gathering, `crowd{${tags[0]}} ${name} ${i}`, i))));
    if (committed.length > 0 && random.chance(askChance)) await client.askLate(random.pick(committed));
  };
}
