/** Two stores of express-rate-limit on one hot key: ours on three nodes, and rate-limit-redis on one Redis that flushes every write. */
import type { Options } from 'express-rate-limit';
import { Redis } from 'ioredis';
import { RedisStore, type RedisReply } from 'rate-limit-redis';
import { RateLimitStore } from '../../client/adapters/express-rate-limit.ts';
import { say } from '../report/table.ts';
import { Stage, type Site } from '../runner/stage.ts';
import { startRedis } from '../targets/redis-server.ts';
import { findProgram, untilServes } from '../targets/servers.ts';
import { compare, type TurnOptions } from './turns.ts';

const window = { windowMs: 3_600_000 } as Options;

export async function measureRateLimit({ db, cluster: { pids } }: Site, options: TurnOptions): Promise<object | void> {
  const program = findProgram('redis-server');
  if (program === null) return say('The rate limiter is not measured. On Debian: apt-get install redis-server');
  await using stage = new Stage();
  const server = await startRedis(stage, program);
  const redis = new Redis(server.port, '127.0.0.1').on('error', () => {});
  stage.atEnd(() => redis.disconnect());
  await untilServes(async () => void (await redis.ping()));
  const theirs = new RedisStore({
    sendCommand: (command = '', ...rest) => redis.call(command, ...rest) as Promise<RedisReply>,
  });
  const ours = new RateLimitStore(db, { prefix: 'rate-limit' });
  await theirs.init(window);
  ours.init(window);
  const contenders = [
    { name: 'rate-limit-redis', pids: server.pids, call: () => theirs.increment('hot') },
    { name: 'RateLimitStore', pids, call: () => ours.increment('hot') },
    { name: 'db.add, one commit per hit', pids, call: () => db.add('hot', 1) },
  ];
  return await compare('hits on one key', contenders, options);
}
