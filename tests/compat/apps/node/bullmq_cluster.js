// Adds and processes jobs with a cluster client until stdin ends. Each queue has a hash tag of its own. Any error,
// and any job that is not done exactly once, ends the program.
'use strict';

const assert = require('node:assert/strict');
const {Queue, Worker} = require('bullmq');
const {Cluster} = require('ioredis');

const QUEUES = 6;
const JOBS_PER_ROUND = 5;

async function main() {
  let ends = false;
  process.stdin.on('end', () => (ends = true)).resume();
  // The default of 1 s is too short on a loaded machine.
  const connection = new Cluster([{host: '127.0.0.1', port: Number(process.argv[2])}], {slotsRefreshTimeout: 20000});
  const awaited = new Map();  // by the name of a job: what to call when it is complete
  const queues = Array.from({length: QUEUES}, (_, i) => {
    const options = {connection, prefix: `{queue${i}}`};
    const worker = new Worker('jobs', async () => {}, options).on('error', assert.ifError);
    worker.on('completed', ({name}) => {
      assert.ok(awaited.has(name), `${name} was done twice`);
      awaited.get(name)();
      awaited.delete(name);
    });
    return new Queue('jobs', options).on('error', assert.ifError);
  });
  let added = 0;
  const run = (queue) => new Promise((resolve, reject) => {
    const name = `job ${++added}`;
    awaited.set(name, resolve);
    queue.add(name, {}).catch(reject);
  });
  while (!ends) {
    await Promise.all(queues.flatMap((queue) => Array.from({length: JOBS_PER_ROUND}, () => run(queue))));
    await connection.incr('rounds:bullmq');
  }
  for (const queue of queues) assert.equal(await queue.getCompletedCount(), added / QUEUES);
  process.exit(0);
}

main();
