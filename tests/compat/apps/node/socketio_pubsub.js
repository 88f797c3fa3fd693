// socket.io with @socket.io/redis-adapter: two servers work as one, also under the next leader.
'use strict';

const Redis = require('ioredis');
const {createAdapter, createShardedAdapter} = require('@socket.io/redis-adapter');
const {address, assert, run, until, whileLeaderIsLost, EXACTLY_ONCE} = require('./scenario');
const {checkFeatures, startServer} = require('./socketio');

// Not node-redis: the adapter does not expect that PUBLISH can fail. ioredis sends it again.
const connected = () => new Redis(address).on('error', () => {});

async function startServers(create) {
  const start = () => startServer(create(connected(), connected(), {requestsTimeout: 20000}));
  return [await start(), await start()];
}

run(async () => {
  await checkFeatures(await startServers(createShardedAdapter)); // SSUBSCRIBE and SPUBLISH
  const servers = await startServers(createAdapter);
  const clients = await checkFeatures(servers);
  const sent = await whileLeaderIsLost(async (number) => servers[0].emit('news', number));
  // As with any Redis, a message is lost if no subscriber is connected.
  await until(() => {
    servers[0].emit('news', 'afterwards');
    return clients[1].seen.includes('afterwards');
  });
  const numbers = clients[1].seen.filter(Number.isInteger);
  assert.ok(numbers.every((number, i) => i === 0 || number > numbers[i - 1]), 'news came twice, or in disorder');
  if (EXACTLY_ONCE) assert.equal(numbers.length, sent.length, 'news was lost');
});
