/** What admission knows about one client. */

export class Account {
  /** Null without a login. */
  readonly user: string | null;
  readonly address: string;
  /** Its requests that wait for admission, and the bytes of memory that they take. */
  waiting = 0;
  waitingBytes = 0;
  /** Its admitted requests that have not ended. */
  running = 0;
  /** Its commits on this node, in any state. */
  commits = 0;
  /** The cost of its recent requests. It decays, see load-report.ts. */
  demand = 0;
  /** Whether the client reports that it holds requests back. */
  readonly isHoldingBack: () => boolean;

  constructor(user: string | null, address: string, isHoldingBack: () => boolean) {
    this.isHoldingBack = isHoldingBack;
    this.user = user;
    this.address = address;
  }
}
