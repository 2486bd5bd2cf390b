/** The keys of one space or index in all tenants. They form a span in each tenant, with other keys between the spans. */
import { spaceIdOf } from '../../formats/space-record.ts';
import { prefixOfTenants } from '../../formats/tenant-keys.ts';
import { encodeKey, type EncodedKey, type KeyPart } from '../../keys/keys.ts';
import type { Span, Spans } from '../../keys/spans.ts';
import { familyOf } from '../../wire/placement/families.ts';

export class TenantSpans implements Spans {
  readonly from: EncodedKey;
  readonly to: EncodedKey;
  /** What follows the family in the selected keys, in ascending order. */
  readonly #prefixes: readonly EncodedKey[];

  constructor(tenant: string, prefixes: readonly (readonly KeyPart[])[]) {
    this.from = prefixOfTenants(spaceIdOf(tenant));
    this.to = `${this.from}\xff`;
    this.#prefixes = prefixes.map((prefix) => encodeKey(prefix)).sort();
  }

  has(key: EncodedKey): boolean {
    const at = familyOf(key)?.length ?? 0;
    return this.#prefixes.some((prefix) => key.startsWith(prefix, at) && key.charCodeAt(at + prefix.length) !== 0xff);
  }

  spanAt(bound: EncodedKey, isReverse: boolean): Span | undefined {
    const family = familyOf(bound);
    const spans =
      family === null ? [] : this.#prefixes.map((prefix) => ({ from: family + prefix, to: `${family}${prefix}\xff` }));
    const span = isReverse ? spans.findLast(({ from }) => from < bound) : spans.find(({ to }) => bound < to);
    if (span === undefined || bound < span.from || bound > span.to) return span;
    return isReverse ? { from: span.from, to: bound } : { from: bound, to: span.to };
  }

  skip(bound: EncodedKey, isReverse: boolean): EncodedKey {
    const family = familyOf(bound);
    const span = this.spanAt(bound, isReverse);
    if (family === null) return bound;
    return isReverse ? (span?.to ?? family) : (span?.from ?? `${family}\xff`);
  }
}
