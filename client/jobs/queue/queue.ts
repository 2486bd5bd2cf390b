/** The description of a queue: its name, and the type of its messages. It needs no connection. */
import { decodeChecked, encodeChecked } from '../../keys/carried-keys.ts';
import { Validator, type Schema } from '../../keys/schema.ts';
import { checkRange, invalid, refuseUnknown } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { sameInAllCopies } from '../../wire/same-class.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { checkFields, unknownFieldsOf, type UnknownFieldOptions } from './unknown-fields.ts';

/** Exists only in types. */
declare const carried: unique symbol;

export interface QueueName {
  /** A saga or workflow has a queue of its own, under its own permissions. */
  readonly feature: 'queue' | 'saga' | 'workflow';
  /** The name under which its rows are stored. */
  readonly name: string;
}

/** `Message` is what a handler receives, and `Input` is what `enqueue` accepts. */
export interface Queue<Message = unknown, Input = Message> extends QueueName {
  /** @internal */
  readonly validator: Validator | undefined;
  /** @internal */
  readonly unknownFields?: UnknownFieldOptions['unknownFields'];
  readonly [carried]?: { readonly message: Message; readonly input: Input };
}

/** Leaves room in the stored value for the errors of failed attempts. */
const messageBytesMax = 448 * 1_024;
const nameBytesMax = 256;
export const yearMs = 365 * 86_400_000;
/** The longest delay of a Node.js timer. */
const timerMsMax = 2 ** 31 - 1;

/**
 * Describes a queue. With a schema, messages are validated when they are enqueued and when they are delivered.
 *
 * @example
 * const mails = queue<{ to: string }>('mails');
 * await db.transaction((tx) => tx.enqueue(mails, { to: 'alice@example.com' }));
 */
export function queue<Message>(name: string): Queue<Message>;
export function queue<Input, Output>(
  name: string,
  schema: Schema<Input, Output>,
  options?: UnknownFieldOptions,
): Queue<Output, Input>;
export function queue(name: string, schema?: Schema, options: UnknownFieldOptions = {}): Queue {
  refuseUnknown(options, { unknownFields: true }, 'the options of queue');
  checkName('name', name);
  return {
    feature: 'queue',
    name,
    validator: schema === undefined ? undefined : new Validator(name, schema),
    ...unknownFieldsOf(options),
  };
}

/** Thrown by a handler or a saga's action when another attempt cannot help. */
export class PermanentError extends Error {
  static {
    sameInAllCopies(this, 'PermanentError');
  }

  /** Identifies the error's class. */
  override readonly name = 'PermanentError';
}

/** Thrown by a handler or a saga's step to run again after a delay. It counts no attempt, and the job keeps its id and order. */
export class RetryLater extends Error {
  static {
    sameInAllCopies(this, 'RetryLater');
  }

  /** Identifies the error's class. */
  override readonly name = 'RetryLater';
  /** The wait before the job runs again. */
  readonly delayMs: number;

  constructor(options: { delayMs: number }) {
    super('The handler asked to run again later.');
    refuseUnknown(options, { delayMs: true }, 'the options of RetryLater');
    this.delayMs = checkDelay(options?.delayMs);
  }
}

export function checkDelay(delayMs: unknown): number {
  if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= 100 * yearMs) return delayMs;
  throw invalid('delayMs', 'milliseconds from 0 to 100 years', delayMs);
}

/** Refuses the queues of other features, which depend on each of their messages. */
export function plainQueue(given: QueueName | string): QueueName {
  if (typeof given === 'string') return { feature: 'queue', name: checkName('queue', given) };
  checkQueue(given);
  if (given.feature === 'queue') return given;
  throw invalid('queue', 'the result of queue(name)', `the ${given.feature} ${given.name}`);
}

/** The id of a schedule's job can be longer than one that a caller may choose. */
export const checkJobId = (id: unknown): string => checkName('id', id, 512);

export const limitOf = (name: string, value: number, min = 1): number =>
  value === Infinity ? value : checkRange(name, value, min, timerMsMax);

export function checkQueue(given: QueueName): void {
  if (given?.feature !== 'queue' && given?.feature !== 'saga' && given?.feature !== 'workflow')
    throw invalid('queue', 'the result of queue(name)', given);
  // A worker or relay on a saga's own queue would remove the jobs of its steps.
  if ('steps' in given) throw invalid('queue', 'the result of queue(name)', `the saga ${given.name}`);
}

/** Names and ids become parts of keys, which cannot hold half of a surrogate pair, and need two bytes for a NUL. */
export function checkName(argument: string, value: unknown, bytesMax = nameBytesMax): string {
  if (typeof value !== 'string' || value === '' || Buffer.byteLength(value) > bytesMax)
    throw invalid(argument, `a string of 1 to ${bytesMax} bytes`, value);
  if (value.includes('\0') || /\p{Surrogate}/u.test(value))
    throw invalid(argument, 'text without NUL characters or unpaired surrogates', value);
  return value;
}

export function encodeMessage({ name, validator }: Queue<unknown, unknown>, message: unknown): Uint8Array {
  const body = encodeChecked([name], message, validator);
  if (body.length <= messageBytesMax) return body;
  throw new DtpError(
    'value-too-large',
    `A message for ${name} has ${body.length} bytes; the limit is ${messageBytesMax}.`,
    { limit: messageBytesMax, advice: 'Store the data under keys of its own, and enqueue a reference to them.' },
  );
}

export function decodeMessage<Message>(definition: Queue<Message, unknown>, id: string, body: Uint8Array): Message {
  const { feature, name, validator } = definition;
  if (validator === undefined) return decodeValue(body) as Message;
  const output = decodeChecked([name, id], body, validator);
  const subject = feature === 'saga' ? `the input of saga ${name} ${id}` : `message ${id} of queue ${name}`;
  checkFields(definition, { validator, subject, stored: body, output });
  return output as Message;
}
