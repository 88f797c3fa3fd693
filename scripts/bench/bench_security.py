#!/usr/bin/python3 -B
"""Measures what TLS and a user with key patterns cost, as a share of the throughput without them. A cluster and a stock
Redis that syncs each write get the same runs of redis-benchmark, in turns. Peers are encrypted in all runs.

    scripts/bench/bench_security.py [--nodes 3] [--rounds 5] [--seconds 3] [--points c50,c50P16]

Uses the programs in build/ or in RAFTKV_BUILD_DIR. Writes a Markdown table to stdout."""

import argparse
import contextlib
import os
import sys
import tempfile

from bench import RedisSystem, machine, parse_point, requests_for, row_of, run_benchmark, spread, thousands
from bench_one_address import Port
from tests.harness.certificates import Authority
from tests.harness.cluster import BUILD_DIR, HOST, Cluster, free_port_base
from tests.harness.wire import Connection

USER = ("ACL", "SETUSER", "app", "on", ">secret", "~session:*", "%R~config:*", "~key:*", "+@all", "-@dangerous", "+config|get")


class RedisWithTls(RedisSystem):
    def __init__(self, folder, pair):
        self.pair = pair
        self.tls_port = free_port_base(2) + 1
        super().__init__(folder)

    def start(self, flags):
        files = ["--tls-cert-file", self.pair.cert, "--tls-key-file", self.pair.key]
        super().start([*flags, "--tls-port", str(self.tls_port), "--tls-auth-clients", "no", *files])


def measure(name, port, tls_port, cacert, test, label, arguments):
    """One row of the table."""
    point = parse_point(label)
    requests = requests_for(Port(port), test, point, arguments.seconds)
    ways = ((port, []), (tls_port, ["--tls", "--cacert", cacert]), (port, ["--user", "app", "-a", "secret"]))
    rounds = []
    for _ in range(arguments.rounds):
        rounds.append([float(run_benchmark(to, [*flags, "-t", test], point, requests)[0]["rps"]) for to, flags in ways])
        print(f"{name} {test} {label}: " + ", ".join(f"{rps:,.0f}" for rps in rounds[-1]), file=sys.stderr)
    costs = [spread([1 - one[way] / one[0] for one in rounds], lambda share: f"{share:.0%}") for way in (1, 2)]
    return row_of([f"{test.upper()} {label}", name, spread([one[0] for one in rounds], thousands), *costs])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--nodes", default=3, type=int)
    parser.add_argument("--rounds", default=5, type=int)
    parser.add_argument("--seconds", default=3.0, type=float)
    parser.add_argument("--points", default="c50,c50P16", type=lambda text: text.split(","))
    arguments = parser.parse_args()
    os.makedirs(os.environ.setdefault("RAFTKV_TEST_DIR", os.path.join(BUILD_DIR, "bench")), exist_ok=True)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ["RAFTKV_TEST_DIR"]))
        authority = Authority(folder)
        pair = authority.issue("node")
        cluster = stack.enter_context(Cluster(arguments.nodes, [*authority.server_flags(pair, "allow"), "--tls_auth_clients=no"]))
        redis = stack.enter_context(contextlib.closing(RedisWithTls(folder, pair)))
        leader = cluster.wait_leader(agreed=True)
        systems = (("RaftKV", leader.port, leader.port), ("Redis", redis.port, redis.tls_port))
        for _, port, _ in systems:
            with Connection((HOST, port)) as connection:
                assert connection.call(*USER) == "OK"
        rows = [
            measure(*system, authority.cert, test, label, arguments)
            for test in ("set", "get")
            for label in arguments.points
            for system in systems
        ]
        if cluster.wait_leader() is not leader:
            sys.exit("the leader changed during the measurement")
    print(f"{machine()}; {arguments.rounds} rounds, median (min - max).\n")
    print(row_of(["", "", "plain/s", "cost of TLS", "cost of key patterns"]))
    print(row_of(["---"] * 5))
    print("\n".join(rows))


if __name__ == "__main__":
    main()
