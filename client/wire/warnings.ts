/** The process warnings of this package. docs/errors.md has a line for each code. */
export const warningCodes = [
  'DTP_BACKUP_NOT_STORED',
  'DTP_BRANCH_AT_RISK',
  'DTP_CERTIFICATE',
  'DTP_INPUT_NOT_STORED',
  'DTP_INVALID_MESSAGE',
  'DTP_MISSING_AWAIT',
  'DTP_NESTED_SNAPSHOT',
  'DTP_PARTICIPANT_SETTINGS',
  'DTP_RESTORE_UNCERTAIN',
  'DTP_ROW_NOT_INDEXED',
  'DTP_UNHANDLED_ERROR',
  'DTP_UNSTABLE_KEYS',
  'DTP_WORK_PAUSED',
] as const;
export type WarningCode = (typeof warningCodes)[number];

/** The warnings that wait for their tick, which `process.exit` would skip. They share one listener. */
const waiting = new Set<Error>();
const emitAtExit = (): void => waiting.forEach((warning) => process.emit('warning', warning));

export function emitWarning(message: string, code: WarningCode): void {
  const warning = Object.assign(new Error(message), { name: 'DtpWarning', code });
  if (waiting.size === 0) process.on('exit', emitAtExit);
  waiting.add(warning);
  process.nextTick(() => {
    waiting.delete(warning);
    if (waiting.size === 0) process.off('exit', emitAtExit);
  });
  process.emitWarning(message, 'DtpWarning', code);
}

/** For an error that has no listener. It becomes the warning's `cause`. */
export function warnOfError(cause: unknown): void {
  const warning = new Error(String(cause), { cause });
  process.emitWarning(
    Object.assign(warning, { name: 'DtpWarning', code: 'DTP_UNHANDLED_ERROR' satisfies WarningCode }),
  );
}
