import { beforeEach, expect, it } from 'vitest';
import type { Message } from '../../../client/wire/messages/messages.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { reservedKey } from '../../../client/wire/placement/reserved-keys.ts';
import { Notices } from '../../../node/reserved/notices.ts';
import type { Notice } from '../../../node/store/notice-rows.ts';
import { viewOf } from '../commit/topologies.ts';

const line = reservedKey('line');
const view = reservedKey('view');
const bytes = (text: string): Uint8Array => Buffer.from(text);

/** Nodes whose messages arrive immediately, unless they are cut off. */
class Stage {
  readonly nodes = new Map<string, Notices>();
  readonly kept = new Map<string, Notice[]>();
  readonly cut = new Set<string>();
  said = 0;

  constructor(ids: readonly string[]) {
    for (const id of ids) this.start(id);
  }

  start(id: string): void {
    const rows = this.kept.get(id) ?? [];
    this.kept.set(id, rows);
    this.nodes.set(
      id,
      new Notices({
        topology: { self: id, view: viewOf(3) },
        outbox: { send: (to, message) => this.#send(id, to, message), isUp: () => true },
        rows: { read: () => [...rows], keep: (notice) => void rows.push(notice), listen: () => {} },
      }),
    );
  }

  meet(a: string, b: string): void {
    this.nodes.get(a)?.peerUp(b);
    this.nodes.get(b)?.peerUp(a);
  }

  known(id: string, key = line): string | undefined {
    const notice = this.nodes.get(id)?.get(key);
    if (notice === undefined) return undefined;
    return `${notice.version} ${notice.value === null ? 'deleted' : Buffer.from(notice.value).toString()}`;
  }

  #send(from: string, to: string, message: Message): boolean {
    if (this.cut.has(from) || this.cut.has(to)) return false;
    this.said++;
    if (message[0] === Tag.holding) this.nodes.get(to)?.onHolding(from, message);
    if (message[0] === Tag.notice) this.nodes.get(to)?.onNotice(from, message);
    return true;
  }
}

let stage: Stage;
beforeEach(() => void (stage = new Stage(['n1', 'n2', 'n3'])));

it('a version that one node learns reaches all nodes, and they store it', () => {
  stage.nodes.get('n1')?.learn(line, 5, bytes('a'));
  expect(['n1', 'n2', 'n3'].map((id) => stage.known(id))).toEqual(['5 a', '5 a', '5 a']);
  stage.start('n3');
  expect(stage.known('n3')).toBe('5 a');
});

it('an older version does not replace a newer one, and is not forwarded', () => {
  stage.nodes.get('n1')?.learn(line, 5, bytes('b'));
  const { said } = stage;
  stage.nodes.get('n2')?.learn(line, 4, bytes('a'));
  stage.nodes.get('n2')?.learn(line, 5, bytes('b'));
  expect([stage.said, stage.known('n2'), stage.known('n3')]).toEqual([said, '5 b', '5 b']);
  stage.nodes.get('n2')?.learn(line, 6, null);
  expect(stage.known('n1')).toBe('6 deleted');
});

it('connecting nodes exchange their newer versions, even if one has none yet', () => {
  stage.cut.add('n3');
  stage.nodes.get('n1')?.learn(line, 5, bytes('a'));
  stage.cut.delete('n3');
  stage.meet('n2', 'n3');
  expect(stage.known('n3')).toBe('5 a');
  stage.cut.add('n3');
  stage.nodes.get('n1')?.learn(line, 7, bytes('c'));
  stage.nodes.get('n3')?.learn(view, 6, bytes('v'));
  stage.cut.delete('n3');
  stage.meet('n1', 'n3');
  for (const id of ['n1', 'n2', 'n3']) expect([stage.known(id), stage.known(id, view)]).toEqual(['7 c', '6 v']);
});

it('an empty node gets every key, although it learns one between connecting and the peer’s list', () => {
  stage.cut.add('n3');
  stage.nodes.get('n1')?.learn(line, 5, bytes('a'));
  stage.cut.delete('n3');
  stage.nodes.get('n3')?.peerUp('n1');
  stage.nodes.get('n3')?.learn(reservedKey('access'), 4, bytes('users'));
  stage.nodes.get('n1')?.peerUp('n3');
  expect(stage.known('n3')).toBe('5 a');
});

it('nodes without any versions send nothing', () => {
  stage.meet('n1', 'n2');
  expect(stage.said).toBe(0);
});

it('a stored value does not retain the bytes of its frame', () => {
  const frame = Buffer.from('a frame with a value in it');
  stage.nodes.get('n1')?.learn(line, 1, frame.subarray(15, 20));
  frame.fill(0);
  expect(stage.known('n1')).toBe('1 value');
});
