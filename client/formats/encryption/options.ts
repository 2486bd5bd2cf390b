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
}
