/**
 * The `dtp` command as docs/operations.md of the release tells it. The cluster is called `test`, has the nodes n1 to n3, and its
 * configuration is in the current directory.
 *
 * A line of `json` is an object that the command prints: fields may be added to it. `expect.any` stands for what differs from run to run.
 */
import { expect } from 'vitest';

export interface Command {
  readonly words: readonly string[];
  readonly code: number;
  /** Of standard output. */
  readonly json?: readonly unknown[];
  readonly text?: RegExp | string;
  /** Of standard error. */
  readonly error?: RegExp | Readonly<Record<string, unknown>>;
}

const aNumber: unknown = expect.any(Number);
const aString: unknown = expect.any(String);
const transaction: unknown = expect.stringMatching(/^n\d:\d+:\d+$/);
const url: unknown = expect.stringMatching(/^ws:/);
const takenAt: unknown = expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
const members = ['n1', 'n2', 'n3'];
const explained = { message: aString, advice: aString };

const typed = JSON.stringify({
  balance: { $bigint: '100' },
  opened: { $date: '2025-01-31T12:00:00.000Z' },
  raw: { $bytes: 'aGVsbG8=' },
  none: { $undefined: true },
  map: { $map: [['key', 1]] },
  set: { $set: [1, 2] },
  nan: { $number: 'NaN' },
  like: { $object: { $date: 1 } },
});
const alice = '["account","alice"]';

const values: Command[] = [
  { words: ['set', 'greeting', '"hello"'], code: 0, text: 'greeting is written\n' },
  { words: ['get', 'greeting'], code: 0, text: /hello/ },
  { words: ['get', '--string', 'greeting'], code: 0, text: 'hello\n' },
  {
    words: ['set', '--json', alice, typed],
    code: 0,
    json: [{ key: ['account', 'alice'], written: true, transaction }],
  },
  {
    words: ['get', '--json', alice, 'greeting', 'absent'],
    code: 1,
    json: [
      { key: ['account', 'alice'], found: true, value: JSON.parse(typed), version: aNumber },
      { key: 'greeting', found: true, value: 'hello', version: aNumber },
      { key: 'absent', found: false },
    ],
  },
  { words: ['set', 'a', '1', 'b', '-2'], code: 0, text: 'a is written\nb is written\n' },
  { words: ['set', '--string', 'text', '{"not":json'], code: 0 },
  { words: ['get', '--string', 'text'], code: 0, text: '{"not":json\n' },
  { words: ['get', '--string', 'a'], code: 65, text: '' },
  {
    words: ['delete', '--json', 'a', 'absent'],
    code: 0,
    json: [
      { key: 'a', deleted: true, transaction },
      { key: 'absent', deleted: true, transaction },
    ],
  },
  { words: ['delete', 'b'], code: 0, text: 'b is deleted\n' },
  { words: ['get', 'b', '--timeout', '9000', '--config', 'cluster.config.json'], code: 1, text: '', error: /absent/ },
];

const equal = {
  reachable: true,
  partitions: 1_024,
  damaged: 0,
  doubtful: 0,
  misdigested: 0,
  missing: 0,
  older: 0,
  different: 0,
  bytes: 0,
};
const verified = { identical: true, divergent: [], nodes: members.map((id) => ({ id, url, ...equal, keys: aNumber })) };

/** 0.1.0 titled three of these `life`, `doubtful` and `agreed`, and printed no verdict (docs/upgrading.md). */
const columns = [
  'start ID',
  'uptime',
  'primary',
  'replica',
  'behind',
  'out of sync',
  'last in sync',
  'in flight',
  'in doubt',
  'blocked',
  'locks',
  'records',
  'tombstones',
];
const hasColumns = columns.map((name) => `(?=[^]*\\b${name}\\b)`).join('');

const looks: Command[] = [
  {
    words: ['status'],
    code: 0,
    text: new RegExp(`^${hasColumns}[A-Z]+: .*\\n\\nnode +address +state .*\\nn1 +ws:\\S+ +up +\\d+ `),
  },
  { words: ['verify', '--json', '--repair'], code: 0, json: [verified] },
  { words: ['verify', '--dry-run', '--partitions'], code: 0, text: /^All replicas are identical/m },
  { words: ['explain', '--last'], code: 0, text: /n\d:\d+:\d+/ },
  {
    words: ['explain', '--last', '1', '--json'],
    code: 0,
    json: [{ transaction, outcome: 'committed', protocol: 'dtp', version: aNumber, atMs: aNumber, tookMs: aNumber }],
  },
  {
    words: ['explain', 'n1:1:1', '--json'],
    code: 1,
    json: [
      { found: false, transaction: 'n1:1:1', events: [], nodes: members.map((node) => ({ node, clockAheadMs: 0 })) },
    ],
  },
];

const operations: Command[] = [
  {
    words: ['checkpoint', 'one', '--all', '--json'],
    code: 0,
    json: members.map((node) => ({ node, name: 'one', takenAt, bytes: aNumber, tookMs: aNumber })),
  },
  {
    words: ['checkpoint', 'one', '--node', 'n1', '--json'],
    code: 5,
    text: '',
    error: { error: { node: 'n1', code: 'point-exists', ...explained } },
  },
  { words: ['checkpoint', '--list'], code: 0, text: /^node +name +taken +size\nn1 +one +\S+ \S+ UTC +\S/ },
  {
    words: ['checkpoint', '--list', '--json', '--node', 'n2'],
    code: 0,
    json: [
      {
        nodes: [{ id: 'n2', url, reachable: true, underWay: null, points: [{ name: 'one', takenAt, bytes: aNumber }] }],
      },
    ],
  },
  {
    words: ['checkpoint', 'one', '--remove', '--node', 'n3', '--json'],
    code: 0,
    json: [{ node: 'n3', name: 'one', removed: true }],
  },
  { words: ['checkpoint', 'one', '--remove', '--node', 'n3'], code: 5 },
  { words: ['checkpoint', '--node', 'n1'], code: 0, text: /^n1: recovery point \S+ is kept/ },
  { words: ['restore', '--node', 'n1', '--from', 'one'], code: 73 },
  { words: ['node', '--id', 'n1'], code: 69 },
  { words: ['resolve', 'n1:1:1', '--abort', '--yes', '--json'], code: 5, text: '', error: /"not-blocked"/ },
];

/** In this order: each finds what it needs. */
export const commands: readonly Command[] = [...values, ...looks, ...operations];

const names = ['up', 'node', 'get', 'set', 'delete', 'status', 'verify', 'checkpoint', 'restore', 'explain', 'resolve'];

/** These change nothing, and may run at once. */
export const others: readonly Command[] = [
  { words: ['--version'], code: 0, text: /^\d+\.\d+\.\d+/ },
  { words: ['--help'], code: 0, text: new RegExp(names.map((name) => `(?=[^]*\\n  ${name} )`).join('')) },
  { words: ['help', 'get'], code: 0, text: /Exit codes:/ },
  { words: ['up', '--help'], code: 0, text: /Exit codes:/ },
  { words: ['get'], code: 64 },
  { words: ['fetch', 'x'], code: 64 },
  { words: ['set', 'x', '1', 'y'], code: 64 },
  { words: ['get', 'x', '--timeout', 'soon'], code: 64 },
  { words: ['get', 'x', '--json', '--foo'], code: 64, error: { error: { code: 'usage', message: aString } } },
  { words: ['verify', '--dry-run', '--repair'], code: 64 },
  { words: ['explain'], code: 64 },
  { words: ['explain', 'nonsense'], code: 64 },
  { words: ['explain', '--last', '501'], code: 64 },
  { words: ['checkpoint'], code: 64 },
  { words: ['checkpoint', '../x', '--all'], code: 65 },
  { words: ['resolve', 'n1:1:1'], code: 64 },
  { words: ['resolve', 'n1:1:1', '--abort'], code: 64 },
  { words: ['node', '--id', 'n9'], code: 64 },
  { words: ['restore', '--node', 'n9', '--from', 'one'], code: 64 },
  { words: ['set', 'x', 'no JSON'], code: 65 },
  { words: ['get', '[1,'], code: 65 },
  { words: ['get', 'x', '--config', 'missing.json'], code: 65 },
  {
    words: ['set', '--json', 'k'.repeat(2_000), '1'],
    code: 65,
    text: '',
    error: { error: { code: 'key-too-large', ...explained } },
  },
  {
    words: ['get', 'x', '--nodes', 'ws://127.0.0.1:1', '--timeout', '300', '--json'],
    code: 3,
    text: '',
    error: { error: { code: 'unreachable', ...explained } },
  },
];
