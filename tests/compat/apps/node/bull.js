// Bull: jobs with results, retries, delays, repetition, a limited rate and pauses. No job may be
// lost with the leader.
'use strict';

const Queue = require('bull');
const {address, assert, awaitJobs, run, until, whileLeaderIsLost} = require('./scenario');

function queueNamed(name, options) {
  const queue = new Queue(name, {redis: address, ...options});
  queue.on('error', () => {}); // lost connections: the library connects again
  return queue;
}

async function results() {
  const queue = queueNamed('sums');
  queue.process(5, async (job) => job.data.a + job.data.b);
  const jobs = await queue.addBulk(Array.from({length: 100}, (_, i) => ({data: {a: i, b: 1}})));
  assert.deepEqual(await Promise.all(jobs.map((job) => job.finished())), jobs.map((_, i) => i + 1));
  assert.equal(await queue.getCompletedCount(), 100);
  await queue.pause();
  const paused = await queue.add({a: 1, b: 2});
  assert.equal(await paused.getState(), 'paused');
  await queue.resume();
  assert.equal(await paused.finished(), 3);
  await queue.close();
}

async function retriesAndFailures() {
  const queue = queueNamed('hard');
  queue.process(async (job) => {
    if (job.attemptsMade < job.data.failures) throw new Error('again');
    return job.attemptsMade;
  });
  const options = {attempts: 3, backoff: 20};
  assert.equal(await (await queue.add({failures: 2}, options)).finished(), 2);
  await assert.rejects((await queue.add({failures: 9}, options)).finished(), /again/);
  assert.equal(await queue.getFailedCount(), 1);
  await queue.close();
}

async function delaysAndRepetition() {
  const queue = queueNamed('later');
  const begin = Date.now();
  const times = {delayed: [], repeated: []};
  queue.process('*', async (job) => times[job.name].push(Date.now() - begin));
  await queue.add('delayed', {}, {delay: 400});
  await queue.add('repeated', {}, {repeat: {every: 200}});
  await until(() => times.delayed.length === 1 && times.repeated.length >= 3);
  assert.ok(times.delayed[0] >= 400, `${times.delayed[0]} ms`);
  await queue.removeRepeatable('repeated', {every: 200});
  assert.deepEqual(await queue.getRepeatableJobs(), []);
  await queue.close();
}

async function limitedRate() {
  const queue = queueNamed('slow', {limiter: {max: 4, duration: 1000}});
  const times = [];
  queue.process(12, async () => times.push(Date.now()));
  await queue.addBulk(Array.from({length: 12}, () => ({data: {}})));
  await until(() => times.length === 12);
  // There are two pauses of a second. The first job may have been late.
  assert.ok(times[11] - times[0] >= 1000, `${times[11] - times[0]} ms`);
  await queue.close();
}

async function noneIsLost() {
  // If the reply is lost, a worker does not know that it has taken a job. When the job's lock
  // expires, another one gets it.
  const queue = queueNamed('kept', {settings: {lockDuration: 5000, stalledInterval: 2000}});
  const runs = [];
  queue.process(4, async (job) => runs.push(job.id));
  const acknowledged = await whileLeaderIsLost(async (number) => (await queue.add({number})).id);
  await awaitJobs(acknowledged, runs);
  await queue.close();
}

run(async () => {
  for (const part of [results, retriesAndFailures, delaysAndRepetition, limitedRate, noneIsLost]) await part();
});
