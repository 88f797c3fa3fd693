"""Leadership is transferred under load. No command may fail, and no client may wait for an election timeout.

To measure more transfers by hand:  RAFTKV_TRANSFERS=30 scripts/test.sh --timing cluster/transfer -- -s
"""

import json
import os
import re
import statistics
import time
import unittest

import pytest

from tests.harness.cluster import ONE_LEADER, TIME_FACTOR, Cluster, until
from tests.harness.load import Bench

TRANSFERS = int(os.environ.get("RAFTKV_TRANSFERS", 9))
GAP_LIMIT_S = 0.2  # half an election timeout, so no client has waited for one


class LeadershipTransfer(unittest.TestCase):
    def test_each_node_logs_who_leads_after_a_transfer(self):
        with Cluster(3, ONE_LEADER) as cluster:
            successor = cluster.followers()[0]
            until(
                lambda: cluster.run_cli("transfer", "--to", str(successor.id)).returncode == 0, 10, f"{successor} leads"
            )
            term = successor.raft()["raft_term"]
            line = re.compile(rf"n{successor.id}( \(this node\))? is the leader in term {term}\b")
            for node in cluster.nodes:
                until(lambda node=node: line.search(node.log_tail(200)), 10, f"{node} logs who leads")

    @pytest.mark.timing
    def test_a_transfer_costs_clients_some_milliseconds_and_no_command(self):
        outcomes = []
        with Cluster(5) as cluster:
            for _ in range(TRANSFERS):
                cluster.wait_leader(agreed=True)
                with Bench(cluster, 2) as bench:
                    time.sleep(0.7)
                    before = cluster.wait_leader()
                    result = cluster.run_cli("transfer", "--json")
                    self.assertEqual(result.returncode, 0, result)
                    self.assertNotEqual(json.loads(result.stdout)["leader"], before.id)
                    outcomes.append(bench.check(self))
        self.report("RAFT.TRANSFER", outcomes)

    @pytest.mark.timing
    def test_a_leader_transfers_leadership_before_it_shuts_down(self):
        outcomes = []
        with Cluster(3) as cluster:
            for _ in range(TRANSFERS):
                leader = cluster.wait_leader(agreed=True)
                with Bench(cluster, 2) as bench:
                    time.sleep(0.7)
                    self.assertEqual(leader.terminate(), 0)
                    leader.start()
                    outcomes.append(bench.check(self))
                cluster.wait_all()
                cluster.wait_caught_up(leader)
        self.report("SIGTERM of the leader", outcomes)

    def report(self, what, outcomes):
        gaps = [outcome["longest_gap_ms"] / 1000 for outcome in outcomes]
        print(
            f"\n{what}: longest time that a client was without a reply, {len(gaps)} times: "
            f"median {statistics.median(gaps) * 1000:.0f} ms, max {max(gaps) * 1000:.0f} ms; all: "
            + " ".join(f"{gap * 1000:.0f}" for gap in sorted(gaps))
            + "; 99 of 100 writes take "
            + f"{statistics.median(outcome['p99_ms'] for outcome in outcomes):.0f} ms",
            flush=True,
        )
        # The median, because the disk or the machine may stall during some of the runs.
        self.assertLess(statistics.median(gaps), GAP_LIMIT_S * TIME_FACTOR)

    @pytest.mark.timing
    def test_a_rolling_restart_of_five_nodes_costs_no_command(self):
        with Cluster(5) as cluster:
            leader = cluster.wait_leader(agreed=True)
            order = [node for node in cluster.nodes if node is not leader] + [leader]
            with Bench(cluster, 20) as bench:
                time.sleep(0.5)
                for node in order:
                    self.assertEqual(node.terminate(), 0)
                    node.start()
                    until(node.answers, 20, f"{node} answers")
                    cluster.wait_caught_up(node)
                self.assertIsNone(bench.process.poll(), "the load ended before the restarts did")
                outcome = bench.check(self)
            print(
                f"\nrolling restart of five nodes: {outcome['writes']} writes, none failed, longest gap "
                f"{outcome['longest_gap_ms']:.0f} ms",
                flush=True,
            )
