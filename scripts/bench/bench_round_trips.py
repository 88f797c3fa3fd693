#!/usr/bin/python3 -B
"""Measures how many round trips between the nodes a client waits for. Three nodes are connected by a proxy that delays
their traffic. The clients are next to the leader.

    scripts/bench/bench_round_trips.py [SERVER ...] [--round_trip_ms 30] [--samples 40] [--flags="--read_mode=lease"]

Without SERVER it uses the program in build/ or in RAFTKV_BUILD_DIR. Build the proxy first
(scripts/build.sh release chaos_proxy). Writes a Markdown table of the medians."""

import argparse
import itertools
import os
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from bench import machine, row_of
from tests.chaos.chaos_cluster import ChaosCluster, Proxy
from tests.harness import cluster
from tests.harness.wire import ErrorReply

CLIENTS = 50
SCRIPT = "return redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1)"


def timed(connection, *command):
    began = time.perf_counter()
    reply = connection.call(*command)
    assert reply is not None and not isinstance(reply, ErrorReply), f"{command[0]}: {reply}"
    return time.perf_counter() - began


def repeated(leader, samples, *command):
    with leader.connect() as connection:
        return [timed(connection, *command) for _ in range(samples)]


def sets(leader, samples):
    return repeated(leader, samples, "SET", "key", "value")


def of_many_clients(*command):
    def load(leader, samples):
        with ThreadPoolExecutor(CLIENTS) as pool:
            runs = pool.map(lambda i: repeated(leader, samples, *command, f"key{i}"), range(CLIENTS))
        return itertools.chain(*runs)

    return load


def watched_execs(leader, samples):
    with leader.connect() as connection:
        for _ in range(samples):
            connection.pipeline([("WATCH", "watched"), ("MULTI",), ("INCR", "watched")])
            yield timed(connection, "EXEC")


def hand_offs(leader, samples):
    with leader.connect() as producer, leader.connect() as consumer:
        for _ in range(samples):
            consumer.send("BLPOP", "queue", 0)
            cluster.until(lambda: leader.info("clients")["blocked_clients"] == "1", 10, "the consumer is blocked")
            timed(producer, "SET", "key", "value")  # so that nothing is in flight any more
            began = time.perf_counter()
            producer.send("RPUSH", "queue", "job")
            assert consumer.read() == [b"queue", b"job"]
            yield time.perf_counter() - began
            producer.read()


LOADS = {
    "SET": sets,
    f"INCR, {CLIENTS} clients": of_many_clients("INCR"),
    f"EVAL that writes, {CLIENTS} clients": of_many_clients("EVAL", SCRIPT, 1),
    "EXEC after WATCH": watched_execs,
    "from RPUSH to a blocked BLPOP": hand_offs,
}


def measure(server, round_trip_ms, samples, flags):
    """Returns a cell for each load."""
    cluster.SERVER = os.path.abspath(server)
    with tempfile.TemporaryDirectory(dir=cluster.BUILD_DIR) as home:
        with ChaosCluster(3, [*cluster.ONE_LEADER, *flags.split()], home, Proxy(seed=1)) as nodes:
            leader = nodes.wait_leader(agreed=True)
            for source, target in itertools.permutations(nodes.nodes, 2):
                nodes.network.set(source, target, delay_ms=round_trip_ms // 2)
            medians = [statistics.median(load(leader, samples)) * 1000 for load in LOADS.values()]
    return [f"{ms:.1f} ({ms / round_trip_ms:.1f})" for ms in medians]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="*", default=[cluster.SERVER], metavar="SERVER")
    parser.add_argument("--round_trip_ms", type=int, default=30, help="an even number")
    parser.add_argument("--samples", type=int, default=40, help="of each client")
    parser.add_argument("--flags", default="", help="for every server")
    arguments = parser.parse_args()
    columns = [measure(one, arguments.round_trip_ms, arguments.samples, arguments.flags) for one in arguments.servers]
    print(f"{machine()}; {arguments.round_trip_ms} ms for a round trip.\n")
    print(row_of(["ms (round trips)", *arguments.servers]))
    print(row_of(["---"] * (1 + len(columns))))
    for row in zip(LOADS, *columns):
        print(row_of(row))


if __name__ == "__main__":
    main()
