// cache-manager, BullMQ's jobs, Redlock's locks and connect-redis's sessions, all in database 0. See
// cache_stacks_test.py.
'use strict';

const {default: KeyvRedis} = require('@keyv/redis');
const {Queue, Worker} = require('bullmq');
const {createCache} = require('cache-manager');
const Redis = require('ioredis');
const {default: Keyv} = require('keyv');
const {createClient} = require('redis');
const Redlock = require('redlock');
const {address, run, url, whileLeaderIsLost} = require('./scenario');

const PAGE = 'x'.repeat(20000);
const ignore = () => {}; // lost connections: the libraries connect again

run(async () => {
  const {RedisStore} = await import('connect-redis');
  const cache = createCache({stores: [new Keyv({store: new KeyvRedis(url), namespace: 'keyv'}).on('error', ignore)]});
  const queue = new Queue('orders', {connection: address}).on('error', ignore);
  const redlock = new Redlock([new Redis(address).on('error', ignore)]);
  const sessions = new RedisStore({client: await createClient({url}).on('error', ignore).connect()});

  async function browse(visit) {
    for (let page = 0; page < 10; page++) {
      await cache.set(`page:${visit}:${page}`, PAGE);
      await cache.get(`page:${visit}:${page}`);
    }
  }

  const orders = await whileLeaderIsLost(async (number) => {
    await browse(number);
    await sessions.set(`visitor${number}`, {cookie: {}, user: number});
    const lock = await redlock.lock(`order:${number}`, 600000);
    await queue.add('order', {number});
    return {number, lock};
  });
  for (let visit = 0; visit < 100; visit++) await browse(`later:${visit}`);

  async function tellLost(what, isKept) {
    console.log(`lost ${what}: ${(await Promise.all(orders.map(isKept))).filter((kept) => !kept).length}`);
  }

  await tellLost('sessions', async ({number}) => (await sessions.get(`visitor${number}`))?.user === number);
  await tellLost('locks', ({lock}) => lock.unlock().then(() => true, () => false));
  const done = new Set();
  const worker = new Worker('orders', async (job) => void done.add(job.data.number), {connection: address});
  worker.on('error', (error) => console.error(error.message));
  await new Promise((resolve) => worker.once('drained', resolve));
  await tellLost('jobs', ({number}) => done.has(number));
});
