#!/usr/bin/python3
"""Measures how many reads of a cache find their key, in RaftKV and in a stock Redis with the same number of keys.

    scripts/bench/hit_rate.py [--keys 200000] [--reads 1000000] [--policy allkeys-lru ...]

Keys are chosen by Zipf's law. A key that is not found is written, as applications do with a cache. Each server gets
the `maxmemory` that it needs for --share of the keys. RaftKV needs less memory for each key; with separate limits,
this does not influence the comparison. The limits are printed.
"""

import argparse
import bisect
import itertools
import os
import random
import subprocess
import sys
import tempfile
import time

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
sys.path.insert(0, ROOT)

from bench import redis_program  # noqa: E402
from tests.harness.cluster import Cluster, free_port_base, until  # noqa: E402
from tests.harness.wire import Connection  # noqa: E402

DEPTH = 50


class Zipf:
    """Random numbers below `count`. Small numbers are the most frequent."""

    def __init__(self, count, exponent, seed):
        weights = (1 / (rank + 1) ** exponent for rank in range(count))
        self.sums = list(itertools.accumulate(weights))
        self.random = random.Random(seed)

    def draw(self):
        return bisect.bisect(self.sums, self.random.random() * self.sums[-1])


def key(number):
    return f"key:{number * 2654435761 % (1 << 32):010}"


def fill(connection, count, value):
    for first in range(0, count, 1000):
        connection.pipeline([("SET", key(i), value) for i in range(first, min(first + 1000, count))])


def used(connection, field):
    text = connection.call("INFO", "memory").decode()
    return int(text.split(field + ":")[1].split()[0])


def hit_rate(connection, options, value):
    """The hit rate of the second half of the reads. During the first half the cache adapts to them."""
    zipf = Zipf(options.keys, options.exponent, seed=1)
    hits = reads = 0
    while reads < options.reads:
        wanted = [key(zipf.draw()) for _ in range(DEPTH)]
        found = connection.pipeline([("GET", one) for one in wanted])
        missed = [one for one, reply in zip(wanted, found) if reply is None]
        if missed:
            connection.pipeline([("SET", one, value) for one in missed])
        reads += DEPTH
        if reads > options.reads // 2:
            hits += DEPTH - len(missed)
    return hits / (options.reads // 2)


def measure(connection, policy, options, field):
    """Returns the hit rate, the number of keys at the end, `maxmemory`, and the seconds."""
    value = "v" * options.value_bytes
    connection.call("CONFIG", "SET", "maxmemory", "0")
    connection.call("FLUSHALL")
    fill(connection, int(options.keys * options.share), value)
    limit = used(connection, field)
    for name, wanted in (("maxmemory-policy", policy), ("maxmemory", limit)):
        reply = connection.call("CONFIG", "SET", name, wanted)
        assert reply == "OK", reply
    began = time.monotonic()
    rate = hit_rate(connection, options, value)
    return rate, connection.call("DBSIZE"), limit, time.monotonic() - began


def stock_redis(port, home):
    command = ["redis-server", "--port", str(port), "--save", "", "--dir", home, "--loglevel", "warning"]
    return subprocess.Popen(command, executable=redis_program(), stdout=subprocess.DEVNULL)


def connected(port):
    def attempt():
        try:
            return Connection(("127.0.0.1", port), 60.0)
        except OSError:
            return None

    return until(attempt, 10, "Redis answers")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=200_000, help="how many different keys are read")
    parser.add_argument("--share", type=float, default=0.2, help="the part of the keys that fits into memory")
    parser.add_argument("--reads", type=int, default=1_000_000)
    parser.add_argument("--exponent", type=float, default=0.9, help="of Zipf's law")
    parser.add_argument("--value_bytes", type=int, default=100)
    parser.add_argument("--policy", nargs="+", default=["allkeys-lru", "allkeys-lfu", "allkeys-random"])
    options = parser.parse_args()
    print("| policy | server | maxmemory | keys in the end | reads that found their key |\n| --- | --- | --- | --- | --- |")
    with tempfile.TemporaryDirectory() as home, Cluster(nodes=1) as cluster:
        port = free_port_base(1)
        redis = stock_redis(port, home)
        try:
            for policy in options.policy:
                for name, connection, field in (
                    ("Redis", connected(port), "used_memory"),
                    ("RaftKV", cluster.wait_leader().connect(60.0), "used_memory_dataset"),
                ):
                    rate, keys, limit, seconds = measure(connection, policy, options, field)
                    print(f"| {policy} | {name} | {limit / (1 << 20):.1f} MiB | {keys} | {rate:.1%} |", flush=True)
                    print(f"{name}: {options.reads / seconds:.0f} reads/s", file=sys.stderr)
                    connection.close()
        finally:
            redis.terminate()
            redis.wait()


if __name__ == "__main__":
    main()
