/** The types of tenants and of their spaces. data/tenants/tenant.ts defines them. */
import type { IndexDefinition, IndexesOnOwnFields, IndexTypes, TypesOfOwnFields } from './index-types.ts';
import type { IndexFunction } from './indexes.ts';
import type { PlainPart } from './key-parts.ts';
import type { Key } from './keys.ts';
import type { Schema } from './schema.ts';
import type { KeyMaker, Lookups, Parts, Selecting, SpaceOptions, TypedKey } from './space.ts';

/** Selects the rows of one tenant in all of its spaces. It is also the prefix for the tenant's role. */
export type TenantSelector<Id extends PlainPart[] = PlainPart[]> = readonly [tenant: readonly [name: string, ...Id]];

/** The key of a row in a tenant. */
export type TenantKey<Id extends PlainPart[], RowId extends PlainPart[]> = readonly [
  tenant: readonly [name: string, ...Id],
  space: string,
  ...RowId,
];

export interface TenantSpaceOptions<
  Value,
  Name extends string = string,
  Global extends string = Name,
  Definition = IndexFunction<Value>,
> extends SpaceOptions<Value, Name, Definition> {
  /** The schema version, from 1 to 65,535. Raise it when the indexes or the meaning of rows change. Default: 1. */
  version?: number | undefined;
  /** The indexes that also span all tenants. One that is in `unique` too is unique among all of them. By default there are none. */
  global?: readonly Global[] | undefined;
}

/** A space within one tenant. It makes keys, and selects the tenant's rows of the space. */
export interface SpaceInTenant<
  Value,
  Input,
  Name extends string,
  Id extends PlainPart[],
  RowId extends PlainPart[],
  Types = unknown,
> extends KeyMaker<Value, Input, RowId, TenantKey<Id, RowId>> {
  /** The lookups within the tenant, by index name. */
  readonly by: Lookups<Value, Name, TenantKey<Id, RowId>, Types>;
}

/** A space that every tenant has. */
export interface TenantSpace<
  Value,
  Input = Value,
  Name extends string = never,
  Global extends string = never,
  Id extends PlainPart[] = PlainPart[],
  RowId extends PlainPart[] = PlainPart[],
  Types = unknown,
> {
  /** The space within one tenant: `ticket.in('acme')(17)` is the key `[['org', 'acme'], 'ticket', 17]`. */
  in(...id: Id): SpaceInTenant<Value, Input, Name, Id, RowId, Types>;
  /** Selects the rows of the space in all tenants. */
  readonly all: () => Parts & Selecting<Value, TenantKey<Id, RowId>>;
  /** Gives a plain key its space back, for example one from a stored value. A key outside the space is refused. */
  from(key: Key): TypedKey<Value, Input, TenantKey<Id, RowId>>;
  /** The lookups across all tenants, by the name of a global index. */
  readonly by: Lookups<Value, Global, TenantKey<Id, RowId>, Types>;
  /** The same space, with types for the parts of its keys: `withKey<[id: number]>()`. */
  withKey<Typed extends PlainPart[]>(): TenantSpace<Value, Input, Name, Global, Id, Typed, Types>;
}

/** The tenants of one name. Called with an id, it selects one of them. */
export interface Tenant<Id extends PlainPart[] = PlainPart[]> {
  (...id: Id): TenantSelector<Id>;
  /** Defines a space in every tenant, with the arguments of `space`. */
  space<Value>(name: string): TenantSpace<Value, Value, never, never, Id>;
  space<Input, Output, Name extends string = never, Global extends Name = never, const By = unknown>(
    name: string,
    schema: Schema<Input, Output>,
    options?: TenantSpaceOptions<Output, Name, Global, IndexDefinition<Output>> & { by?: By | undefined },
  ): TenantSpace<Output, Input, Name, Global, Id, PlainPart[], IndexTypes<Output, By>>;
  space<Value, Name extends string = string, Global extends Name = Name>(
    name: string,
    options: TenantSpaceOptions<Value, Name, Global, IndexDefinition<Value>> & {
      by: IndexesOnOwnFields<NoInfer<Value>>;
    },
  ): TenantSpace<Value, Value, Name, Global, Id, PlainPart[], TypesOfOwnFields<Value>>;
  space<Value, Name extends string = string, Global extends Name = Name>(
    name: string,
    options: TenantSpaceOptions<Value, Name, Global, IndexDefinition<Value>>,
  ): TenantSpace<Value, Value, Name, Global, Id>;
}
