/** Writes the cluster's members into a configuration file, preserving all other content and comments. */
import { readFileSync, realpathSync } from 'node:fs';
import {
  parse,
  type ArrayNode,
  type DocumentNode,
  type Node,
  type ObjectNode,
  type StringNode,
} from '@humanwhocodes/momoa';
import type { Shape } from '../../wire/placement/full-view.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import { ClusterFile } from '../../config/cluster-file.ts';
import { ClusterFileError } from '../../config/fault.ts';
import { replaceFile } from '../../files/replace-file.ts';

type Members = Pick<Shape, 'members' | 'replicationFactor'>;

/** @throws ClusterFileError */
export function writeMembers(file: string, shape: Members): void {
  const { nodes, hasTlsUrls } = new ClusterFile(file);
  const ids = nodes.map(({ id }) => id);
  const members = shape.members.map((member) => ({ ...member, url: withScheme(member.url, hasTlsUrls) }));
  try {
    const text = new TextDecoder().decode(readFileSync(file));
    const written = withMembers(text, ids, { ...shape, members });
    if (written !== text) replaceFile(realpathSync(file), written);
  } catch (error) {
    throw new ClusterFileError(
      `${file}: can’t be written: ${(error as Error).message}. Specify a writable copy with --config.`,
    );
  }
}

/** `ids` are the nodes currently listed in `text`. */
function withMembers(text: string, ids: readonly string[], { members, replicationFactor }: Members): string {
  const draft = new Draft(text);
  const list = (): ArrayNode => valueOf(draft.root, 'nodes') as ArrayNode;
  const nodes = (): ObjectNode[] => list().elements.map(({ value }) => value as ObjectNode);
  const nodeOf = (id: string): ObjectNode =>
    nodes().find((node) => (valueOf(node, 'id') as StringNode).value === id) as ObjectNode;
  for (const { id, url, weight, zone, region = null, machine = null } of members) {
    if (!ids.includes(id)) draft.append(nodes().at(-1) as Node, `{ "id": "${id}" }`);
    draft.set(nodeOf(id), 'url', url, undefined);
    draft.set(nodeOf(id), 'weight', weight, 1);
    draft.set(nodeOf(id), 'zone', zone, null);
    draft.set(nodeOf(id), 'region', region, null);
    draft.set(nodeOf(id), 'machine', machine, null);
  }
  for (const id of ids) if (!members.some((member) => member.id === id)) draft.remove(nodeOf(id));
  draft.set(draft.root, 'replicationFactor', replicationFactor, Math.min(3, members.length));
  return draft.text;
}

function valueOf({ members }: ObjectNode, key: string): Node | undefined {
  return members.find(({ name }) => name.type === 'String' && name.value === key)?.value;
}

/** Each edit invalidates the syntax nodes previously obtained from `root`. */
class Draft {
  text: string;

  constructor(text: string) {
    this.text = text;
  }

  get root(): ObjectNode {
    return this.#document.body as ObjectNode;
  }

  /** A missing key is not added if the value is the default. */
  set(object: ObjectNode, key: string, value: unknown, byDefault: unknown): void {
    const present = valueOf(object, key);
    if (present !== undefined) this.#splice(present.loc.start.offset, present.loc.end.offset, JSON.stringify(value));
    else if (value !== byDefault) this.append(object.members.at(-1) as Node, `"${key}": ${JSON.stringify(value)}`);
  }

  /**
   * Appends after the last item of an array or object. If that item has its own line, so does the new one, and a
   * trailing comment stays with the old item.
   */
  append({ loc: { start, end } }: Node, item: string): void {
    const lineBreak = /\r?\n[ \t]*$/.exec(this.text.slice(0, start.offset))?.[0];
    const [rest = '', comma = ''] =
      lineBreak === undefined ? [] : (/^(,?)[ \t]*\/\/.*/.exec(this.text.slice(end.offset)) ?? []);
    this.#splice(
      end.offset,
      end.offset + rest.length,
      `,${rest.slice(comma.length)}${lineBreak ?? ' '}${item}${comma}`,
    );
  }

  /** Removes one of several items with its comma, and its line if that becomes empty. */
  remove({ loc: { start, end } }: Node): void {
    const tokens = (this.#document.tokens ?? []).filter(({ type }) => !type.endsWith('Comment'));
    const next = tokens.find(({ loc }) => loc.start.offset >= end.offset);
    const { loc: comma } = (
      next?.type === 'Comma' ? next : tokens.findLast(({ loc }) => loc.end.offset <= start.offset)
    ) as Node;
    this.#splice(comma.start.offset, comma.end.offset, '');
    const shift = Number(comma.start.offset < start.offset);
    const before = this.text.slice(0, start.offset - shift);
    const after = this.text.slice(end.offset - shift);
    this.text =
      (/^[ \t]*\r?\n/.test(after) ? before.replace(/\r?\n[ \t]*$/, '') : before) + after.replace(/^[ \t]+/, '');
  }

  get #document(): DocumentNode {
    return parse(this.text, { mode: 'jsonc', allowTrailingCommas: true, tokens: true });
  }

  #splice(from: number, to: number, text: string): void {
    this.text = this.text.slice(0, from) + text + this.text.slice(to);
  }
}
