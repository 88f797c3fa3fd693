// Keyv with @keyv/redis: values of all kinds, many at once, times to live and namespaces. No value
// may be lost with the leader.
'use strict';

const {default: Keyv} = require('keyv');
const {default: KeyvRedis} = require('@keyv/redis');
const {assert, run, sleep, url, whileLeaderIsLost} = require('./scenario');

function storeNamed(namespace) {
  // With a listener, a failed write returns false instead of throwing.
  return new Keyv({store: new KeyvRedis(url), namespace}).on('error', () => {});
}

run(async () => {
  const [mine, others] = [storeNamed('mine'), storeNamed('others')];
  const value = {text: 'ü', list: [1, null, {deep: true}], bytes: Buffer.from([0, 255])};
  assert.ok(await mine.set('value', value));
  assert.deepEqual(await mine.get('value'), value);
  assert.equal(await others.get('value'), undefined);
  assert.ok(await mine.set('short', 1, 2000));
  assert.equal(await mine.get('short'), 1);
  await sleep(2100);
  assert.equal(await mine.get('short'), undefined);
  assert.equal(await mine.has('short'), false);

  const many = Array.from({length: 500}, (_, i) => ({key: `k${i}`, value: i}));
  await mine.setMany(many);
  assert.deepEqual(await mine.get(many.map(({key}) => key)), many.map((entry) => entry.value));
  const found = new Map();
  for await (const [key, stored] of mine.iterator()) found.set(key, stored);
  assert.equal(found.size, 501);
  assert.ok(await mine.delete('k0'));
  assert.ok(await mine.delete(['k1', 'k2']));
  assert.deepEqual(await mine.get(['k0', 'k1', 'k2', 'k3']), [undefined, undefined, undefined, 3]);
  await others.set('stays', 'here');
  await mine.clear();
  assert.equal(await mine.has('value'), false);
  assert.equal(await others.get('stays'), 'here');

  const written = await whileLeaderIsLost(async (number) => {
    assert.ok(await mine.set(`kept${number}`, number));
    return number;
  });
  assert.deepEqual(await mine.get(written.map((number) => `kept${number}`)), written);
});
