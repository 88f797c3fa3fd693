// The application for ioredis, node-redis and valkey-glide. See ../outage.py.
const readline = require("node:readline");

const [library, block, password] = process.argv.slice(2);
const connect = eval(`async () => { ${block}\nreturn client; }`);
const sendsNothing = () => true; // these libraries send a transaction as a whole

const steps = {
  connect: (client) => client.ping(),
  select: (client) => client.select(1),
  get: (client, key) => client.get(key),
  set: (client, key) => client.set(key, "value"),
  watch: (client, key) => client.watch([key]),
  unwatch: (client) => client.unwatch(),
  multi: sendsNothing,
  queue: sendsNothing,
  discard: sendsNothing,
  exec: (client, key) => client.multi().set(key, "value").exec(),
  ...{
    ioredis: {
      auth: (client) => client.auth(password),
      lock: (client, key) => client.set(key, "stolen", "NX"),
      pop: (client, key) => client.blpop(key, 0),
      subscribe: (client, key) => client.subscribe(key),
    },
    "node-redis": {
      auth: (client) => client.auth({ password }),
      lock: (client, key) => client.set(key, "stolen", { NX: true }),
      pop: (client, key) => client.blPop(key, 0),
      subscribe: (client, key) => client.subscribe(key, () => {}),
    },
    "valkey-glide": {
      auth: (client) => client.customCommand(["AUTH", password]),
      lock: (client, key) => client.set(key, "stolen", { conditionalSet: "onlyIfDoesNotExist" }),
      pop: (client, key) => client.blpop([key], 0),
      subscribe: (client, key) => client.subscribe(new Set([key]), 1000),
      exec: (client, key) => client.exec(new (require("@valkey/valkey-glide").Batch)(true).set(key, "value"), true),
    },
  }[library],
};

(async () => {
  const clients = {};
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [name, step, key] = line.split(" ");
    try {
      if (step === "connect") clients[name] = await connect();
      console.log(JSON.stringify({ value: (await steps[step](clients[name], key)) ?? null }));
    } catch (error) {
      if (error instanceof TypeError) throw error;
      console.log(JSON.stringify({ error: String(error) }));
    }
  }
})();
