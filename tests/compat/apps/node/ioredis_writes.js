// ioredis with its default settings: no acknowledged write may be lost with the leader.
'use strict';

const Redis = require('ioredis');
const {address, assert, run, whileLeaderIsLost} = require('./scenario');

run(async () => {
  const client = new Redis(address);
  client.on('error', () => {}); // lost connections: the library connects again
  const acknowledged = await whileLeaderIsLost((number) => client.sadd('numbers', number).then(() => number));
  // With Sentinel this connects to a replica, and checks its role.
  const reader = new Redis({...address, role: 'slave'});
  reader.on('error', () => {});
  assert.ok((await reader.smismember('numbers', acknowledged)).every(Boolean));
});
