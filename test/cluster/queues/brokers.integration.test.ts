/** The outbox against real brokers, which are killed while it forwards. */
import path from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats } from '@nats-io/transport-node';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../bench/free-ports.ts';
import { findProgram, Servers } from '../../../bench/targets/servers.ts';
import { jetStream, open, queue, redisStream, type Publish } from '../../../client/index.ts';
import { eventually } from '../harness.ts';

const events = queue<object>('events');
const numbers = Array.from({ length: 200 }, (_, i) => i);
const expected = numbers.map((n) => [`größe ${n}`, `{"n":"${n}","tags":["é"]}`]);

async function startBroker(name: string, args: (port: string, directory: string) => string[]) {
  const servers = new Servers(name);
  onTestFinished(() => servers.stop());
  const [port] = await freePorts(1);
  const program = findProgram(name, [path.join(path.sep, 'usr', 'sbin')]) ?? name;
  await servers.start([{ id: name, port, program, args: args(String(port), servers.makeDirectory(name)) }]);
  return { port, crash: () => servers.kill(name).then(() => servers.restart(name)) };
}

/** The second batch is stored but not acknowledged, so it is sent again. The broker is killed before the fifth call. */
async function relayAll(publish: Publish<object>, crash: () => Promise<void>) {
  await using db = await open(':memory:');
  await db.transaction((tx) =>
    numbers.map((n) => tx.enqueue(events, { n: BigInt(n), tags: new Set(['é']) }, { id: `größe ${n}` })),
  );
  let calls = 0;
  const unreliable: Publish<object> = async (messages, context) => {
    const call = ++calls;
    if (call === 5) await crash();
    await publish(messages, context);
    if (call === 2 || call === 4) throw new Error('the acknowledgement is lost');
  };
  const relay = db.relay(events, unreliable, { batchSize: 30, onError: () => {} });
  await eventually('the queue is empty', async () => (await db.queues.status(events)).depth === 0);
  await relay.stop();
}

it('a Redis stream receives every message once and in order', async () => {
  const { port, crash } = await startBroker('redis-server', (number, directory) => {
    return [
      '--port',
      number,
      '--bind',
      '127.0.0.1',
      '--dir',
      directory,
      '--appendonly',
      'yes',
      '--appendfsync',
      'always',
    ];
  });
  const redis = new Redis(port, '127.0.0.1').on('error', () => {});
  onTestFinished(() => redis.disconnect());
  await relayAll(redisStream(redis, 'events'), crash);
  expect((await redis.xrange('events', '-', '+')).map(([, [, id, , message]]) => [id, message])).toEqual(expected);

  await redisStream(redis, 'events', { maxLength: 2 })([{ id: 'last', message: 1 }]);
  expect((await redis.xrange('events', '-', '+')).map(([, [, id]]) => id)).toEqual(['größe 199', 'last']);

  // The rights that the manual lists.
  const rights = ['~staging:shop', '~staging:{shop}:id:*', '+eval', '+exists', '+xadd', '+set'];
  await redis.acl('SETUSER', 'relay', 'on', 'nopass', ...rights);
  const login = { username: 'relay', password: 'any', keyPrefix: 'staging:', enableReadyCheck: false };
  const restricted = new Redis(port, '127.0.0.1', login);
  onTestFinished(() => restricted.disconnect());
  const sharingAnId = ['1', '2', '1'].map((deduplicationId) => ({
    id: 'a',
    deduplicationId,
    message: 1,
    orderBy: undefined,
  }));
  await redisStream(restricted, 'shop')(sharingAnId, { signal: new AbortController().signal });
  expect(await redis.xlen('staging:shop')).toBe(2);

  const byFunction = redisStream(([command, ...args]) => redis.call(command as string, ...args), 'other', {
    encode: String,
  });
  const publish = () =>
    byFunction([{ id: 'a', message: 7, orderBy: undefined }], { signal: new AbortController().signal });
  await redis.set('other', 'not a stream');
  await expect(publish()).rejects.toThrow('WRONGTYPE');
  await redis.del('other');
  await publish();
  expect((await redis.xrange('other', '-', '+')).map(([, fields]) => fields)).toEqual([['id', 'a', 'message', '7']]);
});

it('a JetStream stream receives every message once and in order', async () => {
  const { port, crash } = await startBroker('nats-server', (number, directory) => [
    '-a',
    '127.0.0.1',
    '-p',
    number,
    '-js',
    '-sd',
    directory,
  ]);
  const nats = await connectNats({ servers: `127.0.0.1:${port}`, maxReconnectAttempts: -1, reconnectTimeWait: 100 });
  onTestFinished(() => nats.close());
  const manager = await jetstreamManager(nats);
  await manager.streams.add({ name: 'events', subjects: ['events'], duplicate_window: 3_600e9 });
  expect(() => jetStream(nats as never, 'events')).toThrow('a JetStream client');
  await relayAll(jetStream(jetstream(nats), 'events'), crash);
  expect((await manager.streams.info('events')).state.messages).toBe(numbers.length);
  const stored = await Promise.all(numbers.map((n) => manager.streams.getMessage('events', { seq: n + 1 })));
  expect(
    stored.map((each) => [decodeURIComponent(each?.header.get('Nats-Msg-Id').split(':')[0] ?? ''), each?.string()]),
  ).toEqual(expected);
});
