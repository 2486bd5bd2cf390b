/** `db.auditLog`: who did what. */
import { types } from 'node:util';
import type { Router } from '../connection/routing.ts';
import { checkOptions, flagOf, invalid } from '../options.ts';
import { auditOutcomes } from '../formats/audit/format.ts';
import { readEntries, type AuditEntriesOptions, type AuditEntry } from './entries.ts';
import { isChainHead, verifyAuditLog, type AuditVerification, type AuditVerifyOptions } from './verify.ts';

const verifyOptionNames: Record<keyof AuditVerifyOptions, true> = {
  timeoutMs: true,
  signal: true,
  since: true,
  heads: true,
};
const entriesOptionNames: Record<keyof AuditEntriesOptions, true> = {
  timeoutMs: true,
  signal: true,
  since: true,
  until: true,
  node: true,
  user: true,
  action: true,
  outcome: true,
  prefix: true,
  follow: true,
  onGap: true,
};

/**
 * Both calls need `operate`, and reject with `not-supported` if no node keeps an audit log. `timeoutMs` applies to each
 * request of a call.
 */
export class AuditLog {
  readonly #router: Router;

  constructor(router: Router) {
    this.#router = router;
  }

  /** The entries of all nodes, oldest first. Their hashes are not checked. With `follow`, the signal ends the iteration. */
  async *entries(options: AuditEntriesOptions = {}): AsyncIterableIterator<AuditEntry> {
    checkOptions(options, entriesOptionNames, 'the options of entries');
    const { since, until, user, action, outcome, follow, onGap } = options;
    checkDates({ since, until });
    flagOf('follow', follow);
    for (const [name, text] of Object.entries({ user, action }))
      if (text !== undefined && typeof text !== 'string') throw invalid(name, 'a string', text);
    if (outcome !== undefined && !auditOutcomes.includes(outcome))
      throw invalid('outcome', `one of ${auditOutcomes.join(', ')}`, outcome);
    if (onGap !== undefined && typeof onGap !== 'function') throw invalid('onGap', 'a function', onGap);
    yield* readEntries(this.#router, options);
  }

  /** Checks all hashes, and compares each node's log with the chain heads that the others have recorded. */
  async verify(options: AuditVerifyOptions = {}): Promise<AuditVerification> {
    checkOptions(options, verifyOptionNames, 'the options of verify');
    const { since, heads = [] } = options;
    checkDates({ since });
    if (!Array.isArray(heads) || !heads.every(isChainHead))
      throw invalid('heads', 'the heads of a verification', heads);
    return verifyAuditLog(this.#router, options);
  }
}

function checkDates(dates: Readonly<Record<string, unknown>>): void {
  for (const [name, date] of Object.entries(dates))
    if (date !== undefined && (!types.isDate(date) || Number.isNaN(date.getTime())))
      throw invalid(name, 'a Date', date);
}
