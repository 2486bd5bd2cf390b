/** Options of adapters. Applications bring them along from their library's other stores, so an unknown one is not an error. */

/** Checks the types of the options that the adapter uses. */
export function checkAdapterOptions(adapter: string, options: object, types: Readonly<Record<string, string>>): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`The options of ${adapter} must be an object, not ${String(options)}.`);
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    if (value === undefined || value === null || !Object.hasOwn(types, name)) continue;
    if (types[name]?.split(' or ').includes(typeof value) === false)
      throw new TypeError(`The option ${name} of ${adapter} must be of type ${types[name]}, not ${typeof value}.`);
  }
}
