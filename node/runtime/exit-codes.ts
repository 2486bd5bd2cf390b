/**
 * The node's exit codes. A number never changes its meaning. They come from sysexits.h, which service managers know.
 */
export const nodeExitCodes = {
  stopped: 0,
  usage: 64,
  configuration: 65,
  /** The address or the source of the encryption key is not available. It may be later. */
  address: 69,
  /** An invariant was violated: the node stopped rather than vote incorrectly. */
  fatal: 70,
  /** The data directory is in use, belongs to another node, or cannot be created. */
  directory: 73,
  /** The disk is failing, or its data is damaged. */
  disk: 74,
  /** The supervisor should start the node again: an operator asked for that, or only a new process can continue. */
  restart: 75,
} as const;

export type NodeEnding = keyof typeof nodeExitCodes;
