/**
 * Packs consecutive messages or journal records about one coordinator's transactions into one:
 *
 *   [prepare, n1, 7, 41, …a] [prepare, n1, 7, 42, …b]   ⇄   [prepares, n1, 7, [41, …a, 42, …b]]
 *
 * A bundle is equivalent to its parts in sequence, and only sessions and the journal see bundles. Each part keeps its
 * own vote, timestamp, ballots and outcome, so the commit logic can't make one depend on another.
 */
import { Tag, type Message } from './messages.ts';

type Item = readonly [kind: number, ...fields: unknown[]];

export interface BundleShape {
  readonly single: number;
  readonly bundle: number;
  /** The number of fields per part, starting with the transaction number. An item with more fields is not bundled. */
  readonly fields: number;
}

/** The fields that all parts share: kind, coordinator, incarnation. */
const shared = 3;

export class Bundling<Single extends Item, Packed extends Item = Single> {
  readonly #bySingle: ReadonlyMap<number, BundleShape>;
  readonly #byBundle: ReadonlyMap<number, BundleShape>;

  constructor(shapes: readonly BundleShape[]) {
    this.#bySingle = new Map(shapes.map((shape) => [shape.single, shape]));
    this.#byBundle = new Map(shapes.map((shape) => [shape.bundle, shape]));
  }

  pack(items: readonly Single[]): readonly (Single | Packed)[] {
    if (items.length === 1) return items;
    const packed: Item[] = [];
    for (let at = 0; at < items.length;) {
      const first = items[at] as Item;
      const shape = this.#bySingle.get(first[0]);
      if (shape === undefined || first.length !== shared + shape.fields || !isAlike(first, items[at + 1])) {
        packed.push(first);
        at++;
        continue;
      }
      const parts: unknown[] = [];
      for (let item = items[at]; isAlike(first, item); item = items[++at]) {
        for (let field = shared; field < item.length; field++) parts.push(item[field]);
      }
      const [, node, incarnation] = first;
      packed.push([shape.bundle, node, incarnation, parts]);
    }
    return packed as (Single | Packed)[];
  }

  unpack(packed: readonly (Single | Packed)[]): Single[] {
    if (!packed.some((item) => this.#byBundle.has(item[0]))) return packed as Single[];
    const items: Item[] = [];
    for (const item of packed) {
      const shape = this.#byBundle.get(item[0]);
      if (shape === undefined) items.push(item);
      else addParts(items, item, shape);
    }
    return items as Single[];
  }
}

function addParts(items: Item[], [, node, incarnation, flat]: Item, { single, fields }: BundleShape): void {
  const parts = flat as readonly unknown[];
  for (let at = 0; at < parts.length; at += fields) {
    const item = new Array<unknown>(shared + fields);
    item[0] = single;
    item[1] = node;
    item[2] = incarnation;
    for (let field = 0; field < fields; field++) item[shared + field] = parts[at + field];
    items.push(item as unknown as Item);
  }
}

function isAlike(one: Item, other: Item | undefined): other is Item {
  if (other?.length !== one.length) return false;
  for (let field = 0; field < shared; field++) if (one[field] !== other[field]) return false;
  return true;
}

/** Used in sessions of protocol version 2. */
export const messageBundles = new Bundling<Message>([
  { single: Tag.prepare, bundle: Tag.prepares, fields: 5 },
  { single: Tag.vote, bundle: Tag.votes, fields: 5 },
  { single: Tag.accept, bundle: Tag.accepts, fields: 4 },
  { single: Tag.accepted, bundle: Tag.acceptances, fields: 3 },
  { single: Tag.decide, bundle: Tag.decisions, fields: 3 },
]);
