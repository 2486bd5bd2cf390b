/** Access to the fields of a message by name: `fieldsOf(message).view` instead of `message[9]`. */
import { declarations, Tag, type Commit, type Message } from './messages.ts';

type Declarations = typeof declarations;
type FieldsByTag = { [N in keyof Declarations as Declarations[N]['tag']]: Declarations[N]['fields'] };
type NameOf<K extends Tag, At> = At extends keyof FieldsByTag[K]
  ? FieldsByTag[K][At] extends readonly [infer Name extends string, unknown]
    ? Name
    : never
  : never;

export type Fields<M extends Message> = M extends readonly [infer K extends Tag, ...infer Values]
  ? { readonly [At in keyof Values & `${number}` as NameOf<K, At>]: Values[At] }
  : never;

/** By tag, in wire order. */
export const fieldNames = Object.fromEntries<readonly string[]>(
  Object.values(declarations).map(({ tag, fields }) => [tag, fields.map(([name]) => name)]),
) as Readonly<Record<Tag, readonly string[]>>;

const values = Symbol('values');

/**
 * Builds a class with a getter per field. Creating an instance costs a third as much as copying the message into an
 * object.
 */
function readerOf(fields: readonly string[]): new (message: Message) => object {
  class Reader {
    declare readonly [values]: Message;

    constructor(message: Message) {
      this[values] = message;
    }
  }
  fields.forEach((name, i) => {
    Object.defineProperty(Reader.prototype, name, {
      get(this: Reader): unknown {
        return this[values][i + 1];
      },
    });
  });
  return Reader;
}

const readers = new Map(Object.entries(fieldNames).map(([tag, fields]) => [Number(tag), readerOf(fields)]));

/** The fields are getters on the message, so the result can't be spread into another object. */
export function fieldsOf<M extends Message>(message: M): Fields<M> {
  if (message[0] === Tag.commit) return fieldsOfCommit(message) as Fields<M>;
  const Reader = readers.get(message[0]) as new (message: Message) => object;
  return new Reader(message) as Fields<M>;
}

/** A node reads each commit about ten times. V8 inlines this literal, but not the getters, whose code all messages share. */
function fieldsOfCommit(commit: Commit): Fields<Commit> {
  const { 1: request, 2: deadlineMs, 3: number, 4: epoch, 5: protocol, 6: lease, 7: wantTurn } = commit;
  return { request, deadlineMs, number, epoch, protocol, lease, wantTurn, body: commit[8], operations: commit[9] };
}

const noNames = Object.freeze({});

/** The map of named extensions that may follow a message's fields, from protocol version 2 on. It is not validated. */
export function namesOf(message: Message): Readonly<Record<string, unknown>> {
  return (message[fieldNames[message[0]].length + 1] ?? noNames) as Record<string, unknown>;
}

export function addNames<M extends Message>(message: M, names: Readonly<Record<string, unknown>>): M {
  if (message.length === fieldNames[message[0]].length + 1) return [...message, names] as unknown as M;
  return [...withoutNames(message), { ...namesOf(message), ...names }] as unknown as M;
}

/** Strips the named extensions, which protocol version 1 does not support. */
export function withoutNames(message: Message): Message {
  const { length } = fieldNames[message[0]];
  return message.length > length + 1 ? (message.slice(0, length + 1) as Message) : message;
}
