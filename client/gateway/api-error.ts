/** A refusal in the terms of the DynamoDB API. */
export class ApiError extends Error {
  /** The name of the exception, without its namespace. */
  readonly type: string;
  /** Further members of the response, such as `CancellationReasons`. */
  readonly fields: object;
  readonly status: number;

  constructor(type: string, message: string, fields: object = {}, status = 400) {
    super(message);
    this.type = type;
    this.fields = fields;
    this.status = status;
  }
}

export function validationError(message: string): ApiError {
  return new ApiError('ValidationException', message);
}

export function invalidParameter(reason: string): ApiError {
  return validationError(`One or more parameter values were invalid: ${reason}`);
}

/** Shortens text from a request, so that a message stays small. */
export function excerpt(text: string): string {
  return text.length > 300 ? `${text.slice(0, 300)}...` : text;
}
