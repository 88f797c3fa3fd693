// Bee-Queue: jobs with results, progress, retries and delays. No job may be lost with the leader.
'use strict';

const Queue = require('bee-queue');
const {address, assert, awaitJobs, run, whileLeaderIsLost} = require('./scenario');

function queueNamed(name, options) {
  const queue = new Queue(name, {redis: address, ...options});
  queue.on('error', () => {}); // lost connections: the library connects again
  return queue;
}

const outcome = (job) => new Promise((resolve, reject) => job.on('succeeded', resolve).on('failed', reject));

async function results() {
  const queue = queueNamed('sums');
  queue.process(5, async (job) => {
    job.reportProgress(50);
    return job.data.a + job.data.b;
  });
  const jobs = Array.from({length: 100}, (_, i) => queue.createJob({a: i, b: 1}));
  let progress = 0;
  for (const job of jobs) job.on('progress', () => progress++);
  const outcomes = Promise.all(jobs.map(outcome));
  assert.equal((await queue.saveAll(jobs)).size, 0);
  assert.deepEqual(await outcomes, jobs.map((_, i) => i + 1));
  assert.equal(progress, 100);
  assert.equal((await queue.checkHealth()).succeeded, 100);
  await queue.close();
}

async function retriesAndDelays() {
  const queue = queueNamed('hard', {activateDelayedJobs: true});
  const attempts = {};
  queue.process(async (job) => {
    attempts[job.id] = (attempts[job.id] || 0) + 1;
    if (attempts[job.id] <= job.data.failures) throw new Error('again');
    return Date.now();
  });
  const good = queue.createJob({failures: 2}).retries(2).backoff('fixed', 50);
  await good.save();
  await outcome(good);
  assert.equal(attempts[good.id], 3);
  const bad = queue.createJob({failures: 1});
  await bad.save();
  await assert.rejects(outcome(bad), /again/);
  const time = Date.now() + 500;
  const delayed = queue.createJob({failures: 0}).delayUntil(time);
  await delayed.save();
  assert.ok((await outcome(delayed)) >= time);
  await queue.close();
}

async function noneIsLost() {
  const queue = queueNamed('kept', {stallInterval: 2000});
  const runs = [];
  queue.process(4, async (job) => runs.push(job.id));
  // If the reply is lost, a worker does not know that it has taken a job. This gives the job to
  // another one.
  queue.checkStalledJobs(2000);
  const acknowledged = await whileLeaderIsLost(async (number) => (await queue.createJob({number}).save()).id);
  await awaitJobs(acknowledged, runs);
  await queue.close();
}

run(async () => {
  for (const part of [results, retriesAndDelays, noneIsLost]) await part();
});
