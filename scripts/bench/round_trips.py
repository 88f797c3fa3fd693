"""How many round trips between the nodes a client waits for."""

import itertools
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from scripts.bench.load import chosen
from scripts.bench.report import machine, print_header, print_row
from scripts.bench.servers import temporary_folder
from tests.chaos.chaos_cluster import ChaosCluster, Proxy
from tests.harness.cluster import LONG_TIMEOUTS, until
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
            until(lambda: leader.info("clients")["blocked_clients"] == "1", 10, "the consumer is blocked")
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


def measure(program, flags, loads, samples, round_trip_ms):
    """Returns a cell for each load. `program` is None for this build."""
    with temporary_folder() as home, ChaosCluster(3, [*LONG_TIMEOUTS, *flags], home, Proxy(seed=1), old_server=program) as cluster:
        leader = cluster.wait_leader(agreed=True)
        for source, target in itertools.permutations(cluster.nodes, 2):
            cluster.network.set(source, target, delay_ms=round_trip_ms // 2)
        medians = [statistics.median(load(leader, samples)) * 1000 for load in loads.values()]
    return [f"{ms:.1f} ({ms / round_trip_ms:.1f})" for ms in medians]


def run(flags, loads="", rounds=40, round_trip_ms=30, baseline=None):
    """How many round trips between the nodes a client waits for.

    Three nodes are connected by a proxy that delays their traffic, and the clients are next to the leader. Build the
    tools first: scripts/build.sh release chaos_proxy chaos_disk."""
    selected = chosen(LOADS, loads)
    programs = {"RaftKV": None} | ({"baseline": baseline} if baseline else {})
    columns = [measure(program, flags, selected, rounds, round_trip_ms) for program in programs.values()]
    print(f"{machine()}; {round_trip_ms} ms for a round trip.")
    print_header("median ms (round trips)", *programs)
    for row in zip(selected, *columns):
        print_row(*row)
