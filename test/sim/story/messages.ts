/** Messages as a person would say them. */
import { fieldsOf, type Fields } from '../../../client/wire/messages/fields.ts';
import { each } from '../../../client/wire/messages/flat.ts';
import { viewKey } from '../../../client/wire/placement/full-view.ts';
import { AbortReason, Tag, tagNames, Vote, type Message, type MessageOf, type Rejected } from '../../../client/wire/messages/messages.ts';
import { unpackRows } from '../../../client/wire/messages/packed-rows.ts';
import { EXPIRED, NEWEST, RangeFlag, type Cell, type PackedRows, type Rows } from '../../../client/wire/messages/range-messages.ts';
import { formatTxnId, type Key, type Value, type Version } from '../../../client/wire/messages/transaction.ts';
import { messagesIn } from '../../../node/testing/frames.ts';
import { body, decision, groups, key, operations, range, value, version } from './parts.ts';
import { viewInWords } from './views.ts';

type Claim = [node: string, disk: string, incarnation: number, rebornAt: number, nonce: number, isClear: number];
type Leaf = [partition: number | null, leaf: number, above: Version | null, have: Uint8Array | null];

type Says = { readonly [K in Tag]?: (fields: Fields<MessageOf<K>>) => string };

const nameOf = (names: Record<string, number>, code: number): string =>
  Object.keys(names).find((name) => names[name] === code) ?? String(code);
const ballot = ({ round, proposer }: { round: number; proposer: string }): string => `ballot ${round}/${proposer}`;
const promised = (fields: Fields<Rejected>): string => ballot({ round: fields.promisedRound, proposer: fields.promisedProposer });
const keys = (all: readonly Key[]): string => all.map(key).join(', ');
const listed = (flat: readonly (Key | Version | number)[]): string =>
  [...each<[Key, Version, number]>(flat, 3)].map(([name, at]) => `${key(name)}@${version(at)}`).join(', ');
const entries = (flat: readonly (Key | Version | Value)[]): string =>
  [...each<[Key, Version, Value]>(flat, 3)].map(([name, at, bytes]) => `${key(name)}@${version(at)}=${value(bytes)}`).join(', ');
const found = (flat: readonly (Version | Value)[]): [Version, Value][] => [...each<[Version, Value]>(flat, 2)];

/** The door, and how a transaction is decided. */
const commit: Says = {
  [Tag.hello]: ({ nodeId, incarnation }) => (nodeId === null ? 'from a client' : `from ${nodeId} in life ${incarnation}`),
  [Tag.welcome]: ({ nodeId, incarnation }) => `from ${nodeId} in life ${incarnation}`,
  [Tag.prepare]: (fields) => `${formatTxnId(fields)} at ${version(fields.timestamp)} ${body(fields.body)}`,
  [Tag.vote]: (fields) => {
    const { vote, detail, key: name, holder } = fields;
    const why = vote === Vote.ok || vote === Vote.stale ? version(detail) : '';
    const words = [
      formatTxnId(fields), nameOf(Vote, vote), why, name === null ? '' : key(name), holder === null ? '' : `held by ${holder}`,
    ];
    return words.filter((word) => word !== '').join(' ');
  },
  [Tag.accept]: (fields) => `${formatTxnId(fields)} ${ballot(fields)} ${decision(fields.decision)}`,
  [Tag.accepted]: (fields) => `${formatTxnId(fields)} ${ballot(fields)}`,
  [Tag.recover]: (fields) => `${formatTxnId(fields)} ${ballot(fields)}`,
  [Tag.promise]: (fields) => {
    const { vote, timestamp, acceptedRound, acceptedProposer, acceptedDecision } = fields;
    const accepted = `accepted ${decision(acceptedDecision)} in ${ballot({ round: acceptedRound, proposer: acceptedProposer })}`;
    return [
      `${formatTxnId(fields)} ${ballot(fields)}: ${vote === Vote.ok ? `voted ok at ${version(timestamp)}` : 'did not vote'}`,
      acceptedRound < 0 ? 'accepted nothing' : accepted,
    ].join(', ');
  },
  [Tag.rejected]: (fields) => `${formatTxnId(fields)} ${ballot(fields)}, promised ${promised(fields)}`,
  [Tag.decide]: (fields) => `${formatTxnId(fields)} ${decision(fields.decision)} ${body(fields.body)}`,
  [Tag.decided]: ({ node, incarnation, numbers }) => numbers.map((number) => formatTxnId({ node, incarnation, number })).join(' '),
  [Tag.finished]: (fields) => `${formatTxnId(fields)} ${decision(fields.outcome)}`,
  [Tag.marks]: ({ watermark, exceptions }) => `all below ${watermark} decided, unfinished: ${exceptions.join(' ') || 'none'}`,
  [Tag.claims]: ({ claims }) => [...each<Claim>(claims, 6)].map(([node, , incarnation, rebornAt, , isClear]) => {
    const reborn = rebornAt === 0 ? '' : ` (reborn at ${rebornAt})`;
    return `${node} below life ${incarnation}${reborn} ${isClear === 1 ? 'clear' : 'not clear'}`;
  }).join(', '),
  [Tag.settled]: (fields) => `${formatTxnId(fields)} ${decision(fields.decision)}, by an operator at ${fields.by}`,
};

/** What nodes ask one another about data. */
const healing: Says = {
  [Tag.peek]: (fields) => `#${fields.request} ${keys(fields.keys)}`,
  [Tag.peeked]: ({ request, versionsAndValues }) => {
    return `#${request} ${found(versionsAndValues)
      .map(([at, bytes]) => `${version(at)} ${bytes === null ? '' : value(bytes)}`)
      .join(', ')}`;
  },
  [Tag.confirm]: ({ request, keys: all, versions }) => {
    return `#${request} ${all.map((name, i) => `${key(name)}@${version(versions[i] ?? 0)}`).join(', ')}`;
  },
  [Tag.confirmed]: ({ request, staleKey }) => `#${request} ${staleKey === null ? 'all current' : `${key(staleKey)} is stale`}`,
  [Tag.blocks]: ({ request, blocks }) => `#${request} ${blocks.length} blocks`,
  [Tag.roots]: ({ request, isBusy, differing }) => `#${request} ${differing.length / 2} blocks${isBusy ? ', busy' : ''}`,
  [Tag.compare]: ({ request, partitions }) => `#${request} partitions ${partitions.join(' ')}`,
  [Tag.differ]: ({ request, partitions }) => {
    const words = groups(partitions, 3).map(
      ([partition, , children]) => `${partition as number}${(children as Uint8Array).length === 0 ? ' equal' : ''}`,
    );
    return `#${request} ${words.join(', ')}`;
  },
  [Tag.descend]: ({ request, partition, level, nodes }) => `#${request} partition ${partition} level ${level} nodes ${nodes.join(' ')}`,
  [Tag.list]: ({ request, leaves }) => {
    const words = [...each<Leaf>(leaves, 4)].map(([partition, leaf, above, have]) => {
      const place = `${partition === null ? '' : `${partition}/`}${leaf}`;
      return `${place}${above === null ? '' : ` above ${version(above)}`}${have === null ? '' : ` beside ${have.length / 2}`}`;
    });
    return `#${request} ${words.join(', ')}`;
  },
  [Tag.listed]: ({ request, news, others }) => `#${request} ${entries(news)}; ${listed(others)}`,
  [Tag.pull]: (fields) => `#${fields.request} ${keys(fields.keys)}`,
  [Tag.pulled]: (fields) => `#${fields.request} ${entries(fields.entries)}`,
  [Tag.fetch]: ({ request, partitions, after }) => (
    `#${request} partitions ${partitions.join(' ')}${after === null ? '' : ` after ${key(after)}`}`),
  [Tag.fetched]: ({ request, block, finished, declined }) => (
    `#${request} ${block.length} bytes, ${finished} finished${declined.length === 0 ? '' : `, declined ${declined.join(' ')}`}`),
  [Tag.repair]: (fields) => entries(fields.entries),
};

const clients: Says = {
  [Tag.grant]: ({ first, count }) => `numbers ${first} to ${first + count - 1}`,
  [Tag.failed]: ({ request, code, message }) => `#${request} ${code}: ${message}`,
  [Tag.get]: (fields) => `#${fields.request} ${keys(fields.keys)}`,
  [Tag.read]: (fields) => `#${fields.request} ${keys(fields.keys)}`,
  [Tag.values]: ({ request, versionsAndValues }) => {
    return `#${request} ${found(versionsAndValues).map(([at, bytes]) => `${version(at)} ${value(bytes)}`).join(', ')}`;
  },
  [Tag.commit]: ({ request, number, lease, body: bytes, operations: all }) => {
    return `#${request} number ${number}${lease === 0 ? '' : ` turn ${lease}`} ${body(bytes)} ${operations(all)}`;
  },
  [Tag.committed]: (fields) => `#${fields.request} ${version(fields.version)}`,
  [Tag.aborted]: ({ request, reason, key: name, value: clash, lease }) => {
    const why = `#${request} ${nameOf(AbortReason, reason)}${name === null ? '' : ` ${key(name)}`}`;
    return `${why}${clash === null ? '' : ` ${value(clash)}`}${lease === 0 ? '' : `, turn ${lease}`}`;
  },
  [Tag.settle]: (fields) => `#${fields.request} ${formatTxnId(fields)} ${fields.commit ? 'commit' : 'abort'}`,
  [Tag.resolve]: (fields) => `#${fields.request} ${formatTxnId(fields)}`,
};

const members: Says = {
  [Tag.notice]: ({ key: name, version: at, value: bytes }) => (
    name === viewKey && bytes !== null ? viewInWords(bytes) : `${key(name)}@${version(at)}`),
  [Tag.view]: ({ view }) => String((view as { epoch: number }).epoch),
  [Tag.viewIs]: ({ request, view }) => `#${request} ${viewInWords(view)}`,
  [Tag.report]: ({ epoch, needs, copied, outOfSync, unsettled, blocked }) => {
    const lists = Object.entries({ copied, 'out of sync': outOfSync, unsettled, blocked }).filter(([, { length }]) => length > 0);
    return [`in epoch ${epoch}`, `needs ${needs}`, ...lists.map(([what, partitions]) => `${what} ${partitions.join(' ')}`)].join(', ');
  },
};

const cell = (content: Cell): string => (typeof content === 'number' ? '' : `=${content === EXPIRED ? 'expired' : value(content)}`);
const page = (packed: PackedRows): string => rows(unpackRows(packed));
const rows = (flat: Rows): string =>
  `{${[...each<[Key, Version, Cell]>(flat, 3)].map(([name, at, content]) => `${key(name)}@${version(at)}${cell(content)}`).join(', ')}}`;
const flags = (bits: number): string => Object.entries(RangeFlag).map(([name, bit]) => ((bits & bit) === 0 ? '' : `, ${name}`)).join('');
const onFrom = (next: Key | null): string => (next === null ? '' : `, on from ${key(next)}`);

const ranges: Says = {
  [Tag.range]: (fields) => {
    const { request, at, limit } = fields;
    return `#${request} ${range(fields)} ${at === NEWEST ? 'now' : `at ${version(at)}`}, ${limit} rows${flags(fields.flags)}`;
  },
  [Tag.getAt]: (fields) => `#${fields.request} ${keys(fields.keys)} at ${version(fields.at)}`,
  [Tag.watch]: (fields) => `#${fields.request} ${range(fields)} since ${version(fields.since)}${onFrom(fields.resume)}`,
  [Tag.ranged]: (fields) => `#${fields.request} at ${version(fields.at)}: ${fields.count} ${page(fields.rows)}${onFrom(fields.next)}`,
  [Tag.scan]: (fields) => {
    const { request, at, isNewest, since, resume, limit } = fields;
    const when = `at ${version(at)}${isNewest ? ' or later' : ''}${since === null ? '' : ` since ${version(since)}`}`;
    return `#${request} ${range(fields)} ${when}${onFrom(resume)}, ${limit} rows${flags(fields.flags)}`;
  },
  [Tag.scanned]: ({ request, at, upTo, rows: packed, next, unsure, gone, readableFrom }) => [
    `#${request} at ${version(at)}${upTo === at ? '' : ` up to ${version(upTo)}`} ${page(packed)}${onFrom(next)}`,
    ...unsure.length === 0 ? [] : [`unsure of ${unsure.join(' ')}`],
    ...gone.length === 0 ? [] : [`has ${gone.join(' ')} only from ${version(readableFrom)}`],
  ].join(', '),
  [Tag.readLocal]: (fields) => `#${fields.request} ${fields.keys.map(key).join(', ') || range(fields)} within ${fields.staleMs} ms`,
  [Tag.localRows]: ({ request, at, least, rows: packed }) => `#${request} at ${version(at)}, from ${version(least)} ${page(packed)}`,
  [Tag.listen]: (fields) => `#${fields.request} ${range(fields)} since ${version(fields.since)}`,
  [Tag.heard]: (fields) => `#${fields.request} ${version(fields.version)}`,
  [Tag.hold]: ({ at, isBackup }) => `${version(at)}${isBackup ? ' for a backup' : ''}`,
  [Tag.confirmAt]: ({ request, keys: all, versions, at }) => (
    `#${request} ${all.map((name, i) => `${key(name)}@${version(versions[i] ?? 0)}`).join(', ')} up to ${version(at)}`),
  [Tag.recall]: ({ request, partitions, from, keysAndVersions }) => {
    const wanted = [...each<[Key, Version]>(keysAndVersions, 2)].map(([name, at]) => `, ${key(name)} below ${version(at)}`);
    return `#${request} partitions ${partitions.join(' ')} from ${version(from)}${wanted.join('')}`;
  },
  [Tag.recalled]: ({ request, readableFrom, rows: flat, done }) => (
    `#${request} from ${readableFrom.map(version).join(' ')} ${rows(flat)}, ${done} keys done`),
};

const says: Says = { ...commit, ...ranges, ...healing, ...clients, ...members };

/** They come all the time and tell nothing. */
const chatter: ReadonlySet<Tag> = new Set([Tag.ping, Tag.pong]);

/** The messages of a frame; null if there is nothing worth telling in it. */
export function frameInWords(frame: Uint8Array): string | null {
  const messages = messagesIn(frame).filter(([tag]) => !chatter.has(tag));
  return messages.length === 0 ? null : messages.map(messageInWords).join('  +  ');
}

export function messageInWords(message: Message): string {
  const say = says[message[0]] as ((fields: Fields<Message>) => string) | undefined;
  const [tag, ...fields] = message;
  return `${tagNames.get(tag)} ${say === undefined ? fields.map(field).join(' ') : say(fieldsOf(message))}`.trimEnd();
}

function field(part: unknown): string {
  if (part instanceof Uint8Array) return `<${part.length} bytes>`;
  return JSON.stringify(part) ?? 'nothing';
}
