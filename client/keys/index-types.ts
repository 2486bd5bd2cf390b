/** The types with which the compiler checks the paths of declared indexes, and the values of their lookups. */
import type { IndexBounds, IndexFunction, IndexPart } from './indexes.ts';

type Collection = readonly unknown[] | ReadonlySet<unknown>;

/** The members of a type that a path can lead through. */
type Objects<T> = T extends IndexPart | Collection | ReadonlyMap<unknown, unknown>
  ? never
  : T extends object
    ? T
    : never;

type Children<T> = T extends unknown
  ? { [K in keyof T]-?: unknown extends T[K] ? never : Objects<T[K]> }[keyof T]
  : never;

/** A recursive type has endlessly many paths, so those into one, or into a very deep one, are not checked. */
type PathsInto<T, Wanted> = unknown extends T
  ? string
  : [Children<Children<Children<Children<Objects<T>>>>>] extends [never]
    ? PathsOf<Objects<T>, Wanted>
    : string;

type PathsOf<T, Wanted> = T extends unknown
  ? {
      [K in keyof T & string]-?: K extends `${string}.${string}`
        ? never
        : | (unknown extends T[K] ? K : [Extract<T[K], Wanted>] extends [never] ? never : K)
          | `${K}.${PathsInto<T[K], Wanted>}`;
    }[keyof T & string]
  : never;

/** The name of a field that holds `Wanted`, or a path to one, such as `address.city`. */
export type FieldName<Value, Wanted = IndexPart> = unknown extends Value ? string : PathsOf<Objects<Value>, Wanted>;

export type IndexField<Value> = FieldName<Value> | { readonly lowerCase: FieldName<Value, string> };

/** One field, several for a compound value, or `each` for one entry per element of an array or a set. */
export type IndexFields<Value> =
  | IndexField<Value>
  | readonly [IndexField<Value>, ...IndexField<Value>[]]
  | {
      readonly each: FieldName<
        Value,
        readonly (IndexPart | null | undefined)[] | ReadonlySet<IndexPart | null | undefined>
      >;
    };

export type IndexDefinition<Value> = IndexFunction<Value> | IndexFields<Value>;

type TypeAt<T, Path> = unknown extends T
  ? unknown
  : T extends unknown
    ? Path extends keyof T
      ? T[Path]
      : Path extends `${infer Name extends keyof T & string}.${infer Rest}`
        ? TypeAt<T[Name], Rest>
        : never
    : never;

/** A `Date` is indexed as a number. */
type PartFor<T> = unknown extends T
  ? IndexPart
  : T extends Date
    ? Date | number
    : T extends Uint8Array
      ? Uint8Array
      : Extract<T, IndexPart>;

type ElementOf<T> = T extends readonly (infer Element)[] | ReadonlySet<infer Element> ? Element : T;

type PartOfField<Value, Field> = Field extends { readonly lowerCase: infer Path }
  ? string | Exclude<PartFor<TypeAt<Value, Path>>, string>
  : PartFor<Field extends { readonly each: infer Path } ? ElementOf<TypeAt<Value, Path>> : TypeAt<Value, Field>>;

type DeclaredNames<By> = { [Name in keyof By]-?: [By[Name]] extends [IndexFields<unknown>] ? Name : never }[keyof By];

/** By the name of each declared index, the types of the parts of its value. */
export type IndexTypes<Value, By> = [DeclaredNames<By>] extends [never]
  ? unknown
  : {
      [Name in DeclaredNames<By>]: By[Name] extends infer Fields extends readonly unknown[]
        ? { -readonly [I in keyof Fields]: PartOfField<Value, Fields[I]> }
        : [PartOfField<Value, By[Name]>];
    };

type OnField<Value, Name> =
  | Name
  | { readonly each: Name }
  | { readonly lowerCase: Name }
  | readonly [Name | { readonly lowerCase: Name }, ...IndexField<Value>[]];

/**
 * After `space<User>`, the compiler infers nothing more, so it does not know which fields an index has. It does know that `by` fits
 * this type, in which at least one index has the name of a field, and all such indexes start with their field.
 */
export type IndexesOnOwnFields<Value> = {
  [Name in keyof Value]-?: Readonly<Record<Name, OnField<Value, Name>>>;
}[keyof Value] & { readonly [Name in keyof Value]?: OnField<Value, Name> };

export type TypesOfOwnFields<Value> = {
  [Name in keyof Value & string]: [PartOfOwnField<PartFor<ElementOf<Value[Name]>>>, ...IndexPart[]];
};

/** The index may be lower-cased. */
type PartOfOwnField<Part> = Part extends string ? string : Part;

/** The arguments of `equals`: at least the first part. */
export type FirstParts<Parts extends readonly unknown[]> = Parts extends readonly [infer First, ...infer Rest]
  ? [First] | [First, ...FirstParts<Rest>]
  : Parts extends readonly []
    ? never
    : Parts;

/** A range may start or end at a string or a number that no row can have. */
type BoundFor<Part> = Part extends string ? string : Part extends number ? number : Part extends bigint ? bigint : Part;

/** The arguments of `range`: any first parts, and bounds for the next one. */
export type RangeParts<Parts extends readonly unknown[]> = Parts extends readonly [infer First, ...infer Rest]
  ? [bounds: IndexBounds<BoundFor<First>>] | [First, ...RangeParts<Rest>]
  : Parts extends readonly []
    ? never
    : [...parts: IndexPart[], bounds: IndexBounds];
