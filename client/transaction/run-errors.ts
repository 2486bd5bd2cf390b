/** The errors that end a transaction or one of its attempts. */
import { inspect } from '../inspect.ts';
import type { Key } from '../keys/keys.ts';
import { decodeOf } from '../keys/stored.ts';
import type { Value } from '../wire/messages/transaction.ts';
import { BoundCrossed, DtpError } from '../wire/errors.ts';

type Details = Record<string, unknown>;

export function selfConflict(key: Key | undefined, details: Details): DtpError {
  const cause = 'the transaction’s function reads it with tx and writes it with db, so it can never commit';
  return new DtpError('invalid-argument', `Key ${inspect(key)}: ${cause}. Write it with tx.set.`, details);
}

export function boundCrossed(key: Key | undefined, value: unknown, bound: 'min' | 'max'): BoundCrossed {
  const message = `The operation on ${inspect(key)} would take it past its ${bound}; it is ${inspect(value)}.`;
  return new BoundCrossed(message, { key, value: value as number | bigint | undefined, bound });
}

export function wrongOperand(key: Key | undefined, value: unknown): DtpError {
  const message = `The value of ${inspect(key)} is ${inspect(value)}, which does not match the type of the operation's operand.`;
  return new DtpError('operand-unsupported', message, { key, value });
}

export function tooManyConflicts(
  attempts: number,
  key: Key | undefined,
  details: Details,
  options: ErrorOptions | undefined,
): DtpError {
  const where = key === undefined ? '' : `, most recently on ${inspect(key)}`;
  return new DtpError(
    'conflict',
    `The transaction conflicted with others ${attempts} times${where}.`,
    details,
    options,
  );
}

export function attemptWasAbandoned(): DtpError {
  return new DtpError('conflict', 'This attempt of the transaction was abandoned because of a conflict.');
}

export function functionHasEnded(): DtpError {
  return new DtpError(
    'invalid-argument',
    'The transaction was used after its function has ended. Await everything inside the function.',
  );
}

/** The error for a stored value that an operation has refused, or the error of decoding it. */
export function errorOverValue(key: Key | undefined, value: Value, errorFor: (found: unknown) => DtpError): unknown {
  try {
    return errorFor(decodeOf(key ?? '', value));
  } catch (undecodable) {
    return undecodable;
  }
}
