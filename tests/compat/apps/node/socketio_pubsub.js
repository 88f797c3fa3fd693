// socket.io with @socket.io/redis-adapter: two servers work as one, also under the next leader.
'use strict';

const Redis = require('ioredis');
const {createAdapter, createShardedAdapter} = require('@socket.io/redis-adapter');
const {address, assert, run, until, whileLeaderIsLost, EXACTLY_ONCE} = require('./scenario');
const {checkFeatures, startServer} = require('./socketio');

const numbersIn = (text) => [...String(text).matchAll(/<news (\d+)>/g)].map((match) => Number(match[1]));

// After a reconnect, ioredis resends unanswered messages, and may send newer messages before them. So the
// expected order is the one on the wire.
const written = [];
function recordWrites(socket) {
  const write = socket.write.bind(socket);
  socket.write = (data) => {
    written.push(...numbersIn(data));
    return write(data);
  };
}

// Not node-redis: the adapter does not expect that PUBLISH can fail.
function connected() {
  const client = new Redis(address).on('error', () => {});
  return client.on('connect', () => recordWrites(client.stream));
}

async function startServers(create) {
  // The sharded adapter subscribes to a room without awaiting the reply, so a message that is sent on
  // another connection could overtake the subscription.
  const start = (subscriber = connected()) =>
    startServer(create(connected(), subscriber, {requestsTimeout: 20000}), {}, () => subscriber.ping());
  return [await start(), await start()];
}

run(async () => {
  await checkFeatures(await startServers(createShardedAdapter)); // SSUBSCRIBE and SPUBLISH
  const servers = await startServers(createAdapter);
  const clients = await checkFeatures(servers);
  const sent = await whileLeaderIsLost(async (number) => servers[0].emit('news', `<news ${number}>`));
  // As with any Redis, a message is lost if no subscriber is connected.
  await until(() => {
    servers[0].emit('news', 'afterwards');
    return clients[1].seen.includes('afterwards');
  });
  const numbers = numbersIn(clients[1].seen);
  const inOrder = written.reduce((count, number) => count + (number === numbers[count]), 0);
  assert.ok(inOrder > 0 && inOrder === numbers.length, `published ${written}, but received ${numbers}`);
  if (EXACTLY_ONCE) assert.deepEqual(numbers, [...sent.keys()]);
});
