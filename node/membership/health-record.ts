/** The recent share of time in which one member could give this node timely, durable votes. */
import { knobs } from '../../client/wire/knobs.ts';
import { isOutage, type HealthFault } from '../../client/wire/messages/health.ts';

export class HealthRecord {
  share = 1;
  /** Time that is not judged yet, because it was spent waiting for an answer that may still come in time. */
  openMs = 0;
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
    if (isOutage(this.#current) && !isOutage(fault) && ++this.#outages <= knobs.health.outagesForgiven) this.share = 1;
    this.#sinceOutageMs = isOutage(fault) ? 0 : this.#sinceOutageMs + ms;
    if (this.#sinceOutageMs > knobs.health.outagesForgottenAfterMs) this.#outages = 0;
    this.#current = fault;
    this.#lastFault = fault ?? this.#lastFault;
    this.share += (Number(fault === null) - this.share) * (1 - Math.exp(-ms / knobs.health.memoryMs));
    this.#isLow = this.share < (this.#isLow ? knobs.health.healthyAbove : knobs.health.unhealthyBelow);
  }
}
