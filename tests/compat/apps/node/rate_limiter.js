// rate-limiter-flexible: exactly the allowed number of requests must pass, also if many come at
// once. The counts must survive the loss of the leader.
'use strict';

const Redis = require('ioredis');
const {createClient} = require('redis');
const {BurstyRateLimiter, RateLimiterRedis, RateLimiterRes} = require('rate-limiter-flexible');
const {address, assert, run, sleep, url, whileLeaderIsLost} = require('./scenario');

const refused = (reason) => reason instanceof RateLimiterRes;

async function counts(storeClient, keyPrefix, useRedisPackage) {
  const common = {storeClient, keyPrefix, useRedisPackage};
  const limiter = new RateLimiterRedis({...common, points: 5, duration: 60});
  const outcomes = await Promise.allSettled(Array.from({length: 50}, () => limiter.consume('client')));
  assert.equal(outcomes.filter(({status}) => status === 'fulfilled').length, 5);
  assert.ok(outcomes.every(({status, reason}) => status === 'fulfilled' || refused(reason)));
  assert.equal((await limiter.consume('another')).remainingPoints, 4);
  await limiter.delete('client');
  assert.equal((await limiter.consume('client')).remainingPoints, 4);
  await limiter.penalty('client', 2);
  await limiter.reward('client', 1);
  assert.equal((await limiter.get('client')).consumedPoints, 2);
  await limiter.block('client', 60);
  await assert.rejects(limiter.consume('client'), refused);

  const short = new RateLimiterRedis({...common, points: 1, duration: 2});
  await short.consume('visitor');
  await assert.rejects(short.consume('visitor'), refused);
  await sleep(2100);
  await short.consume('visitor');
}

run(async () => {
  const ioredis = new Redis(address).on('error', () => {});
  const nodeRedis = await createClient({url}).on('error', () => {}).connect();
  await counts(ioredis, 'ioredis', false);
  await counts(nodeRedis, 'node-redis', true);

  const bursty = new BurstyRateLimiter(
      new RateLimiterRedis({storeClient: ioredis, keyPrefix: 'steady', points: 2, duration: 60}),
      new RateLimiterRedis({storeClient: ioredis, keyPrefix: 'burst', points: 3, duration: 60}));
  for (let i = 0; i < 5; i++) await bursty.consume('client');
  await assert.rejects(bursty.consume('client'), refused);

  const limiter = new RateLimiterRedis({storeClient: ioredis, keyPrefix: 'kept', points: 1000000, duration: 600});
  const acknowledged = await whileLeaderIsLost(() => limiter.consume('client'));
  const {consumedPoints} = await limiter.get('client');
  assert.ok(consumedPoints >= acknowledged.length, `${consumedPoints} of ${acknowledged.length} are counted`);
  const counted = acknowledged.map((result) => result.consumedPoints);
  assert.ok(counted.every((count, i) => i === 0 || count > counted[i - 1]), 'the count goes back');
});
