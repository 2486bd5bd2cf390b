/** One revision of a table: converts between its items and the rows of its space. */
import type { PlainPart } from '../../keys/key-parts.ts';
import { rowVersionOf } from '../../keys/row-version.ts';
import {
  converted,
  inSpace,
  schemaVersionFor,
  valueStored,
  type Parts,
  type SpaceDefinition,
} from '../../keys/space.ts';
import type { IndexDefinition, KeyAttribute, TableDefinition } from '../../data/spaces/table-definition.ts';
import { numberParts } from '../../data/tables/numbers.ts';
import { fieldsOf, keyValuesOf, own, rowKey, spaceOfTable } from '../../data/tables/rows.ts';
import type { Conditions } from '../../ranges/selector.ts';
import { ApiError, invalidParameter, validationError } from '../api-error.ts';
import { bytesOf, pick, scalarOf, setOwn, typeOf, type Attribute, type Item } from '../items/attributes.ts';
import { escaped, toAttribute, toFields, toItem, toValue, type Origins } from '../items/values.ts';

/** It refuses a whole transaction, whereas other invalid keys are reasons for a cancellation. */
export class EmptyKeyError extends ApiError {
  constructor({ name, type }: KeyAttribute, index?: IndexDefinition) {
    const rule = `The AttributeValue for a key attribute cannot contain an empty ${type === 'S' ? 'string' : 'binary'} value.`;
    const reason =
      index === undefined
        ? `${rule} Key: ${name}`
        : `A value specified for a secondary index key is not supported. ${rule} IndexName: ${index.name}, IndexKey: ${name}`;
    super('ValidationException', `One or more parameter values are not valid. ${reason}`);
  }
}

/** The value must have the type of the key attribute. */
export function partsOf(attribute: KeyAttribute, value: Attribute): PlainPart[] {
  const text = value[attribute.type] as string;
  if (text === '') throw new EmptyKeyError(attribute);
  return attribute.type === 'N' ? numberParts(text) : [attribute.type === 'S' ? text : bytesOf(text)];
}

export function hasKey(item: Item, key: readonly KeyAttribute[]): boolean {
  return key.every(({ name, type }) => own(item, name)?.[type] !== undefined);
}

export class Table {
  readonly name: string;
  readonly definition: TableDefinition;
  readonly space: SpaceDefinition;
  readonly keyNames: readonly string[];
  /** Without those that are being deleted. */
  readonly indexes: readonly IndexDefinition[];

  constructor(definition: TableDefinition, application: SpaceDefinition | undefined) {
    this.name = definition.name;
    this.definition = definition;
    this.space = { ...spaceOfTable(definition, application), isOfGateway: true };
    this.keyNames = definition.key.map(({ name }) => name);
    this.indexes = definition.indexes.filter(({ status }) => status !== 'DELETING');
  }

  /** Selects all rows of the table, without the schema. It may include rows whose keys have another shape. */
  get rows(): Conditions<Parts> {
    return this.keyNames.length === 1 ? { prefix: [this.name] } : { startsWith: [[this.name]] };
  }

  /** For the `Key` of a request. */
  keyOf(key: Item): Parts {
    if (Object.keys(key).length !== this.keyNames.length || !hasKey(key, this.definition.key))
      throw validationError('The provided key element does not match the schema');
    return this.keyOfItem(key);
  }

  keyOfItem(item: Item): Parts {
    const groups = this.definition.key.map((attribute) => {
      const { name, type } = attribute;
      const value = own(item, name);
      if (value === undefined) throw invalidParameter(`Missing the key ${name} in the item`);
      if (value[type] === undefined)
        throw invalidParameter(`Type mismatch for key ${name} expected: ${type} actual: ${typeOf(value)}`);
      return partsOf(attribute, value);
    });
    return inSpace(this.space, rowKey(this.name, groups));
  }

  /** An attribute that an update takes over from `before` is accepted, since it may be older than the index. */
  checkIndexKeys(item: Item, before?: Item): void {
    for (const index of this.indexes) {
      for (const attribute of index.key) {
        const { name, type } = attribute;
        const value = own(item, name);
        if (value === undefined || value === own(before, name)) continue;
        if (value[type] === undefined)
          throw invalidParameter(
            `Type mismatch for Index Key ${name} Expected: ${type} Actual: ${typeOf(value)} IndexName: ${index.name}`,
          );
        if (scalarOf(value) === '') throw new EmptyKeyError(attribute, index);
      }
    }
  }

  /** A row that was read with a plain key, after the migration functions and before the schema. It may change the row's value. */
  converted(key: Parts, row: { readonly value: unknown }): unknown {
    return converted(inSpace(this.space, [...key]), row.value, rowVersionOf(row));
  }

  /** What the application reads for a row. `stored` is the result of `converted`. */
  visible(key: Parts, row: { readonly value: unknown }, stored: unknown): unknown {
    const own = schemaVersionFor(this.space);
    const ofRow = rowVersionOf(row);
    return valueStored(inSpace(this.space, [...key]), stored, ofRow.version > own.version ? ofRow : own);
  }

  /** Undefined if the row is not part of the table. */
  itemOf(key: Parts, value: unknown, origins?: Origins): Item | undefined {
    const keyValues = keyValuesOf(this.definition, key);
    if (keyValues === undefined) return undefined;
    const item = toItem(fieldsOf(value) ?? { $value: value }, origins);
    this.keyNames.forEach((name, i) => setOwn(item, name, toAttribute(keyValues[i])));
    return item;
  }

  /** `old` is the value that the item replaces. */
  valueOf(item: Item, old: unknown, origins?: Origins): unknown {
    const names = Object.keys(item).filter((name) => !this.keyNames.includes(name));
    const oldFields = fieldsOf(old);
    if (names.length === 1 && names[0] === '$value' && oldFields === undefined) {
      const value = toValue(item.$value!, old, origins);
      if (fieldsOf(value) === undefined) return value;
    }
    const fields = toFields(pick(item, names), oldFields ?? (old === undefined ? old : { $value: old }), origins);
    // Applications often repeat the key in the value. The key attribute hides that property, so no request can mean to remove it.
    for (const name of this.keyNames) if (own(oldFields, name) !== undefined) setOwn(fields, name, oldFields?.[name]);
    return escaped(fields);
  }

  /** The attributes that identify an item in the table or in an index. */
  keyNamesIn(index: IndexDefinition | undefined): string[] {
    return [...new Set([...(index?.key.map(({ name }) => name) ?? []), ...this.keyNames])];
  }

  /** Undefined for all attributes. */
  projectedNames(index: IndexDefinition | undefined): string[] | undefined {
    if (index === undefined || index.projection === 'ALL') return undefined;
    return [...this.keyNamesIn(index), ...(index.included ?? [])];
  }

  /** What the index shows of the item. Undefined if the item is not in it. */
  inIndex(index: IndexDefinition, item: Item | undefined): Item | undefined {
    if (item === undefined || !hasKey(item, index.key)) return undefined;
    const names = this.projectedNames(index);
    return names === undefined ? item : pick(item, names);
  }
}
