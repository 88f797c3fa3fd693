"""Real nodes whose wall clocks are wrong when they start, or step while they run."""

import os
import struct
import time
import unittest

import pytest

from tests.chaos.chaos_cluster import preloading
from tests.harness.archiver import offline
from tests.harness.cluster import HOST, ONE_LEADER, SANITIZED, Cluster, Node, patience, until
from tests.harness.wire import Connection

DAY_S = 86400


class NodeWithClock(Node):
    def set_clock(self, ahead_s):
        os.makedirs(self.home, exist_ok=True)
        with open(os.open(os.path.join(self.home, "clock"), os.O_WRONLY | os.O_CREAT), "wb") as file:
            file.write(struct.pack("q", ahead_s * 1_000_000))

    def arguments(self):
        environment = {**preloading("chaos_clock"), "CHAOS_CLOCK_FILE": os.path.join(self.home, "clock")}
        return ["/usr/bin/env", *(f"{name}={value}" for name, value in environment.items()), *super().arguments()]


def cluster_with_clocks(*ahead_s):
    cluster = Cluster(len(ahead_s), ONE_LEADER)
    cluster.nodes = [NodeWithClock(cluster, node.id, node.port, node.home) for node in cluster.nodes]
    for node, ahead in zip(cluster.nodes, ahead_s):
        node.set_clock(ahead)
    return cluster


@unittest.skipIf(SANITIZED, "not applicable: a sanitizer's runtime must be the first library")
class WrongClocks(unittest.TestCase):
    def assert_time_is_right(self, cluster):
        self.assertEqual(cluster.call("SET", "session", "v", "EXAT", int(time.time()) + 3600), "OK")
        self.assertAlmostEqual(cluster.call("TTL", "session"), 3600, delta=30)
        self.assertAlmostEqual(int(cluster.call("EVAL", "return redis.call('TIME')[1]", 0)), time.time(), delta=30)

    def test_the_clock_of_the_first_leader_does_not_set_the_time(self):
        with cluster_with_clocks(DAY_S, 0, 0) as cluster:
            wrong, lagging, third = cluster.nodes
            lagging.kill()
            self.assert_time_is_right(cluster)
            cluster.kill_all()
            # Of these two, only the one that has the last write can win the election.
            wrong.start()
            lagging.start()
            self.assertIs(cluster.wait_leader(20), wrong)
            third.start()
            self.assertEqual(cluster.call("GET", "session"), b"v")
            self.assert_time_is_right(cluster)

    def test_steps_back_during_flushes_do_not_stall_the_log(self):
        with cluster_with_clocks(0) as cluster, Connection((HOST, cluster.wait_leader().port), patience(20)) as client:
            megabyte = [("SET", "key", os.urandom(1 << 16))] * 16
            for hours in range(300):
                cluster.nodes[0].set_clock(-3600 * hours)
                self.assertEqual(client.pipeline(megabyte), ["OK"] * 16)

    def test_a_step_forward_is_followed_and_a_restart_then_expires_nothing(self):
        with cluster_with_clocks(-DAY_S, -DAY_S, -DAY_S) as cluster:
            began = time.monotonic()
            self.assertEqual(cluster.call("SET", "lock", "me", "EX", 600), "OK")
            leader = cluster.wait_leader()
            for node in cluster.nodes:
                node.set_clock(0)
            until(lambda: "Adjusting the cluster's time by +86" in leader.log_tail(), 30, "the reset")
            self.assert_time_is_right(cluster)
            cluster.kill_all()
            cluster.start()
            self.assertIn(cluster.call("TTL", "lock"), range(570 - int(time.monotonic() - began), 601))

    @pytest.mark.timing
    def test_a_sole_voter_follows_a_step_forward_at_once(self):
        with cluster_with_clocks(-DAY_S) as cluster:
            self.assertEqual(cluster.call("SET", "lock", "me", "EX", 600), "OK")
            cluster.nodes[0].set_clock(0)
            until(lambda: "Adjusting the cluster's time by +86" in cluster.nodes[0].log_tail(), 3, "the reset")
            self.assertAlmostEqual(cluster.call("TTL", "lock"), 590, delta=10)

    def test_a_restore_refuses_a_time_that_the_cluster_has_had_twice(self):
        with cluster_with_clocks(0) as cluster:
            node, out = cluster.nodes[0], os.path.join(cluster.home, "dump.rdb")
            self.assertEqual(cluster.call("SET", "early", 1), "OK")
            node.kill()
            node.set_clock(DAY_S)
            cluster.start()
            self.assertEqual(cluster.call("SET", "tomorrow", 1), "OK")
            node.set_clock(0)
            until(lambda: "back by" in str(cluster.call("RAFT.RESETCLOCK")), 10, "the leader hears the right clock")
            for command in ("RAFT.RESETCLOCK CONFIRM", "SET a 1", "SET b 1"):
                self.assertEqual(cluster.call(*command.split()), "OK")
            reset = offline("backup", "list", node.data_dir)["periods"][1]["first"]
            self.assertIn("is ambiguous", offline("restore", node.data_dir, "--until", reset["time"], "--out", out)["error"])
            restored = offline("restore", node.data_dir, "--before_index", reset["index"] + 1, "--out", out)
            self.assertEqual(restored["time"], reset["time"])

    def test_the_doctor_finds_a_wrong_time_and_its_advice_sets_it_right(self):
        with cluster_with_clocks(DAY_S, DAY_S, DAY_S) as cluster:
            began = time.monotonic()
            self.assertEqual(cluster.call("SET", "lock", "me", "EX", 600), "OK")
            for node in cluster.nodes:
                node.set_clock(0)
            until(lambda: "RAFT.RESETCLOCK CONFIRM" in cluster.run_cli("doctor").stdout, 20, "the doctor's advice")
            self.assertAlmostEqual(int(cluster.nodes[1].raft()["raft_clock_skew_ms"]), DAY_S * 1000, delta=30_000)

            until(lambda: "back by" in str(cluster.call("RAFT.RESETCLOCK")), 10, "the leader hears the right clocks")
            self.assertEqual(cluster.call("RAFT.RESETCLOCK", "CONFIRM"), "OK")
            self.assert_time_is_right(cluster)
            until(lambda: "cluster's time" not in cluster.run_cli("doctor").stdout, 20, "the finding ends")

            cluster.kill_all()
            cluster.start()
            self.assert_time_is_right(cluster)
            self.assertIn(cluster.call("TTL", "lock"), range(570 - int(time.monotonic() - began), 601))
