/** Why a backup can't be taken or used. The message is one line and says what to do. */
export class BackupFault extends Error {
  /**
   * `absent`: no such backup. `damaged`: its files are corrupt or missing. `refused`: it does not match the cluster or
   * this release.
   */
  readonly kind: 'absent' | 'damaged' | 'refused';

  constructor(kind: BackupFault['kind'], message: string) {
    super(message);
    this.kind = kind;
  }
}

export function damaged(what: string): BackupFault {
  return new BackupFault('damaged', `${what}. Fetch it from another copy of this backup, or use another backup.`);
}

/** A directory, a bucket or a key can't be used. */
export class TargetFault extends Error {
  /** The name of the command's exit code. Only `output` can pass without an operator. */
  readonly ending: 'usage' | 'input' | 'output' | 'denied' | 'refused' | 'key';

  constructor(ending: TargetFault['ending'], message: string) {
    super(message);
    this.ending = ending;
  }
}

export class TargetBusy extends TargetFault {
  constructor(path: string) {
    super('refused', `another dtp is writing to ${path}. Wait for it to finish.`);
  }
}
