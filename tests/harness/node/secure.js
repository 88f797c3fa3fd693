// Clients that get a URL with a user and a password, at both kinds of ports. For each line of its
// input, each of them increments a counter, and the program prints "done".
//   node secure.js CLUSTER_URL SINGLE_URL        with NODE_EXTRA_CA_CERTS
'use strict';

const readline = require('readline');
const Redis = require('ioredis');
const {createClient, createCluster} = require('redis');

const [clusterUrl, singleUrl] = process.argv.slice(2);
const {username, password} = new URL(clusterUrl);
const quiet = (client) => client.on('error', () => {});

// The outcome of a command is unknown if its node is killed.
async function increment(client) {
  for (;;) {
    try {
      return await client.incr('app:n');
    } catch (error) {
      if (/NOAUTH|NOPERM|WRONGPASS/.test(error.message)) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

async function main() {
  // Both cluster clients take a URL only for its own node, so the others need options.
  const clients = [
    quiet(new Redis(singleUrl)),
    quiet(new Redis.Cluster([clusterUrl], {redisOptions: {username, password, tls: {}}})),
    await quiet(createClient({url: singleUrl})).connect(),
  ];
  const cluster = {rootNodes: [{url: clusterUrl}], defaults: {username, password, socket: {tls: true}}};
  for await (const _ of readline.createInterface({input: process.stdin})) {
    // A new one, because that of node-redis does not look for another leader when its own is gone.
    const clustered = quiet(createCluster(cluster));
    await clustered.connect();
    for (const client of [...clients, clustered]) await increment(client);
    clustered.destroy();
    console.log('done');
  }
  process.exit(0);
}

main();
