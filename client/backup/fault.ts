/** Writes a message that names options, which a command and a program spell differently. */
export type Wording = (option: (name: string, value?: number | string) => string) => string;

const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`;

/** Why a backup can't be taken or used. The message is one line and says what to do. */
export class BackupFault extends Error {
  /**
   * `absent`: no such backup. `damaged`: its files are corrupt or missing. `refused`: it does not match the cluster or
   * this release.
   */
  readonly kind: 'absent' | 'damaged' | 'refused';
  /** Tells the refusals apart that a program may want to handle. */
  readonly reason: 'not-empty' | 'not-owner' | 'owner-running' | 'drill' | 'no-such-moment' | 'access' | undefined;
  /** The message with the names of options in place of flags. */
  readonly forProgram: string;

  constructor(kind: BackupFault['kind'], message: string | Wording, reason?: BackupFault['reason']) {
    const wording = typeof message === 'string' ? (): string => message : message;
    super(wording((name, value) => (value === undefined ? flagOf(name) : `${flagOf(name)} ${value}`)));
    this.kind = kind;
    this.reason = reason;
    this.forProgram = wording((name, value) => (value === undefined ? `the option ${name}` : `${name}: ${value}`));
  }
}

export const isDamage = (error: unknown): error is BackupFault =>
  error instanceof BackupFault && error.kind === 'damaged';

/** Resolves to null if a file is missing or corrupt. */
export function unlessDamaged<T>(reading: Promise<T>): Promise<T | null> {
  return reading.catch((error: Error) => (isDamage(error) ? null : Promise.reject(error)));
}

export function damaged(what: string): BackupFault {
  return new BackupFault('damaged', `${what}. Fetch it from another copy of this backup, or use another backup.`);
}

export function accessRefusal(): BackupFault {
  return new BackupFault(
    'refused',
    (option) =>
      'the database has users and roles, and a backup needs the admin right to include them. ' +
      `Log in as a user with the role admin, or pass ${option('withoutAccess')} to leave them out.`,
    'access',
  );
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
  /** The IDs of the leases that were in the way, if they are known. */
  readonly holders: readonly string[];

  constructor(path: string, holders: readonly string[] = []) {
    super('refused', `another dtp is writing to ${path}. Wait for it to finish.`);
    this.holders = holders;
  }
}
