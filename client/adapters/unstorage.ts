/** A driver for unstorage, the storage of Nuxt and Nitro. */
import type { Driver, StorageValue } from 'unstorage';
import { open, type OpenOptions } from '../index.ts';
import { Items, LazyDatabase, type AdapterOptions, type DatabaseSource } from './items.ts';
import { checkAdapterOptions } from './options.ts';

export interface DriverOptions extends AdapterOptions {
  /** The default time to live, in seconds as everywhere in unstorage. Without it, items do not expire. */
  ttl?: number | undefined;
  /** Stores each key as `base:key`, so that several mounts can share a prefix. */
  base?: string | undefined;
  /** Stores keys without the base. */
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

/** Creates an unstorage driver on an open database. */
export function driver(db: DatabaseSource, options: DriverOptions = {}): Driver<DriverOptions> {
  checkAdapterOptions('The unstorage driver', options, optionTypes);
  const root = options.base && options.ignoreBase !== true ? options.base.replace(/:?$/, ':') : '';
  const writes = options.readOnly !== true;
  const items = new Items(db, [options.prefix ?? 'unstorage']);
  const stops = new Set<() => Promise<void>>();
  const get = async (key: string): Promise<StorageValue> =>
    ((await items.get(root + key))?.value ?? null) as StorageValue;
  const set = async (key: string, value: unknown, { ttl = options.ttl }: DriverOptions = {}): Promise<void> => {
    if (writes) await items.set(root + key, value, ttl ? ttl * 1_000 : undefined);
  };
  return {
    name: 'dtp-cluster',
    options,
    hasItem: (key) => items.has(root + key),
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
    getKeys: async (base = '') => (await items.names(root + base)).map((name) => name.slice(root.length)),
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
