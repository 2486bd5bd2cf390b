/** Translates the client's errors. AWS clients repeat a request after status 500 or a `ThrottlingException`, and after nothing else. */
import { featureOf } from '../keys/feature-keys.ts';
import { DtpError, type ErrorCode } from '../wire/errors.ts';
import { ApiError, validationError } from './api-error.ts';

const ofInput: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'bound-crossed',
  'index-not-built',
  'invalid-argument',
  'key-too-large',
  'key-unsupported',
  'not-supported',
  'operand-unsupported',
  'space-outdated',
  'tenant-erased',
  'transaction-too-large',
  'unique-violation',
  'value-invalid',
  'value-too-large',
  'value-unsupported',
]);

export const throttled = (message: string): ApiError => new ApiError('ThrottlingException', message);
export const isRepeated = ({ status, type }: ApiError): boolean => status >= 500 || type === 'ThrottlingException';

/** Whether the error is the final answer to what the request asks for. */
export function isRefusal(error: unknown): boolean {
  return error instanceof ApiError ? !isRepeated(error) : error instanceof DtpError && ofInput.has(error.code);
}

export function responseTo(error: unknown): ApiError {
  if (error instanceof ApiError) return error;
  if (!(error instanceof DtpError))
    return new ApiError(
      'InternalServerError',
      'The gateway failed. Its log has the cause, under the request ID.',
      {},
      500,
    );
  const { code } = error;
  const message = messageFor(error);
  if (ofInput.has(code)) return validationError(message);
  if (code === 'overloaded' || error.details['overloaded'] === true || code === 'conflict') return throttled(message);
  if (code === 'login-failed')
    return new ApiError('UnrecognizedClientException', `${message} Pass a token of dtp user add as AWS_SESSION_TOKEN.`);
  if (code !== 'not-allowed') return new ApiError('InternalServerError', message, {}, 500);
  return new ApiError('AccessDeniedException', message);
}

/** The key of a table's definition means nothing to the caller. */
function messageFor({ code, message, details, advice }: DtpError): string {
  if (code === 'space-outdated') return `${message} Start the gateway with the current --definitions.`;
  const { feature, name } = featureOf(details['key']) ?? {};
  if (feature !== 'table' || details['partial'] === true) return message;
  const { problem } = details;
  return typeof problem === 'string' ? problem : `The request for the table ${name} failed with ${code}. ${advice}`;
}

/** Status 400 keeps the client from repeating a write that has no receipt. */
export function outcomeUnknown(cause: ApiError): ApiError {
  const advice = 'Read before you repeat it, or send the header amz-sdk-invocation-id with each write.';
  return new ApiError('OutcomeUnknown', `The write may have taken effect. ${advice} The cause: ${cause.message}`);
}
