#!/usr/bin/python3 -B
"""Measures what raftkv-cli backup --follow costs, as a share of the throughput without it. Runs with and without the
archiver take turns. Its first snapshot is finished before a run begins.

    scripts/bench/bench_backup.py [--nodes 3] [--rounds 5] [--seconds 3] [--points c50,c50P16] [--archive_in DIR]

Uses the programs in build/ or in RAFTKV_BUILD_DIR. Writes a Markdown table to stdout."""

import argparse
import os
import sys
import tempfile

from bench import machine, parse_point, requests_for, row_of, run_benchmark, spread, thousands
from bench_one_address import Port
from tests.harness.archiver import Archiver
from tests.harness.cluster import BUILD_DIR, Cluster


def row_for(cluster, leader, label, arguments):
    point = parse_point(label)
    requests = requests_for(Port(leader.port), "set", point, arguments.seconds)

    def rate():
        return float(run_benchmark(leader.port, "set", point, requests)[0]["rps"])

    def rate_with_archiver():
        with tempfile.TemporaryDirectory(dir=arguments.archive_in) as folder, Archiver(cluster, folder + "/archive") as archiver:
            measured = rate()
            archiver.wait_for(int(leader.raft()["raft_applied_index"]))
            if len(archiver.periods()) != 1:
                sys.exit(f"the archiver did not keep up: {archiver.told()}")
            return measured

    rounds = []
    for number in range(arguments.rounds):
        # The order changes, because the dataset grows from run to run.
        rounds.append((rate(), rate_with_archiver()) if number % 2 else (rate_with_archiver(), rate())[::-1])
        print(f"SET {label}: {rounds[-1][0]:,.0f} without, {rounds[-1][1]:,.0f} with", file=sys.stderr)
    cost = spread([1 - archived / plain for plain, archived in rounds], lambda share: f"{share:.1%}")
    return row_of([f"SET {label}", spread([plain for plain, _ in rounds], thousands), cost])


def main():
    folder = os.environ.setdefault("RAFTKV_TEST_DIR", os.path.join(BUILD_DIR, "bench"))
    os.makedirs(folder, exist_ok=True)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--nodes", default=3, type=int)
    parser.add_argument("--rounds", default=5, type=int)
    parser.add_argument("--seconds", default=3.0, type=float)
    parser.add_argument("--points", default="c50,c50P16", type=lambda text: text.split(","))
    parser.add_argument("--archive_in", default=folder, help="default: on the disk of the nodes")
    arguments = parser.parse_args()
    with Cluster(arguments.nodes) as cluster:
        leader = cluster.wait_leader(agreed=True)
        rows = [row_for(cluster, leader, label, arguments) for label in arguments.points]
    print(f"{machine()}; {arguments.rounds} rounds, median (min - max).\n")
    print("\n".join([row_of(["", "without/s", "cost of the archiver"]), row_of(["---"] * 3), *rows]))


if __name__ == "__main__":
    main()
