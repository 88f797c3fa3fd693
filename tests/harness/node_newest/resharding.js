// Counts with one cluster client until stdin ends. Any error, and any wrong count, ends the program.
'use strict';

const assert = require('node:assert/strict');

const [name, port] = [process.argv[2], Number(process.argv[3])];
const host = '127.0.0.1';
const KEYS = 100;
// The only setting: default timeouts of 250 ms and 1 s are too short on a loaded machine.
const PATIENCE_MS = 20000;

// Each returns the client, and a function that increments two keys in a transaction.
const CONNECT = {
  async 'ioredis'() {
    const client = new (require('ioredis').Cluster)([{host, port}], {slotsRefreshTimeout: PATIENCE_MS});
    client.on('error', assert.ifError);
    return [client, async (a, b) => (await client.multi().incr(a).incr(b).exec()).map(([error, value]) => error ?? value)];
  },
  async 'node-redis'() {
    const client = require('redis').createCluster({rootNodes: [{socket: {host, port}}]});
    client.on('error', assert.ifError);
    await client.connect();
    return [client, (a, b) => client.multi().incr(a).incr(b).exec()];
  },
  async 'valkey-glide'() {
    const {ClusterBatch, GlideClusterClient} = require('@valkey/valkey-glide');
    const patience = {requestTimeout: PATIENCE_MS, advancedConfiguration: {connectionTimeout: PATIENCE_MS}};
    const client = await GlideClusterClient.createClient({addresses: [{host, port}], ...patience});
    return [client, (a, b) => client.exec(new ClusterBatch(true).incr(a).incr(b), true)];
  },
};

async function main() {
  let ends = false;
  process.stdin.on('end', () => (ends = true)).resume();
  const [client, incrementBoth] = await CONNECT[name]();
  for (let round = 1; !ends; round++) {
    await Promise.all(Array.from({length: KEYS}, async (_, i) => {
      const key = `{${name}${i}}`;
      assert.equal(await client.incr(key), round);
      assert.deepEqual(await incrementBoth(`${key}a`, `${key}b`), [round, round]);
      assert.equal(await client.get(key), String(round));
    }));
    await client.incr(`rounds:${name}`);
  }
  process.exit(0);
}

main();
