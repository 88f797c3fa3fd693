// The application for ioredis, node-redis and valkey-glide. See ../failover.py.
const { setTimeout: sleep } = require("node:timers/promises");

const [name, block, password, ...workloads] = process.argv.slice(2);
const AsyncFunction = (async () => {}).constructor;
const connect = new AsyncFunction("require", "password", `${block}\nreturn client;`);

// Where the libraries differ. `commit` returns null if a watched key has changed.
const library = {
  ioredis: () => {
    const unwrap = ([error, reply]) => {
      if (error) throw error;
      return reply;
    };
    return {
      begin: (client) => client.pipeline(),
      send: async (client, commands) => (await commands.exec()).map(unwrap),
      pop: async (client, key) => (await client.blpop(key, 1))[1],
      lock: (client, key) => client.set(key, "1", "EX", 60, "NX"),
      commit: async (client, key, value) => (await client.multi().set(key, value).exec())?.map(unwrap),
    };
  },
  "node-redis": () => {
    const { WatchError } = require("redis");
    return {
      begin: (client) => client.multi(),
      send: (client, commands) => commands.execAsPipeline(),
      pop: async (client, key) => (await client.blPop(key, 1)).element,
      lock: (client, key) => client.set(key, "1", { EX: 60, NX: true }),
      commit: (client, key, value) =>
        client.multi().set(key, value).exec().catch((error) => (error instanceof WatchError ? null : Promise.reject(error))),
    };
  },
  "valkey-glide": () => {
    const { Batch, ClusterBatch, GlideClient } = require("@valkey/valkey-glide");
    return {
      begin: (client) => (client instanceof GlideClient ? new Batch(false) : new ClusterBatch(false)),
      send: (client, commands) => client.exec(commands, true),
      // This timeout overrides requestTimeout.
      pop: async (client, key) => (await client.blpop([key], 0))[1],
      lock: (client, key) => client.customCommand(["SET", key, "1", "EX", "60", "NX"]),
      commit: (client, key, value) => client.exec(new Batch(true).set(key, value), true),
    };
  },
}[name]();

const calls = {
  counter: (client, key) => client.incr(key),
  pop: library.pop,
  lock: async (client, key, number) => ((await library.lock(client, `${key}:${number}`)) ? 1 : 0),
  async pipeline(client, key) {
    const commands = library.begin(client);
    for (let i = 0; i < 10; i++) commands.incr(key);
    return Math.max(...(await library.send(client, commands))); // valkey-glide reorders commands that it retries
  },
  async watch(client, key) {
    await client.watch([key]);
    const value = Number(await client.get(key)) + 1;
    return (await library.commit(client, key, String(value))) ? value : 0;
  },
};

workloads.forEach(async (workload) => {
  const client = await connect(require, password);
  for (let number = 0; ; number++) {
    const result = await calls[workload](client, `${name}:${workload}`, number).catch((error) => JSON.stringify(String(error)));
    process.stdout.write(`${workload} ${result}\n`);
    await sleep(20);
  }
});
