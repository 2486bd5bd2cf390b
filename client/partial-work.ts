/** Errors of calls that consist of several transactions. A failed step knows nothing of the steps before it. */
import { DtpError, TransactionOutcomeUnknown } from './wire/errors.ts';

export interface Progress {
  /** Whether an earlier step of this call has changed data, or may have. */
  readonly hasChanged: boolean;
  /** What the call has done, such as "deleteAll deleted 500 keys". */
  readonly summary: string;
  /** The same for programs, such as `{ deleted: 500 }`. It is added to the error's details. */
  readonly counts: Readonly<Record<string, unknown>>;
  readonly howToResume?: string;
}

/** Runs the steps. If one fails after others have changed data, the error reports that, and is not `definite`. */
export async function reportingProgress<T>(steps: () => Promise<T>, progressNow: () => Progress): Promise<T> {
  try {
    return await steps();
  } catch (error) {
    if (!(error instanceof DtpError)) throw error;
    const progress = progressNow();
    throw progress.hasChanged || !error.definite ? withProgress(error, progress) : error;
  }
}

/** Turns a step's error into that of the whole call. The code stays the same. */
export function withProgress(error: DtpError, progress: Progress): DtpError {
  const { hasChanged, summary, counts, howToResume = 'repeat the call to resume' } = progress;
  const interruption = causeOf(error);
  const message = `${summary}; ${howToResume}. Cause: ${interruption}`;
  const details: Record<string, unknown> = { ...error.details, ...counts, interruption };
  if (hasChanged) details['partial'] = true;
  if (error.code === 'cancelled') details['advice'] = `The caller’s AbortSignal fired; ${howToResume}.`;
  const options = { cause: error.cause ?? error };
  return error.code === 'outcome-unknown'
    ? new TransactionOutcomeUnknown(message, details, options)
    : new DtpError(error.code, message, details, options);
}

/** Why a step failed, without its statement that nothing was written. */
export function causeOf({ details: { interruption }, message }: DtpError): string {
  return typeof interruption === 'string' ? interruption : message;
}
