/** A driver for unstorage, the storage of Nuxt and Nitro. */
import type { Driver, StorageValue } from 'unstorage';
import { open, type OpenOptions } from '../index.ts';
import { emitWarning } from '../wire/warnings.ts';
import { Items, LazyDatabase, type AdapterOptions, type DatabaseSource } from './items.ts';
import { checkAdapterOptions } from './options.ts';

export interface DriverOptions extends AdapterOptions {
  /** The default time to live, in seconds as everywhere in unstorage. Without it, items do not expire. */
  ttl?: number | undefined;
  /** Stores each key as `base:key`, so that several mounts can share a prefix. */
  base?: string | undefined;
  /** `true` stores keys without the base. `false` turns off the warning about items outside the base. */
  ignoreBase?: boolean | undefined;
  /** Writes have no effect. */
  readOnly?: boolean | undefined;
  /** `clear` has no effect. */
  noClear?: boolean | undefined;
}

const optionTypes: Record<keyof DriverOptions, string> = {
  prefix: 'string',
  ttl: 'number or string',
  base: 'string',
  ignoreBase: 'boolean',
  readOnly: 'boolean',
  noClear: 'boolean',
};

/** Each check costs a read, and a cache misses often. */
const checkedMissesMax = 100;

/** 0.3.0 ignored `base`. Returns a function for a read that found nothing, which warns once if it finds something without the base. */
function missChecker({ base, ignoreBase }: DriverOptions): (isOutside: () => Promise<boolean>) => Promise<void> {
  let checksLeft = base && ignoreBase === undefined ? checkedMissesMax : 0;
  let hasWarned = false;
  return async (isOutside) => {
    // The read itself has succeeded, so a failed check must not reject it.
    if (hasWarned || checksLeft-- <= 0 || !(await isOutside().catch(() => false)) || hasWarned) return;
    hasWarned = true;
    emitWarning(
      `The unstorage driver found nothing under the base ${base}, but matching items exist outside it. ` +
        'If version 0.3.0 stored them, set ignoreBase: true. If they belong to another mount, set ignoreBase: false.',
      'DTP_UNSTORAGE_BASE',
    );
  };
}

/** Creates an unstorage driver on an open database. */
export function driver(db: DatabaseSource, options: DriverOptions = {}): Driver<DriverOptions> {
  checkAdapterOptions('The unstorage driver', options, optionTypes);
  const root = options.base && options.ignoreBase !== true ? options.base.replace(/:?$/, ':') : '';
  const writes = options.readOnly !== true;
  const items = new Items(db, [options.prefix ?? 'unstorage']);
  const stops = new Set<() => Promise<void>>();
  const checkMiss = missChecker(options);
  const get = async (key: string): Promise<StorageValue> => {
    const item = await items.get(root + key);
    if (item === undefined) await checkMiss(() => items.has(key));
    return (item?.value ?? null) as StorageValue;
  };
  const set = async (key: string, value: unknown, { ttl = options.ttl }: DriverOptions = {}): Promise<void> => {
    if (writes) await items.set(root + key, value, ttl ? ttl * 1_000 : undefined);
  };
  return {
    name: 'dtp-cluster',
    options,
    hasItem: async (key) => {
      const isPresent = await items.has(root + key);
      if (!isPresent) await checkMiss(() => items.has(key));
      return isPresent;
    },
    getItem: async (key) => {
      const value = await get(key);
      return value instanceof Uint8Array ? Buffer.from(value).toString() : value;
    },
    getItemRaw: async (key) => {
      const value = await get(key);
      return value instanceof Uint8Array ? Buffer.from(value) : value;
    },
    setItem: set,
    setItemRaw: (key, value, each) => set(key, value instanceof ArrayBuffer ? new Uint8Array(value) : value, each),
    removeItem: async (key) => {
      if (writes) await items.delete(root + key);
    },
    getMeta: async (key) => {
      const expiresAt = (await items.get(root + key))?.expiresAt;
      return expiresAt === undefined ? {} : { ttl: Math.max(0, Math.ceil((expiresAt.getTime() - Date.now()) / 1_000)) };
    },
    getKeys: async (base = '') => {
      const names = await items.names(root + base);
      if (names.length === 0) await checkMiss(() => items.hasAny(base));
      return names.map((name) => name.slice(root.length));
    },
    clear: async (base = '') => {
      if (writes && options.noClear !== true) await items.clear(root + base);
    },
    watch: async (callback) => {
      const stop = await items.watch((name, isDeleted) => {
        if (name.startsWith(root)) void callback(isDeleted ? 'remove' : 'update', name.slice(root.length));
      });
      stops.add(stop);
      return () => {
        stops.delete(stop);
        return stop();
      };
    },
    dispose: async () => void (await Promise.all([...stops].map((stop) => stop()))),
  };
}

export interface ConfiguredDriverOptions extends DriverOptions {
  /** The first argument of `open`. */
  location: string | readonly string[];
  /** Its second argument. */
  open?: OpenOptions | undefined;
}

/** The driver that the configuration of Nuxt or Nitro names. It opens the database at its first use, and closes it. */
export default function configuredDriver(given: ConfiguredDriverOptions): Driver<DriverOptions> {
  const { location, open: openOptions, ...options } = given;
  // Nitro passes the driver's own name too.
  Reflect.deleteProperty(options, 'driver');
  // A build creates the driver too, and must not create the database.
  const db = new LazyDatabase(() => open(location, openOptions));
  const mounted = driver(db, options);
  return {
    ...mounted,
    async dispose() {
      await mounted.dispose?.();
      await db.close();
    },
  };
}
