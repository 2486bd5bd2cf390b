/**
 * Parses JSON with comments and trailing commas. It records the position of each value and name, so that validation
 * errors can point to them.
 */
import { parse } from '@humanwhocodes/momoa';
import type { ObjectNode, ValueNode } from '@humanwhocodes/momoa';
import { placeAt } from './text.ts';
import type { Place } from './text.ts';

/** The path to a value: property names and array indexes, outermost first. */
export type Path = readonly (string | number)[];

export interface Fault {
  readonly path: Path;
  readonly message: string;
  readonly place: Place;
}

export interface Document {
  readonly content: unknown;
  /** The position of a value or its name. For a missing value, the position of the enclosing one. */
  placeOf(path: Path, what?: 'value' | 'name'): Place;
}

export type ReadDocument = { readonly document: Document } | { readonly faults: readonly Fault[] };

export function readDocument(text: string): ReadDocument {
  const reader = new Reader(text);
  let root: ValueNode;
  try {
    root = parse(text, { mode: 'jsonc', allowTrailingCommas: true }).body;
  } catch (error) {
    if (error instanceof RangeError) return { faults: [reader.fault([], 'is nested too deeply', 0)] };
    const { message, offset } = error as Error & { readonly offset: number };
    // The message ends with the position.
    return { faults: [reader.fault([], `is not JSON: ${message.replace(/ \(\d+:\d+\)$/, '')}`, offset)] };
  }
  const content = reader.read(root, []);
  if (reader.faults.length > 0) return { faults: reader.faults };
  return { document: { content, placeOf: (path, what = 'value') => reader.placeOf(path, what) } };
}

class Reader {
  readonly faults: Fault[] = [];
  readonly #text: string;
  readonly #values = new Map<string, number>();
  readonly #names = new Map<string, number>();

  constructor(text: string) {
    this.#text = text;
  }

  fault(path: Path, message: string, offset: number): Fault {
    return { path, message, place: placeAt(this.#text, offset) };
  }

  placeOf(path: Path, what: 'value' | 'name'): Place {
    const offset = (what === 'name' ? this.#names : this.#values).get(JSON.stringify(path));
    return offset === undefined && path.length > 0
      ? this.placeOf(path.slice(0, -1), 'value')
      : placeAt(this.#text, offset ?? 0);
  }

  read(node: ValueNode, path: Path): unknown {
    this.#values.set(JSON.stringify(path), node.loc.start.offset);
    switch (node.type) {
      case 'Object':
        return this.#readObject(node, path);
      case 'Array':
        return node.elements.map(({ value }, index) => this.read(value, [...path, index]));
      case 'Null':
        return null;
      case 'String':
      case 'Number':
      case 'Boolean':
        return node.value;
      // Other node types do not occur in JSONC.
      default:
        return undefined;
    }
  }

  #readObject(node: ObjectNode, path: Path): unknown {
    const entries = new Map<string, unknown>();
    for (const { name: nameNode, value } of node.members) {
      const name = nameNode.type === 'String' ? nameNode.value : nameNode.name;
      const inner = [...path, name];
      const { offset } = nameNode.loc.start;
      if (entries.has(name)) {
        const { line, column } = placeAt(this.#text, this.#names.get(JSON.stringify(inner)) ?? 0);
        this.faults.push(
          this.fault(inner, `is written twice, first in line ${line}, column ${column}; keep one of them`, offset),
        );
        continue;
      }
      this.#names.set(JSON.stringify(inner), offset);
      entries.set(name, this.read(value, inner));
    }
    // `fromEntries` defines properties instead of assigning them, which is safe for `__proto__`.
    return Object.fromEntries(entries);
  }
}
