// Starts the image in the first argument with Testcontainers' Redis module, and restarts it.
const assert = require("node:assert");
const { RedisContainer } = require("@testcontainers/redis");

async function main() {
  const container = await new RedisContainer(process.argv[2]).withPassword("secret").start();
  try {
    const cli = async (...words) => (await container.exec(["redis-cli", "-a", "secret", ...words])).output;
    assert.match((await container.exec(["redis-cli", "GET", "x"])).output, /NOAUTH/);
    assert.match(await cli("SET", "x", "42"), /OK/);
    await container.restart();
    assert.match(await cli("GET", "x"), /42/);
  } finally {
    await container.stop();
  }
}

main();
