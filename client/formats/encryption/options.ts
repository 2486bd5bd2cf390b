/** The public types of encryption at rest. */

/** Where a master key comes from. It is 32 random bytes: raw, in hex or in base64. */
export type KeySource =
  | { readonly file: string }
  /** The name of an environment variable. */
  | { readonly environment: string }
  /** A program and its arguments, run without a shell. It writes the key to its standard output. */
  | { readonly command: readonly string[] }
  /** The key itself. Only `open` accepts this. */
  | { readonly value: string | Uint8Array };

export interface EncryptionOptions {
  /** The current master key. */
  readonly key: KeySource;
  /** Earlier master keys, for data that is not yet protected by `key`. */
  readonly former?: KeySource | readonly KeySource[] | undefined;
}

/** Part of the status of a node that encrypts its data. */
export interface EncryptionStatus {
  /** Identifies the master key without revealing it. */
  readonly keyId: string;
  /** Paths in the node's directory that still hold plain text from before it was encrypted. */
  readonly plainText: readonly string[];
  /** Paths in the node's directory that need a master key which the node does not have. */
  readonly otherKey: readonly string[];
  /** Paths in the node's directory that an earlier data key may still decrypt. Nodes of 0.3.0 do not report it. */
  readonly earlierDataKeys?: readonly string[];
  /** Present while the node re-encrypts its data, and after that has failed. */
  readonly reencryption?: ReencryptionStatus;
}

export interface ReencryptionStatus {
  /** The part of the node's directory that is being rewritten: `data`, `audit` or a recovery point. */
  readonly path: string;
  /** Rows of a table, or files of the audit log. */
  readonly done: number;
  /** Null while unknown. */
  readonly total: number | null;
  /** Why it has stopped. The node tries again at its next start, or when it is asked again. */
  readonly problem?: string;
}
