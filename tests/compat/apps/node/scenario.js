// Shared by the scenarios: the address, a deadline, and how to lose the leader.
'use strict';

const assert = require('node:assert/strict');
const readline = require('node:readline');
const {setTimeout: sleep} = require('node:timers/promises');

const url = process.env.REDIS_URL;
// One server, or several Sentinels: "sentinel://host:port;sentinel://host:port".
const servers = url.split(';').map((one) => new URL(one)).map((one) => ({host: one.hostname, port: Number(one.port)}));
// As ioredis takes it.
const address = url.startsWith('sentinel:') ? {sentinels: servers, name: 'mymaster'} : servers[0];
const EXACTLY_ONCE = 'EXACTLY_ONCE' in process.env; // through the sidecar proxy
const DEADLINE_S = 90;
const CALLS_BEFORE = 50;
const CALLS_AFTERWARDS = 20;

const answers = readline.createInterface({input: process.stdin})[Symbol.asyncIterator]();

// tests/compat/apps/apps.py reads this line, kills the leader, and answers once another node leads.
async function loseLeader() {
  console.log('lose the leader');
  const {done} = await answers.next();
  assert.ok(!done, 'nobody answered');
}

// `times`: when something was done, in milliseconds and in order.
function tellLongestPause(what, times) {
  const pauses = times.slice(1).map((time, i) => time - times[i]);
  console.log(`longest pause of ${what}: ${(Math.max(...pauses) / 1000).toFixed(2)} s`);
}

// Calls work(0), work(1) and so on, one after the other. Meanwhile the leader is killed. Ends after
// some calls have succeeded under the next leader. Returns the results of all successful calls:
// only these are acknowledged.
async function whileLeaderIsLost(work) {
  let over = false;
  let lost;
  const results = [];
  const times = [];
  let failed = 0;
  for (let call = 0, afterwards = 0; afterwards < CALLS_AFTERWARDS; call++) {
    if (call === CALLS_BEFORE) lost = loseLeader().then(() => (over = true));
    const late = over;
    try {
      results.push(await work(call));
      times.push(performance.now());
      if (late) afterwards++;
    } catch (error) {
      if (EXACTLY_ONCE) throw error;
      failed++;
    }
    await sleep(5);
  }
  await lost;
  console.log(`${results.length} acknowledged and ${failed} failed across the end of the leader`);
  tellLongestPause('calls', times);
  return results;
}

// Returns the first true value of condition(). If there is none, the scenario's deadline ends the
// wait.
async function until(condition) {
  for (;;) {
    const value = await condition();
    if (value) return value;
    await sleep(20);
  }
}

// The worker appends a job's ID to `runs` each time that it runs the job.
async function awaitJobs(acknowledged, runs) {
  await until(() => acknowledged.every((id) => runs.includes(id)));
  if (EXACTLY_ONCE) assert.deepEqual([...runs].sort(), [...acknowledged].sort());
}

function run(scenario) {
  setTimeout(() => {
    console.error(`not done within ${DEADLINE_S} seconds`);
    process.exit(2);
  }, DEADLINE_S * 1000);
  scenario().then(
      () => process.exit(0),
      (error) => {
        console.error(error);
        process.exit(1);
      });
}

module.exports = {assert, awaitJobs, sleep, until, run, whileLeaderIsLost, tellLongestPause, address, url, EXACTLY_ONCE};
