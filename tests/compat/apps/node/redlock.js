// Redlock: only one client holds a lock, and locks can be extended and expire. No lock may be lost
// with the leader.
'use strict';

const Redis = require('ioredis');
const Redlock = require('redlock');
const {address, assert, run, sleep, whileLeaderIsLost} = require('./scenario');

run(async () => {
  const clients = Array.from({length: 5}, () => new Redis(address).on('error', () => {}));
  const patient = clients.map((client) => new Redlock([client], {retryCount: -1, retryDelay: 5, retryJitter: 10}));
  const hasty = new Redlock([clients[0]], {retryCount: 0});

  let holders = 0;
  let turns = 0;
  await Promise.all(patient.map(async (redlock) => {
    for (let i = 0; i < 20; i++) {
      const lock = await redlock.lock('locks:shared', 5000);
      assert.equal(++holders, 1);
      await sleep(1);
      holders--;
      turns++;
      await lock.unlock();
    }
  }));
  assert.equal(turns, 100);

  const short = await hasty.lock('locks:short', 2000);
  await assert.rejects(hasty.lock('locks:short', 2000), Redlock.LockError);
  await short.extend(5000);
  await sleep(2500);
  await assert.rejects(hasty.lock('locks:short', 2000), Redlock.LockError);
  await sleep(2600);
  await (await hasty.lock('locks:short', 2000)).unlock();
  await assert.rejects(short.unlock(), Redlock.LockError);

  // Several resources are locked together or not at all.
  const both = await hasty.lock(['locks:a', 'locks:b'], 60000);
  await assert.rejects(hasty.lock(['locks:b', 'locks:c'], 60000), Redlock.LockError);
  await (await hasty.lock('locks:c', 60000)).unlock();

  await whileLeaderIsLost(async () => {
    const lock = await hasty.lock('locks:a', 1000).catch((error) => error);
    assert.ok(lock instanceof Redlock.LockError);
  });
  await both.unlock();
  await (await hasty.lock('locks:a', 1000)).unlock();
});
