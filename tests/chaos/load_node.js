'use strict';
// Clients of a chaos run that use a library for Node.js. All clients of a process share a
// connection. Records what they saw, in the format of chaos_history.h, for the keys of
// chaos_workloads.h. Argument: the settings as JSON.

const fs = require('fs');

const settings = JSON.parse(process.argv[2]);
const out = fs.openSync(settings.history, 'w');
const now = () => Number(process.hrtime.bigint());
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// A small random generator with a seed, which Math.random() does not have.
function generator(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296;
  };
}

// A run with --secure.
const {RAFTKV_CACERT: cacert, RAFTKV_USER: username, RAFTKV_PASSWORD: password} = process.env;
const tls = cacert && {ca: fs.readFileSync(cacert)};
const login = username ? {username, password} : {};

const addresses = settings.nodes.split(',').map((address) => {
  const [host, port] = address.split(':');
  return {host, port: Number(port)};
});

// `isReply` says whether an error is a reply of the server. `sendings()` is called for each
// command. It returns a function that says how often the library has sent the command so far.
const libraries = {
  // This client sends nothing twice, and does not wait for the cluster to return.
  'ioredis-cluster'() {
    const {Cluster} = require('ioredis');
    const client = new Cluster(addresses, {
      enableOfflineQueue: false,
      retryDelayOnFailover: 0,
      retryDelayOnClusterDown: 0,
      slotsRefreshTimeout: 500,
      slotsRefreshInterval: 500,
      clusterRetryStrategy: () => 50,
      redisOptions: {autoResendUnfulfilledCommands: false, commandTimeout: 1500, connectTimeout: 250, tls, ...login},
    });
    return {client, isReply: (error) => error.name === 'ReplyError', sendings: () => () => 1};
  },

  // The usual client, with one address. Commands without a reply are sent again after a reconnect.
  ioredis() {
    const client = new (require('ioredis'))({...addresses[0], tls, ...login});
    let connections = 0;
    client.on('ready', () => connections++);
    const sendings = () => {
      const before = client.status === 'ready' ? connections - 1 : connections;
      return () => connections - before;
    };
    return {client, isReply: (error) => error.name === 'ReplyError', sendings};
  },

  // The usual client, too. When the connection is lost, commands without a reply fail, and waiting
  // ones are sent once.
  'node-redis'() {
    const {createClient, ErrorReply} = require('redis');
    const client = createClient({socket: {...addresses[0], tls: Boolean(tls), ...tls}, ...login});
    client.connect();
    return {client, isReply: (error) => error instanceof ErrorReply, sendings: () => () => 1};
  },
};

const {client, isReply, sendings} = libraries[settings.library]();
client.on('error', () => {});
if (settings.sidecar) {
  client.on('reconnecting', () => {
    console.error('the connection to the sidecar proxy was lost');
    finish(1);
  });
}

const DEFINITE = /^(MOVED|ASK|CLUSTERDOWN|TRYAGAIN|LOADING|READONLY|MASTERDOWN|NOREPLICAS) /;
const NEVER_SENT = /enableOfflineQueue options is false|^Too many Cluster redirections/;

function outcomeOf(error, sent) {
  if (sent === 0 || DEFINITE.test(error.message) || NEVER_SENT.test(error.message)) return false;
  return isReply(error) && !error.message.startsWith('UNKNOWN') ? false : 'unknown';
}

const open = new Map(); // by command: a function that says how often it was sent

function write(fields, outcome, error) {
  const line = {...fields, return: now(), ok: outcome};
  if (error) line.error = error;
  fs.writeSync(out, JSON.stringify(line) + '\n');
}

// The reply belongs to the last time that the command was sent. Each earlier time may have had an
// effect, too.
function end(fields, reply, outcome, error) {
  const sent = open.get(fields)();
  open.delete(fields);
  if (fields.op === 'get') {
    write({...fields, value: null, ...reply}, outcome, error);
    return;
  }
  for (let other = 1; other < sent; other++) write(fields, 'unknown', 'sent again');
  write({...fields, ...reply}, outcome, error);
}

async function command(fields, send, takeReply) {
  fields.call = now();
  const sent = sendings();
  open.set(fields, sent);
  try {
    const reply = await send();
    end(fields, takeReply(reply), true);
  } catch (error) {
    end(fields, {}, outcomeOf(error, sent()), `${error.name}: ${error.message}`);
  }
}

async function work(id, until) {
  const random = generator(settings.seed * 1009 + id);
  const draw = (count) => Math.floor(random() * count);
  let serial = 0;
  while (now() < until) {
    const epoch = Math.floor((now() - settings.start_ns) / (settings.epoch_ms * 1e6));
    const number = draw(settings.keys);
    const what = draw(10);
    const unique = `${id}.${++serial}`;
    const kind = ['reg', 'ctr', 'app'][draw(3)];
    const key = `${kind}:${epoch}:${number}`;
    if (what < 4) {
      await command({client: id, op: 'get', key}, () => client.get(key), (value) => ({value}));
    } else if (kind === 'ctr') {
      await command({client: id, op: 'incr', key, value: 1}, () => client.incr(key), (result) => ({result}));
    } else if (kind === 'app') {
      const value = unique + ';';
      await command({client: id, op: 'append', key, value}, () => client.append(key, value), (result) => ({result}));
    } else if (what === 9) {
      await command({client: id, op: 'del', key}, () => client.del(key), (result) => ({result}));
    } else {
      await command({client: id, op: 'set', key, value: unique}, () => client.set(key, unique), () => ({}));
    }
    await sleep(random() * settings.pause_us / 1000);
  }
}

const until = now() + settings.seconds * 1e9;
const workers = [];
for (let i = 0; i < settings.clients; i++) workers.push(work(settings.first_id + i, until));

function finish(code = 0) {
  for (const fields of [...open.keys()]) end(fields, {}, 'unknown', 'still on its way at the end');
  process.exit(code);
}
Promise.all(workers).then(() => finish());
process.on('SIGTERM', () => finish());
if (!settings.sidecar) setTimeout(finish, settings.seconds * 1000 + 3000);
