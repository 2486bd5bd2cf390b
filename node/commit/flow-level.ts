/** The feature level from which the writes of a transaction travel only on request, and replicas are told that they missed commits. */

export interface Level {
  readonly current: number;
}

const levelOfFlowMessages = 5;

export function hasFlowMessages(levels: Level | undefined): boolean {
  return levels !== undefined && levels.current >= levelOfFlowMessages;
}
