/**
 * Releases before 0.3.0 stored any bytes as a key. A client cannot decode such a row, and one of them would end every list,
 * watch and export that passes it. So they stay on disk and are left out of pages.
 */
import type { Rows } from '../../client/wire/messages/range-messages.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { featureRange } from '../../client/wire/placement/feature-range.ts';
import { isTupleKey } from '../../client/wire/placement/tuple-keys.ts';
import type { Log } from '../runtime/runtime.ts';
import type { Page } from '../store/history/page.ts';

const keysLoggedMax = 100;

export class MalformedKeys {
  readonly #log: Pick<Log, 'warn'>;
  readonly #logged = new Set<Key>();

  constructor(log: Pick<Log, 'warn'>) {
    this.#log = log;
  }

  omitFrom(page: Page): Page {
    const { rows } = page;
    let kept: Rows | null = null;
    for (let at = 0; at < rows.length; at += 3) {
      const key = rows[at] as Key;
      // The feature range is younger than those releases, and its long keys are expensive to check.
      if (key.startsWith(featureRange.from) || isTupleKey(key)) {
        kept?.push(...rows.slice(at, at + 3));
      } else {
        kept ??= rows.slice(0, at);
        this.#warn(key);
      }
    }
    return kept === null ? page : { ...page, rows: kept };
  }

  #warn(key: Key): void {
    if (this.#logged.size >= keysLoggedMax || this.#logged.has(key)) return;
    this.#logged.add(key);
    this.#log.warn(
      { key: Buffer.from(key, 'latin1').toString('hex') },
      'a stored key is not a valid tuple: lists, watches, backups and exports leave it out',
    );
  }
}
