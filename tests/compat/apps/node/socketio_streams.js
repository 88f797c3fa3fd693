// socket.io with @socket.io/redis-streams-adapter: two servers work as one. Clients that were
// disconnected get the messages that they missed. No entry of the stream may be lost with the
// leader.
'use strict';

const {createClient} = require('redis');
const {createAdapter} = require('@socket.io/redis-streams-adapter');
const {assert, run, until, url, whileLeaderIsLost} = require('./scenario');
const {checkFeatures, startServer} = require('./socketio');

async function connected() {
  return createClient({url}).on('error', () => {}).connect();
}

async function checkRecovery([first], [here, there]) {
  first.emit('news', 'before');
  await until(() => there.seen.includes('before'));
  const {id} = there;
  there.io.engine.close();
  assert.ok(there.disconnected);
  first.emit('news', 'meanwhile');
  await until(() => here.seen.includes('meanwhile'));
  await until(() => there.seen.includes('meanwhile'));
  assert.ok(there.recovered);
  assert.equal(there.id, id);
}

run(async () => {
  const servers = [];
  for (let i = 0; i < 2; i++) {
    const adapter = createAdapter(await connected(), {blockTimeInMs: 1000});
    servers.push(await startServer(adapter, {connectionStateRecovery: {maxDisconnectionDuration: 60000}}));
  }
  const clients = await checkFeatures(servers);
  await checkRecovery(servers, clients);

  for (const client of clients) client.seen.length = 0;
  await whileLeaderIsLost(async (number) => servers[0].emit('news', number));
  servers[0].emit('news', 'last');
  await until(() => clients[1].seen.includes('last'));
  const reader = await connected();
  const entries = await reader.xRange('socket.io', '-', '+');
  const kept = entries.filter(({message}) => message.data && message.data.includes('"news"'))
                      .map(({message}) => JSON.parse(message.data).packet.data[1]);
  assert.deepEqual(clients[1].seen, kept.slice(kept.indexOf(0)));
});
