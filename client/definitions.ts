/** The spaces, queues, sagas and workflows among the exports of an application's module. */
import { types } from 'node:util';
import { droppedFields, pathText } from './keys/field-paths.ts';
import type { Key } from './keys/keys.ts';
import {
  isWholeSpace,
  spaceFrom,
  spaceNameOf,
  spaceOf,
  tenantSpaceNameOf,
  type Space,
  type SpaceDefinition,
} from './keys/space.ts';
import { decodeOf, encodeFor } from './keys/stored.ts';
import { selectedTenant, tenantOf } from './keys/tenant-selector.ts';
import { partsAround } from './ranges/gap.ts';
import { select, type Conditions, type Selector } from './ranges/selector.ts';
import { DtpError } from './wire/errors.ts';
import type { Handle } from './data/handle.ts';
import type { Queue } from './jobs/queue/queue.ts';
import type { SagaOutline } from './jobs/saga/state.ts';
import { tableSpace } from './data/tables/table-space.ts';
import type { AnySignals, WorkflowOutline } from './jobs/workflow/requests.ts';

export class Definitions {
  readonly spaces = new Map<string, SpaceDefinition>();
  /** By the name of the tenants, and then by the name within each. `spaces` has them too, with names such as `org/ticket`. */
  readonly tenants = new Map<string, Map<string, SpaceDefinition>>();
  readonly queues = new Map<string, Queue>();
  readonly sagas = new Map<string, SagaOutline>();
  readonly workflows = new Map<string, WorkflowOutline<unknown, unknown, AnySignals>>();
  readonly #makers = new Map<string, Space<unknown>>();
  readonly #tablesAdded = new Set<string | undefined>();

  /** Other values are left out. @throws DtpError `invalid-argument`. */
  constructor(exported: readonly unknown[] = []) {
    // The proxy of an RPC client seems to have every method.
    for (const each of exported.filter((value) => !types.isProxy(value))) {
      const { all, family, in: inTenant, feature, fn, schemas } = (each ?? {}) as Record<string, unknown>;
      if (typeof all === 'function' && typeof (family ?? inTenant) === 'function')
        add('spaces', this.spaces, spaceOf(all() as Key));
      else if (typeof fn === 'function' && schemas !== undefined) add('workflows', this.workflows, each);
      else if (feature === 'saga') add('sagas', this.sagas, each);
      else if (feature === 'queue') add('queues', this.queues, each);
    }
    for (const [name, definition] of this.spaces) {
      this.#makers.set(name, spaceFrom(definition) as Space<unknown>);
      const { tenant } = definition;
      if (tenant === undefined) continue;
      if (this.spaces.has(tenant.name))
        throw new DtpError('invalid-argument', `${tenant.name} is the name of both an exported space and of tenants.`);
      const spaces = this.tenants.get(tenant.name) ?? new Map<string, SpaceDefinition>();
      this.tenants.set(tenant.name, spaces.set(tenant.space, definition));
    }
  }

  get isEmpty(): boolean {
    return this.spaces.size + this.queues.size + this.sagas.size + this.workflows.size === 0;
  }

  /** The space as `space()` returns it. */
  space(name: string | undefined): Space<unknown> | undefined {
    return name === undefined ? undefined : this.#makers.get(name);
  }

  /** Call it before writing these keys. A space that is also a table of the gateway gets the table's indexes and time to live. */
  async addTables(db: Pick<Handle, 'get'>, keys: readonly Key[]): Promise<void> {
    for (const name of keys.map(spaceNameOf)) {
      const space = this.space(name);
      if (name === undefined || space === undefined || this.#tablesAdded.has(name)) continue;
      const table = await tableSpace(db, space).catch((error: unknown) => {
        // For a user who may not read tables, the commands refuse to leave out an index.
        if (error instanceof DtpError && (error.code === 'not-allowed' || error.details['argument'] === 'table'))
          return space;
        throw error;
      });
      this.#tablesAdded.add(name);
      this.#makers.set(name, table);
      this.spaces.set(name, spaceOf(table.all()) as SpaceDefinition);
    }
  }

  /** The same key with the schema and indexes of its space; undefined if no exported space contains it. */
  typed(key: Key): Key | undefined {
    return this.space(this.#nameOf(key))?.from(key);
  }

  #nameOf(key: Key): string | undefined {
    const name = spaceNameOf(key);
    return name !== undefined && this.tenants.has(name) ? tenantSpaceNameOf(key) : name;
  }

  /** The first field of the value that a write with this key of `typed` would not store. @throws DtpError `value-invalid`. */
  droppedField(key: Key, value: unknown): string | undefined {
    const [path] = droppedFields(value, decodeOf(key, encodeFor(key, value)));
    return path && pathText(path);
  }

  /** The same range with the definition of its space; undefined unless it lies within one exported space or one tenant. */
  typedSelector(conditions: Conditions<Key>): Selector | undefined {
    const { prefix } = conditions as { prefix?: Key };
    const [first] = Object.values(conditions) as Key[];
    const tenant = tenantOf(prefix);
    if (tenant !== undefined) {
      const spaces = this.tenants.get(tenant.family[0] as string);
      const value = { ...tenant, spaces };
      return spaces && { ...conditions, prefix: Object.defineProperty([tenant.family], selectedTenant, { value }) };
    }
    const space = this.space(this.#nameOf(prefix ?? (first as Key)));
    if (space === undefined) return undefined;
    if (isWholeSpace(prefix)) return { ...conditions, prefix: space.all };
    const { from, to } = select(conditions, 1).range;
    const isInTenant = spaceOf(space.all())?.tenant !== undefined;
    const all = isInTenant ? space.from((prefix ?? (first as Key)).slice(0, 2)) : space.all;
    const whole = select(all, 1);
    if (!partsAround(whole.range, whole.gap).some((part) => part.from <= from && to <= part.to)) return undefined;
    if (prefix === undefined) return { ...conditions, prefix: all };
    return { ...conditions, prefix: space.from(prefix) };
  }
}

// For the commands, which do not import the client's core.
export { rowVersionOf, shownVersionOf } from './keys/row-version.ts';
export { spaceNameOf, tenantSpaceNameOf, wholeSpaceNamed } from './keys/space.ts';

function add(what: string, all: Map<string, unknown>, definition: unknown): void {
  const { name } = definition as { name: string };
  if ((all.get(name) ?? definition) !== definition)
    throw new DtpError('invalid-argument', `Two exported ${what} are named ${name}.`);
  all.set(name, definition);
}
