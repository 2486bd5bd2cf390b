/** Keeps a timestamp readable beyond the history window, by renewing a hold on the nodes' history. */
import type { Router } from '../connection/routing.ts';
import type { SelectedTenant } from '../keys/tenant-selector.ts';
import type { Timer } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import { endOfKeys, keyRange } from '../wire/placement/key-range.ts';
import type { Moment } from './instant.ts';
import { asking, type Ask, type Page } from './page-call.ts';
import { Pager } from './pages.ts';

/** Two renewals may fail before the hold expires. */
const renewalsPerHold = 3;
const renewalMsMin = 50;

/** For the present, the answer has a timestamp that includes every write acknowledged before the call, or those of the tenant. */
export function requestHold(router: Router, ask: Ask, moment: Moment, tenant?: SelectedTenant): Promise<Page> {
  const prefix = tenant?.encoded ?? '';
  const range = keyRange(prefix, prefix + endOfKeys, router.view.partitions);
  return new Pager(router, ask, { range, moment, flags: RangeFlag.hold }).next(0);
}

export class HistoryHold {
  readonly moment: Moment;
  readonly tenant: SelectedTenant | undefined;
  readonly #router: Router;
  /** Null after `release`. */
  #renewal: Timer | null;

  /** Takes the answer to `requestHold`. */
  constructor(router: Router, { at, line, holdMs }: Page, tenant?: SelectedTenant) {
    this.tenant = tenant;
    this.#router = router;
    this.moment = { at, line };
    this.#renewal = this.#renewEvery(Math.max(renewalMsMin, holdMs / renewalsPerHold));
  }

  get isReleased(): boolean {
    return this.#renewal === null;
  }

  release(): void {
    this.#renewal?.cancel();
    this.#renewal = null;
  }

  /** Renewals do not keep the process alive. Their errors are ignored, because the next read reports them. */
  #renewEvery(intervalMs: number): Timer {
    const router = this.#router;
    const again = (error?: unknown): void => {
      const isPermanent = router.closed || (error instanceof DtpError && !error.retryable);
      if (this.#renewal !== null && !isPermanent) this.#renewal = this.#renewEvery(intervalMs);
    };
    const renew = (): void =>
      void requestHold(router, asking(router, {}), this.moment, this.tenant).then(() => again(), again);
    return router.later(intervalMs, renew, router.environment.background);
  }
}
