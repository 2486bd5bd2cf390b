/** Why a backup is not taken or not used: one line, which says what to do. */
export class BackupFault extends Error {
  /** `absent`: there is none. `damaged`: it is not as it was written. `refused`: it does not fit the cluster or this release. */
  readonly kind: 'absent' | 'damaged' | 'refused';

  constructor(kind: BackupFault['kind'], message: string) {
    super(message);
    this.kind = kind;
  }
}

export function damaged(what: string): BackupFault {
  return new BackupFault('damaged', `${what}. Fetch it from another copy of this backup, or use another backup.`);
}
