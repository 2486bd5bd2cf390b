/** The recent share of time in which one member could give this node timely, durable votes. */
import { isOutage, type HealthFault } from '../../client/wire/messages/health.ts';

/** The time constant of the moving average. */
const memoryMs = 4_000;
/** The gap between the two keeps calls from going back and forth. */
const shares = { unhealthyBelow: 0.5, healthyAbove: 0.8 } as const;
/** A member that has restarted is as good as new, unless it keeps doing so. */
const outages = { forgivenMax: 2, forgottenAfterMs: 30_000 } as const;

export class HealthRecord {
  share = 1;
  #isLow = false;
  #current: HealthFault | null = null;
  #lastFault: HealthFault = 'late';
  #outages = 0;
  #sinceOutageMs = 0;

  /** Null while the member is healthy. */
  get fault(): HealthFault | null {
    if (isOutage(this.#current)) return this.#current;
    if (!this.#isLow) return null;
    return this.#lastFault === 'unreachable' ? 'unstable' : this.#lastFault;
  }

  /** The member has spent so long with this fault, or with none. */
  add(ms: number, fault: HealthFault | null): void {
    if (isOutage(this.#current) && !isOutage(fault) && ++this.#outages <= outages.forgivenMax) this.share = 1;
    this.#sinceOutageMs = isOutage(fault) ? 0 : this.#sinceOutageMs + ms;
    if (this.#sinceOutageMs > outages.forgottenAfterMs) this.#outages = 0;
    this.#current = fault;
    this.#lastFault = fault ?? this.#lastFault;
    this.share += (Number(fault === null) - this.share) * (1 - Math.exp(-ms / memoryMs));
    this.#isLow = this.share < (this.#isLow ? shares.healthyAbove : shares.unhealthyBelow);
  }
}
