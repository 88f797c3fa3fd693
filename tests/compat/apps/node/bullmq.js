// BullMQ: jobs with results, priorities, retries, delays, schedules, a limited rate and flows. No
// job may be lost with the leader.
'use strict';

const {FlowProducer, Queue, QueueEvents, Worker} = require('bullmq');
const {address, assert, awaitJobs, run, tellLongestPause, until, whileLeaderIsLost} = require('./scenario');

const connection = {...address, maxRetriesPerRequest: null};

function worker(name, work, options) {
  const created = new Worker(name, work, {connection, ...options});
  created.on('error', () => {}); // lost connections: the library connects again
  return created;
}

async function results() {
  const queue = new Queue('sums', {connection});
  const events = new QueueEvents('sums', {connection});
  await events.waitUntilReady();
  const adder = worker('sums', async (job) => job.data.a + job.data.b, {concurrency: 10});
  const jobs = await queue.addBulk(Array.from({length: 200}, (_, i) => ({name: 'sum', data: {a: i, b: 1}})));
  assert.deepEqual(
      await Promise.all(jobs.map((job) => job.waitUntilFinished(events))), jobs.map((_, i) => i + 1));
  assert.equal(await queue.getCompletedCount(), 200);
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0);
  await Promise.all([adder.close(), events.close(), queue.close()]);
}

async function prioritiesAndNames() {
  const queue = new Queue('ordered', {connection});
  for (const priority of [3, 1, 2]) await queue.add('job', {priority}, {priority});
  for (let i = 0; i < 3; i++) await queue.add('once', {priority: 9}, {jobId: 'the-only-one', priority: 9});
  const seen = [];
  const reader = worker('ordered', async (job) => seen.push(job.data.priority));
  await until(() => seen.length === 4);
  assert.deepEqual(seen, [1, 2, 3, 9]);
  await Promise.all([reader.close(), queue.close()]);
}

async function retries() {
  const queue = new Queue('hard', {connection});
  const events = new QueueEvents('hard', {connection});
  await events.waitUntilReady();
  const tryer = worker('hard', async (job) => {
    if (job.attemptsMade < job.data.failures) throw new Error('again');
    return job.attemptsMade;
  });
  const options = {attempts: 3, backoff: {type: 'exponential', delay: 20}};
  const good = await queue.add('job', {failures: 2}, options);
  assert.equal(await good.waitUntilFinished(events), 2);
  const bad = await queue.add('job', {failures: 9}, options);
  await assert.rejects(bad.waitUntilFinished(events), /again/);
  assert.deepEqual((await queue.getFailed()).map((job) => job.id), [bad.id]);
  await Promise.all([tryer.close(), events.close(), queue.close()]);
}

async function delaysAndSchedules() {
  const queue = new Queue('later', {connection});
  const begin = Date.now();
  const times = {delayed: [], scheduled: []};
  const clock = worker('later', async (job) => times[job.name].push(Date.now() - begin));
  await queue.add('delayed', {}, {delay: 400});
  await queue.upsertJobScheduler('ticks', {every: 200}, {name: 'scheduled'});
  assert.equal(await queue.getJobSchedulersCount(), 1);
  await until(() => times.delayed.length === 1 && times.scheduled.length >= 4);
  assert.ok(times.delayed[0] >= 400, `${times.delayed[0]} ms`);
  assert.ok(times.scheduled[3] >= 400, `${times.scheduled} ms`);
  assert.ok(await queue.removeJobScheduler('ticks'));
  assert.equal(await queue.getJobSchedulersCount(), 0);
  await Promise.all([clock.close(), queue.close()]);
}

async function limitedRate() {
  const queue = new Queue('slow', {connection});
  await queue.addBulk(Array.from({length: 12}, () => ({name: 'job', data: {}})));
  const times = [];
  const slow = worker('slow', async () => times.push(Date.now()), {concurrency: 12, limiter: {max: 4, duration: 1000}});
  await until(() => times.length === 12);
  // There are two pauses of a second. The first job may have been late.
  assert.ok(times[11] - times[0] >= 1000, `${times[11] - times[0]} ms`);
  await Promise.all([slow.close(), queue.close()]);
}

async function flows() {
  const flow = new FlowProducer({connection});
  const events = new QueueEvents('parents', {connection});
  await events.waitUntilReady();
  const parents = worker('parents', async (job) => {
    return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, 0);
  });
  const children = worker('children', async (job) => job.data.value * 2, {concurrency: 3});
  const {job} = await flow.add({
    name: 'sum',
    queueName: 'parents',
    children: [1, 2, 3].map((value) => ({name: 'double', queueName: 'children', data: {value}})),
  });
  assert.equal(await job.waitUntilFinished(events), 12);
  await Promise.all([parents.close(), children.close(), events.close(), flow.close()]);
}

async function noneIsLost() {
  const queue = new Queue('kept', {connection});
  queue.on('error', () => {});
  const done = new Map(); // when, by id
  // If the reply is lost, a worker does not know that it has taken a job. When the job's lock
  // expires, another one gets it.
  const patience = {lockDuration: 5000, stalledInterval: 2000};
  const runs = [];
  const work = async (job) => {
    runs.push(job.id);
    done.set(job.id, performance.now());
  };
  const keeper = worker('kept', work, {concurrency: 4, ...patience});
  const acknowledged = await whileLeaderIsLost(async (number) => (await queue.add('job', {number})).id);
  await awaitJobs(acknowledged, runs);
  // Without the jobs that came late because they had stalled.
  const end = done.get(acknowledged.at(-1));
  tellLongestPause('the worker', [...done.values()].filter((time) => time <= end).sort((a, b) => a - b));
  await until(async () => (await queue.getActiveCount()) + (await queue.getWaitingCount()) === 0);
  assert.equal(await queue.getFailedCount(), 0);
  await Promise.all([keeper.close(), queue.close()]);
}

run(async () => {
  for (const part of [results, prioritiesAndNames, retries, delaysAndSchedules, limitedRate, flows, noneIsLost]) {
    await part();
  }
});
