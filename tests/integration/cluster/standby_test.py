"""Consensus goes on while the main thread is busy, and a leader whose main thread hangs is replaced."""

import base64
import os
import time
import unittest
from unittest import mock

import pytest

from tests.harness.cluster import TIME_FACTOR, Cluster, until
from tests.harness.load import Load, check_writes
from tests.integration.operations.http_test import get, metrics

# A loaded machine may keep a whole process from running. The commands last for more than two of these timeouts.
ELECTION_MS = 1000
FLAGS = ("--enable_debug_command=yes", f"--election_timeout_ms={ELECTION_MS}")
LONG_S = 5


def begin(node, *command):
    connection = node.connect(timeout=60 * TIME_FACTOR)
    connection.send(*command)
    return connection


def wait_busy(node):
    until(lambda: "busy" in get(node, "/livez")[1], 20, "the standby answers")


def terms(cluster):
    return [node.raft()["raft_term"] for node in cluster.nodes]


@pytest.mark.timing
class StandbyTest(unittest.TestCase):
    def test_the_term_stays_while_all_nodes_spin_and_http_says_so(self):
        with Cluster(3, (*FLAGS, "--main_thread_stall_ms=60000")) as cluster:
            leader = cluster.wait_leader(agreed=True)
            before = terms(cluster)
            self.assertEqual(metrics(leader)[("raftkv_main_thread_busy_seconds",)], 0)
            spinning = [begin(node, "DEBUG", "SPIN", LONG_S) for node in cluster.nodes]
            wait_busy(leader)
            seen = metrics(leader)
            self.assertGreater(seen[("raftkv_main_thread_busy_seconds",)], 0)
            self.assertEqual(seen[("raftkv_raft_is_leader",)], 1)
            self.assertEqual(get(leader, "/metrics", Host="evil.example")[0], 403)
            for connection in spinning:
                with connection:
                    self.assertEqual(connection.read(), "OK")
            self.assertEqual(leader.call("SET", "k", "v"), "OK")
            self.assertEqual(terms(cluster), before)

    def test_a_wrong_password_that_the_standby_refuses_is_in_the_audit_trail(self):
        with Cluster(3, FLAGS, password="right") as cluster:
            node = cluster.followers()[0]
            with begin(node, "DEBUG", "BLOCK", 2 * TIME_FACTOR):
                wait_busy(node)
                guess = "Basic " + base64.b64encode(b"default:wrong").decode()
                self.assertEqual(get(node, "/metrics", Authorization=guess)[0], 401)
                until(lambda: "failed to log in as default" in node.log_tail(), 20, "the node reports it")

    def test_writes_commit_while_all_followers_are_blocked(self):
        with Cluster(3, FLAGS) as cluster:
            leader = cluster.wait_leader(agreed=True)
            followers = cluster.followers()
            until(lambda: all(get(node, "/readyz")[0] == 200 for node in followers), 20, "the followers are ready")
            for node in followers:
                self.addCleanup(begin(node, "DEBUG", "BLOCK", 3600).close)
                wait_busy(node)
            for number in range(20):
                self.assertEqual(leader.call("INCR", "k"), number + 1)
            self.assertEqual(leader.call("GET", "k"), b"20")
            for node in followers:
                node.kill()

    def check_is_replaced(self, how, *flags):
        with Cluster(3, (*FLAGS, *flags)) as cluster:
            leader = cluster.wait_leader(agreed=True)
            self.assertEqual(leader.call("SET", "k", "v"), "OK")
            first, second = cluster.followers()
            self.addCleanup(begin(leader, "DEBUG", how, 3600).close)

            def successor():
                return next((node for node in (first, second) if node.raft()["raft_role"] == "leader"), None)

            new = until(successor, 30, "another node leads")
            self.assertEqual(get(leader, "/livez")[0], 200)
            self.assertEqual(get(leader, "/readyz")[0], 503)
            # The node that hangs still counts for the quorum.
            (second if new is first else first).kill()
            self.assertEqual(new.call("APPEND", "k", "w"), 2)
            until(lambda: f"main thread on n{leader.id} has been hung" in str(new.call("RAFT.FINDINGS")), 20, "it is named")
            until(lambda: get(leader, "/livez")[0] == 503, 30, "it asks for a restart")
            leader.kill()

    def test_a_leader_that_is_blocked_forever_is_replaced(self):
        self.check_is_replaced("BLOCK", "--main_thread_busy_ms=3600000")

    def test_a_leader_that_spins_forever_is_replaced(self):
        self.check_is_replaced("SPIN", "--main_thread_busy_ms=2000", "--main_thread_stall_ms=3600000")

    def test_a_command_that_has_taken_too_long_is_undone_and_not_redirected(self):
        with Cluster(3, (*FLAGS, "--main_thread_busy_ms=2000")) as cluster:
            leader = cluster.wait_leader(agreed=True)
            with leader.connect(timeout=60 * TIME_FACTOR) as connection:
                for command in (("MULTI",), ("SET", "k", "v"), ("DEBUG", "SPIN", 2 * LONG_S)):
                    connection.call(*command)
                self.assertRegex(str(connection.call("EXEC")), "^EXECABORT .*main_thread_busy_ms")
            self.assertIsNone(cluster.call("GET", "k"))

    def test_the_long_last_slice_of_an_item_is_not_taken_for_a_stalled_commit(self):
        with Cluster(3, FLAGS) as cluster:
            leader = cluster.wait_leader(agreed=True)
            with leader.connect(timeout=60 * TIME_FACTOR) as writer:
                pauses = ("EVAL", "for i = 1, 3e7 do end", 0)
                for command in (("MULTI",), pauses, ("SET", "k", "v"), ("DEBUG", "SPIN", 3)):
                    writer.call(*command)
                writer.send("EXEC")
                self.assertIn(leader.call("GET", "k", timeout=60 * TIME_FACTOR), (b"v", None))
                self.assertEqual(writer.read(), [None, "OK", "OK"])

    def test_many_commands_in_one_turn_do_not_count_as_one_long_command(self):
        with Cluster(3, (*FLAGS, "--main_thread_busy_ms=3000", "--main_thread_stall_ms=60000")) as cluster:
            leader = cluster.wait_leader(agreed=True)
            before = terms(cluster)
            connections = [leader.connect(timeout=60 * TIME_FACTOR) for _ in range(25)]
            for connection in connections:
                self.addCleanup(connection.close)
                for command in (("MULTI",), ("GET", "k"), ("DEBUG", "SPIN", 0.2)):
                    connection.call(*command)
            for connection in connections:
                connection.send("EXEC")
            for connection in connections:
                self.assertEqual(connection.read(), [None, "OK"])
            self.assertEqual(terms(cluster), before)

    def test_a_node_stops_cleanly_while_a_script_never_ends(self):
        with Cluster(3, (*FLAGS, "--busy_reply_threshold=100")) as cluster:
            leader = cluster.wait_leader(agreed=True)
            with begin(leader, "EVAL", "redis.call('SET', 'k', 'v') while true do end", 0):
                until(lambda: str(leader.call("PING")).startswith("BUSY"), 20, "the script runs")
                self.assertEqual(leader.terminate(), 0)
            self.assertIsNone(cluster.call("GET", "k"))

    def test_no_write_is_lost_if_the_standby_takes_over_in_each_turn(self):
        with mock.patch.dict(os.environ, RAFTKV_TEST_ALWAYS_STANDBY="1"), Cluster(3, FLAGS) as cluster:
            leader = cluster.wait_leader(agreed=True)
            with Load(cluster) as load:
                load.wait_acknowledged_after(time.monotonic() + 1, 30)
                until(lambda: int(leader.info("stats")["total_standby_turns"]) > 1000, 60, "the standby takes over often")
                self.assertEqual(leader.terminate(), 0)
                load.wait_acknowledged_after(time.monotonic() + 1, 30)
                records = load.finish()
            leader.start()
            check_writes(self, cluster, records)
