/**
 * Makes `instanceof` work across copies of a class. A process that both imports and requires the package, directly or
 * through a dependency, has each class twice, and each copy must recognize the other's errors.
 */
export function sameInAllCopies(type: new (...args: never[]) => object, name: string): void {
  // A minifying bundler would otherwise shorten the error's name.
  Object.defineProperty(type, 'name', { value: name });
  const mark = Symbol.for(`dtp-cluster ${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: typeof type, value: unknown): boolean {
      if (typeof value !== 'object' || value === null) return false;
      // A class that extends this one inherits the method, but not the mark.
      return this === type ? mark in value : Object.prototype.isPrototypeOf.call(this.prototype as object, value);
    },
  });
}

/** A map that all copies of the package in a process share. It is only for declarations, so that simulations still replay. */
export function mapOfAllCopies<K, V>(name: string): Map<K, V> {
  const shared = globalThis as Record<symbol, Map<K, V> | undefined>;
  return (shared[Symbol.for(`dtp-cluster ${name}`)] ??= new Map<K, V>());
}
