#!/usr/bin/python3 -B
"""Measures what relaying costs. redis-benchmark connects to the leader's client port and, in turn, to a follower's
single port (--single_listen), which passes the commands on to the leader.

    scripts/bench/bench_one_address.py [--nodes 3] [--rounds 5] [--seconds 3] [--points c50]

Uses the programs in build/ or in RAFTKV_BUILD_DIR. Writes a Markdown table to stdout."""

import argparse
import os
import sys

from bench import machine, parse_point, requests_for, row_of, run_benchmark, spread, thousands
from tests.harness.cluster import BUILD_DIR, Cluster


class Port:
    """A system for bench.requests_for(), which needs only target()."""

    def __init__(self, port):
        self.port = port

    def target(self):
        return self.port


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--nodes", default=3, type=int)
    parser.add_argument("--rounds", default=5, type=int)
    parser.add_argument("--seconds", default=3.0, type=float)
    parser.add_argument("--points", default="c50", type=lambda text: text.split(","))
    arguments = parser.parse_args()
    os.environ.setdefault("RAFTKV_TEST_DIR", os.path.join(BUILD_DIR, "bench"))
    os.makedirs(os.environ["RAFTKV_TEST_DIR"], exist_ok=True)
    rows = []
    with Cluster(arguments.nodes, single=True) as cluster:
        leader = cluster.wait_leader(agreed=True)
        direct, relayed = Port(leader.port), Port(cluster.followers()[0].single_port)
        for test in ("set", "get"):
            for label in arguments.points:
                point = parse_point(label)
                requests = requests_for(direct, test, point, arguments.seconds)
                rounds = []
                for _ in range(arguments.rounds):
                    runs = [run_benchmark(port.target(), test, point, requests)[0] for port in (direct, relayed)]
                    rounds.append([float(row["rps"]) for row in runs])
                    print(f"{test} {label}: " + ", ".join(f"{rps:,.0f}" for rps in rounds[-1]), file=sys.stderr)
                cells = [spread([one[i] for one in rounds], thousands) for i in (0, 1)]
                ratio = spread([through / straight for straight, through in rounds], lambda value: f"{value:.2f}")
                rows.append(row_of([f"{test.upper()} {label}", *cells, ratio]))
        if cluster.wait_leader() is not leader:
            sys.exit("the leader changed during the measurement")
    print(f"{machine()}; {arguments.rounds} rounds, median (min - max).\n")
    print(row_of(["", "leader's port/s", "through a follower/s", "ratio"]))
    print(row_of(["---"] * 4))
    print("\n".join(rows))


if __name__ == "__main__":
    main()
