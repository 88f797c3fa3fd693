// Two socket.io servers with a common Redis, and what each adapter must do between them.
'use strict';

const {once} = require('node:events');
const {Server} = require('socket.io');
const {io: connect} = require('socket.io-client');
const {assert, until} = require('./scenario');

// `subscribed` waits until Redis has confirmed the subscriptions that the adapter has requested.
async function startServer(adapter, options, subscribed = async () => {}) {
  const server = new Server({adapter, ...options});
  server.listen(0, {host: '127.0.0.1'});
  await once(server.httpServer, 'listening');
  server.on('connection', (socket) => socket.on('join', async (room, reply) => {
    socket.join(room);
    await subscribed();
    reply();
  }));
  return server;
}

async function connectTo(server, name) {
  const client = connect(`http://127.0.0.1:${server.httpServer.address().port}`, {transports: ['websocket']});
  client.seen = [];
  client.on('news', (news) => client.seen.push(news));
  client.on('question', (number, reply) => reply(`${name} ${number}`));
  await once(client, 'connect');
  return client;
}

// Waits until both servers know each other, and until messages of each one reach the clients of the
// other.
async function introduce(servers, clients) {
  await until(async () => (await servers[0].of('/').adapter.serverCount()) === 2);
  for (const server of servers) {
    await until(() => {
      server.emit('news', 'hello');
      return clients.every((client) => client.seen.includes('hello'));
    });
    await until(async () => (await server.fetchSockets()).length === clients.length);
  }
  // Once this message has arrived, all earlier ones have arrived, too.
  for (const server of servers) server.emit('news', 'go');
  await until(() => clients.every((client) => client.seen.filter((word) => word === 'go').length === 2));
  for (const client of clients) client.seen.length = 0;
}

async function checkFeatures(servers) {
  const clients = await Promise.all([
    connectTo(servers[0], 'a'),
    connectTo(servers[1], 'b'),
    connectTo(servers[1], 'c'),
  ]);
  await introduce(servers, clients);

  const bytes = Buffer.from([0, 255, 10]);
  servers[0].emit('news', bytes);
  await until(() => clients.every((client) => client.seen.length === 1));
  for (const client of clients) assert.deepEqual(client.seen.pop(), bytes);

  await clients[1].emitWithAck('join', 'room');
  servers[0].to('room').emit('news', 'to the room');
  servers[0].except('room').emit('news', 'to the others');
  await until(() => clients.every((client) => client.seen.length === 1));
  assert.deepEqual(clients.map((client) => client.seen.pop()), ['to the others', 'to the room', 'to the others']);

  const replies = await servers[0].timeout(20000).emitWithAck('question', 7);
  assert.deepEqual(replies.sort(), ['a 7', 'b 7', 'c 7']);

  servers[1].on('between servers', (number, reply) => reply(number + 1));
  assert.deepEqual(await servers[0].serverSideEmitWithAck('between servers', 1), [2]);

  servers[0].in('room').socketsJoin('another');
  await until(async () => (await servers[0].in('another').fetchSockets()).length === 1);
  servers[0].in('another').disconnectSockets(true);
  await until(() => clients[1].disconnected);
  await until(async () => (await servers[0].fetchSockets()).length === 2);
  return [clients[0], clients[2]];
}

module.exports = {startServer, checkFeatures};
