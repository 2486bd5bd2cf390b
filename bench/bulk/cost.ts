/** What one bulk operation cost. */
export interface Cost {
  /** The keys that the operation handled. */
  readonly keys: number;
  /** Of all servers, of this process, and of the commands that it ran. */
  readonly processorMs: number;
  readonly seconds: number;
}

export type Costs = Record<string, Cost>;

export const valueBytes = 100;
export const timeoutMs = 3_600_000;
