/** Adapters for `db.relay`. They use the application's own broker client, so this package depends on none. */
import { checkRange, flagOf, invalid, refuseUnknown } from '../../../options.ts';
import { checkName, yearMs } from '../queue.ts';
import { blame, type Publish, type RelayedMessage } from './relay.ts';

export interface EncodeOptions<Message> {
  /** By default JSON, with a bigint as a decimal string, bytes as base64, a Set as an array and a Map as an array of pairs. */
  encode?: ((message: Message) => string | Uint8Array) | undefined;
}

export interface RedisStreamOptions<Message> extends EncodeOptions<Message> {
  /** How long Redis remembers a message in order to drop repetitions. By default an hour. */
  deduplicateMs?: number | undefined;
  /** After each batch, the stream is trimmed to its newest entries, whether or not the others were read. By default no limit. */
  maxLength?: number | undefined;
}

export interface JetStreamOptions<Message> extends EncodeOptions<Message> {
  /**
   * Whether a chosen id gets a colon and a unique suffix in `Nats-Msg-Id`. By default true. Without the suffix, NATS drops a different
   * message that reuses the id within the stream's `duplicate_window`.
   */
  idSuffix?: boolean | undefined;
}

/** An ioredis client, or a function that sends one command through another client. */
export type RedisClient =
  | { call(command: string, ...args: (string | Buffer)[]): Promise<unknown> }
  | ((command: (string | Buffer)[]) => Promise<unknown>);

/** The JetStream client of `@nats-io/jetstream`. */
export interface JetStreamClient {
  /** Resolves when the stream has stored the message. */
  publish(subject: string, payload: Uint8Array, options: { msgID: string }): Promise<unknown>;
}

function toJson(message: unknown): string {
  return JSON.stringify(message ?? null, (_key, value: unknown) => {
    if (typeof value === 'bigint') return String(value);
    if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
    return value instanceof Map || value instanceof Set ? [...value] : value;
  });
}

/** The id is recorded after XADD, because Redis does not roll back a script that fails. */
const appendScript = `
for i = 2, #KEYS do
  if redis.call('EXISTS', KEYS[i]) == 0 then
    redis.call('XADD', KEYS[1], '*', 'id', ARGV[2 * i - 2], 'message', ARGV[2 * i - 1])
    redis.call('SET', KEYS[i], '', 'PX', ARGV[1])
  end
end`;

/** Appends each message to a Redis stream, as the fields `id` and `message`. */
export function redisStream<Message>(
  client: RedisClient,
  stream: string,
  options: RedisStreamOptions<Message> = {},
): Publish<Message> {
  refuseUnknown(options, { encode: true, deduplicateMs: true, maxLength: true }, 'the options of redisStream');
  if (typeof client?.call !== 'function') throw invalid('client', 'an ioredis client or a function', typeof client);
  checkName('stream', stream);
  const encode = encoderOf(options);
  const deduplicateMs = checkRange('deduplicateMs', options.deduplicateMs ?? 3_600_000, 1, yearMs);
  const { maxLength } = options;
  const script =
    maxLength === undefined
      ? appendScript
      : `${appendScript}\nredis.call('XTRIM', KEYS[1], 'MAXLEN', '${checkRange('maxLength', maxLength, 1, 2 ** 32)}')`;
  // The hash tag keeps the ids in the stream's slot of a Redis cluster.
  const idPrefix = /\{[^}]+\}/.test(stream) ? `${stream}:id:` : `{${stream}}:id:`;
  const fieldsOf = ({ id, message }: RelayedMessage<Message>): (string | Buffer)[] => {
    try {
      return [id, Buffer.from(encode(message))];
    } catch (error) {
      throw blame(error, id);
    }
  };
  return (messages, context) => {
    context?.signal.throwIfAborted();
    const keys = [stream, ...messages.map(({ id, deduplicationId = id }) => idPrefix + deduplicationId)];
    const args = [script, String(keys.length), ...keys, String(deduplicateMs), ...messages.flatMap(fieldsOf)];
    // ioredis 5 applies its keyPrefix only if the command's name is in lower case.
    return typeof client === 'function' ? client(['EVAL', ...args]) : client.call('eval', ...args);
  };
}

/** A header cannot hold line breaks, and loses leading and trailing spaces. The encoding also leaves no colon in the id. */
function natsIdOf({ id, deduplicationId = id }: RelayedMessage, hasSuffix: boolean): string {
  return (hasSuffix && deduplicationId !== id ? [id, deduplicationId] : [id]).map(encodeURIComponent).join(':');
}

/** White space ends the subject in the NATS protocol, and not every client checks for it. */
function checkSubject(subject: unknown): string {
  if (typeof subject === 'string' && /^[^ \t\r\n.]+(\.[^ \t\r\n.]+)*$/.test(subject)) return subject;
  throw invalid('subject', 'a NATS subject without white space or empty tokens', subject);
}

function encoderOf<Message>({ encode = toJson }: EncodeOptions<Message>): (message: Message) => string | Uint8Array {
  if (typeof encode !== 'function') throw invalid('encode', 'a function', encode);
  return encode;
}

/** Publishes each message to NATS JetStream. The `Nats-Msg-Id` up to its first colon is the message's id, percent-encoded. */
export function jetStream<Message>(
  client: JetStreamClient,
  subject: string | ((message: RelayedMessage<Message>) => string),
  options: JetStreamOptions<Message> = {},
): Publish<Message> {
  refuseUnknown(options, { encode: true, idSuffix: true }, 'the options of jetStream');
  // The plain connection also has `publish`, but it waits for no acknowledgement.
  if (typeof client?.publish !== 'function' || 'subscribe' in client)
    throw invalid('client', 'a JetStream client, as jetstream(connection) returns it,', typeof client);
  if (typeof subject !== 'function') checkSubject(checkName('subject', subject));
  const encode = encoderOf(options);
  const hasSuffix = flagOf('idSuffix', options.idSuffix ?? true);
  return async (messages, { signal }) => {
    // One at a time: after a rejected message, no later one may be stored.
    for (const each of messages) {
      signal.throwIfAborted();
      try {
        const name = typeof subject === 'function' ? checkSubject(subject(each)) : subject;
        await client.publish(name, Buffer.from(encode(each.message)), { msgID: natsIdOf(each, hasSuffix) });
      } catch (error) {
        throw blame(error, each.id);
      }
    }
  };
}
