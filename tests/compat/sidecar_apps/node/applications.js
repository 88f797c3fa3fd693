// The Node.js applications of ../failovers.py. The argument selects one.
'use strict';

require('reflect-metadata');
const assert = require('node:assert/strict');
const {once} = require('node:events');
const {createServer} = require('node:http');
const {setTimeout: sleep} = require('node:timers/promises');
const {Controller, Module} = require('@nestjs/common');
const {NestFactory} = require('@nestjs/core');
const {ClientProxyFactory, MessagePattern, Transport} = require('@nestjs/microservices');
const {createAdapter} = require('@socket.io/redis-adapter');
const Redis = require('ioredis');
const {firstValueFrom} = require('rxjs');
const {Server} = require('socket.io');
const {io: connect} = require('socket.io-client');

const {NEAR_URL, FAR_URL} = process.env;
const PAUSE_MS = 50;

// Calls send(0), send(1) and so on, until standard input is closed. Returns those numbers.
async function sendUntilStopped(send) {
  const sent = [];
  process.stdin.resume();
  while (!process.stdin.readableEnded) {
    send(sent.length);
    sent.push(sent.length);
    await sleep(PAUSE_MS);
  }
  return sent;
}

async function socketio() {
  const [near, far] = await Promise.all([NEAR_URL, FAR_URL].map(async (url) => {
    const http = createServer().listen(0, '127.0.0.1');
    await once(http, 'listening');
    return new Server(http, {adapter: createAdapter(new Redis(url), new Redis(url))});
  }));
  const seen = [];
  const client = connect(`http://127.0.0.1:${far.httpServer.address().port}`).on('news', (number) => {
    seen.push(number);
    console.log('step');
  });
  while (!client.connected || (await near.of('/').adapter.serverCount()) < 2) await sleep(PAUSE_MS);
  const sent = await sendUntilStopped((number) => near.emit('news', number));
  near.emit('last');
  await once(client, 'last');
  assert.deepEqual(seen, sent);
}

function nestOptions(url) {
  const {hostname, port, username, password} = new URL(url);
  return {transport: Transport.REDIS, options: {host: hostname, port: Number(port), username, password}};
}

async function nestjs() {
  const runs = [];
  class Echo {
    echo({number}) {
      runs.push(number);
      return {number};
    }
  }
  class Service {}
  // Plain JavaScript has no syntax for decorators.
  MessagePattern('echo')(Echo.prototype, 'echo', Object.getOwnPropertyDescriptor(Echo.prototype, 'echo'));
  Controller()(Echo);
  Module({controllers: [Echo]})(Service);
  await (await NestFactory.createMicroservice(Service, nestOptions(FAR_URL))).listen();
  // listen() does not wait for the subscription.
  const observer = new Redis(NEAR_URL);
  while ((await observer.pubsub('NUMSUB', 'echo'))[1] === 0) await sleep(PAUSE_MS);

  const client = ClientProxyFactory.create(nestOptions(NEAR_URL));
  await client.connect();
  const call = async (number) => {
    assert.deepEqual(await firstValueFrom(client.send('echo', {number})), {number});
    console.log('step');
  };
  const calls = [];
  const sent = await sendUntilStopped((number) => calls.push(call(number)));
  await Promise.all(calls);
  assert.deepEqual(runs.sort((a, b) => a - b), sent);
}

({socketio, nestjs})[process.argv[2]]().then(() => process.exit(0));
