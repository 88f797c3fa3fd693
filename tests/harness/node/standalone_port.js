// A program that knows one address. It writes growing numbers and reads each one back, until its
// input ends. Then it prints when each write was acknowledged, by the machine's monotonic clock,
// and how many writes were not.
//   node standalone_port.js ioredis|node-redis PORT KEY
'use strict';

const [library, port, key] = process.argv.slice(2);

const connectors = {
  async ioredis() {
    const Redis = require('ioredis');
    const client = new Redis({host: '127.0.0.1', port: Number(port)});
    client.on('error', () => {});
    return client;
  },
  async 'node-redis'() {
    const {createClient} = require('redis');
    const client = createClient({socket: {host: '127.0.0.1', port: Number(port)}});
    client.on('error', () => {});
    return client.connect();
  },
};

async function main() {
  const client = await connectors[library]();
  let stopping = false;
  process.stdin.on('end', () => (stopping = true)).resume();
  const acknowledged = [];
  const errors = [];
  let last = 0;
  for (let number = 1; !stopping; number++) {
    try {
      await client.set(key, String(number));
      last = number;
      acknowledged.push(Number(process.hrtime.bigint()) / 1e9);
      const seen = Number(await client.get(key));
      if (seen !== number) {
        console.error(`wrote ${number}, then read ${seen}`);
        process.exit(1);
      }
    } catch (error) {
      errors.push(String(error));
    }
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  // A pipe takes a long text in pieces, and the exit would cut it off.
  process.stdout.write(JSON.stringify({last, acknowledged, errors}), () => process.exit(0));
}

main();
