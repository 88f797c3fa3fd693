"""Runs both readers of the change stream recipes with redis-py's cluster client, like tests/harness/node_newest/change_reader.js."""

import sys
import threading

from redis.cluster import RedisCluster

from tests.harness.change_recipes import recipes


def report(reader, key):
    sys.stdout.write(f"{reader} {key}\n")
    sys.stdout.flush()


def main(port, stream, position):
    client = RedisCluster("127.0.0.1", int(port), decode_responses=True)
    group = (client, stream, "redis-py", "worker", lambda event: report("group", event["key"]), lambda: None)
    threading.Thread(target=recipes.consume, args=group, daemon=True).start()
    for _, changes in recipes.follow(client, stream, position):
        for key in changes:
            report("xread", key)


if __name__ == "__main__":
    main(*sys.argv[1:])
