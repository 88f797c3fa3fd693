"""Counts with redis-py's cluster client until stdin ends, like tests/harness/node_newest/resharding.js."""

import itertools
import select
import sys

from redis.cluster import RedisCluster

KEYS = 30


def main(port):
    client = RedisCluster("127.0.0.1", int(port))
    keys = [f"{{redis-py{number}}}" for number in range(KEYS)]
    for count in itertools.count(1):
        for key in keys:
            assert client.incr(key) == count
            assert client.pipeline(transaction=True).incr(key + "a").incr(key + "b").execute() == [count, count]
        pipeline = client.pipeline()
        for key in keys:
            pipeline.get(key)
        assert pipeline.execute() == [b"%d" % count] * KEYS
        client.incr("rounds:redis-py")
        if select.select([sys.stdin], [], [], 0)[0]:
            return


if __name__ == "__main__":
    main(sys.argv[1])
