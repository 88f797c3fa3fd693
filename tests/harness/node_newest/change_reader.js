// The read loops of `follow` and `consume` in docs/using/change-stream-recipes.md, with one cluster client. Prints the key of
// each event that either loop gets.
'use strict';

const {setTimeout: sleep} = require('node:timers/promises');

const [name, port, stream, firstPosition] = process.argv.slice(2);
const seed = {host: '127.0.0.1', port: Number(port)};
const [group, worker] = [name, 'worker'];
const [COUNT, BLOCK] = [100, 1000];
// The only setting: default timeouts of 250 ms and 1 s are too short on a loaded machine.
const PATIENCE_MS = 20000;

const warn = (error) => console.error(`${name}: ${error.message}`);

// Reads return a list of [ID, key].
const CONNECT = {
  async 'ioredis'() {
    const client = new (require('ioredis').Cluster)([seed], {slotsRefreshTimeout: PATIENCE_MS}).on('error', warn);
    const options = ['COUNT', COUNT, 'BLOCK', BLOCK, 'STREAMS', stream];
    const events = (reply) => (reply?.[0][1] ?? []).map(([id, fields]) => [id, fields[fields.indexOf('key') + 1]]);
    return {
      read: (id) => client.xread(...options, id).then(events),
      readGroup: (id) => client.xreadgroup('GROUP', group, worker, ...options, id).then(events),
      acknowledge: (ids) => client.xack(stream, group, ids),
    };
  },
  async 'node-redis'() {
    const client = require('redis').createCluster({rootNodes: [{socket: seed}]}).on('error', warn);
    await client.connect();
    const events = (reply) => (reply?.[0].messages ?? []).map(({id, message}) => [id, message.key]);
    return {
      read: (id) => client.xRead({key: stream, id}, {COUNT, BLOCK}).then(events),
      readGroup: (id) => client.xReadGroup(group, worker, {key: stream, id}, {COUNT, BLOCK}).then(events),
      acknowledge: (ids) => client.xAck(stream, group, ids),
    };
  },
  async 'valkey-glide'() {
    const patience = {requestTimeout: PATIENCE_MS, advancedConfiguration: {connectionTimeout: PATIENCE_MS}};
    const client = await require('@valkey/valkey-glide').GlideClusterClient.createClient({addresses: [seed], ...patience});
    const options = {count: COUNT, block: BLOCK};
    const events = (reply) => Object.entries(reply?.[0]?.value ?? {}).map(([id, fields]) => [id, new Map(fields).get('key')]);
    return {
      read: (id) => client.xread({[stream]: id}, options).then(events),
      readGroup: (id) => client.xreadgroup(group, worker, {[stream]: id}, options).then(events),
      acknowledge: (ids) => client.xack(stream, group, ids),
    };
  },
};

async function retry(call, argument) {
  for (;;) {
    try {
      return await call(argument);
    } catch (error) {
      warn(error);
      await sleep(100);
    }
  }
}

async function follow(client) {
  for (let position = firstPosition; ;) {
    for (const [id, key] of await retry(client.read, position)) {
      console.log(`xread ${key}`);
      position = id;
    }
  }
}

async function consume(client) {
  for (;;) {
    for (const start of ['0', '>']) {
      const events = await retry(client.readGroup, start);
      for (const [, key] of events) console.log(`group ${key}`);
      if (events.length > 0) await retry(client.acknowledge, events.map(([id]) => id));
    }
  }
}

// A blocking read occupies its connection, so each loop has its own client.
CONNECT[name]().then(follow);
CONNECT[name]().then(consume);
