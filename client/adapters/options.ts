/** Options of adapters. Applications bring them along from their library's other stores, so an unknown one is not an error. */

/** Warns of each option that the adapter does not use, and checks the type of those that it does. */
export function checkAdapterOptions(adapter: string, options: object, types: Readonly<Record<string, string>>): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`The options of ${adapter} must be an object, not ${String(options)}.`);
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    if (value === undefined || value === null) continue;
    if (!Object.hasOwn(types, name)) {
      const known = Object.keys(types).join(', ');
      process.emitWarning(`${adapter} ignores the option ${name}. Its options are ${known}.`, 'DtpWarning');
    } else if (types[name]?.split(' or ').includes(typeof value) === false) {
      throw new TypeError(`The option ${name} of ${adapter} must be of type ${types[name]}, not ${typeof value}.`);
    }
  }
}
