"""Requests that would compute for minutes are stopped at main_thread_busy_ms, and nobody loses leadership over them."""

import unittest

import pytest

from tests.harness.cluster import ONE_LEADER, TIME_FACTOR, Cluster
from tests.harness.wire import ErrorReply

LIMIT_MS = round(500 * TIME_FACTOR)
MEMBERS = 20_000
SETS = [f"set{i}" for i in range(MEMBERS)]
STRINGS = [f"bits{i}" for i in range(MEMBERS)]
STOPPED = "stopped because it blocked other clients for longer than --main_thread_busy_ms"
READS = {
    "intersection": ("SINTERCARD", len(SETS), *SETS),
    "intersection of sorted sets": ("ZINTERCARD", len(SETS), *SETS),
    "union": ("SUNION", *SETS),
    "script": ("EVAL_RO", "while true do end", 0),
    "script that catches errors": ("EVAL_RO", "while true do pcall(redis.call, 'BITCOUNT', 'bits0') end", 0),
}
WRITES = {
    "transaction": [("MULTI",), ("SET", "out", 1), *[("BITCOUNT", "bits0")] * MEMBERS, ("EXEC",)],
    "bit operation": [("BITOP", "XOR", "out", *STRINGS)],
    "stored union": [("ZUNIONSTORE", "out", len(SETS), *SETS)],
    "script": [("EVAL", "redis.call('SET', 'out', 1) while true do end", 0)],
}


@pytest.mark.timing
class TimeCeiling(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        flags = (*ONE_LEADER, f"--main_thread_busy_ms={LIMIT_MS}", "--maxmemory=0", "--digest_interval_s=0")
        # Copies share their value, so they take no memory until a snapshot is loaded.
        cls.cluster = cls.enterClassContext(Cluster(3, flags))
        cls.leader = cls.cluster.wait_leader(agreed=True)
        with cls.leader.connect(60) as connection:
            connection.call("SADD", SETS[0], *range(MEMBERS))
            connection.call("SETRANGE", STRINGS[0], 8_000_000, "x")
            for keys in (SETS, STRINGS):
                assert set(connection.pipeline([("COPY", keys[0], key) for key in keys[1:]])) == {1}

    def assert_stopped(self, node, commands):
        term = node.raft()["raft_term"]
        with node.connect(20 * TIME_FACTOR) as connection:
            reply = connection.pipeline([("READONLY",), *commands])[-1]
            client = "%s:%d" % connection.socket.getsockname()
        self.assertIn(f"A command from client {client} exceeded --main_thread_busy_ms", node.log_tail())
        self.assertIsInstance(reply, ErrorReply)
        self.assertIn(STOPPED, str(reply))
        self.assertEqual(self.leader.call("EXISTS", "out"), 0)
        self.assertEqual(node.raft()["raft_term"], term)

    def test_writes_are_stopped_and_undone(self):
        for name, commands in WRITES.items():
            with self.subTest(name):
                self.assert_stopped(self.leader, commands)

    def test_reads_are_stopped_on_the_leader_and_on_a_follower(self):
        for node in (self.leader, self.cluster.followers()[0]):
            for name, command in READS.items():
                with self.subTest(name, node=node):
                    self.assert_stopped(node, [command])


@pytest.mark.quick
class OneNode(unittest.TestCase):
    def test_an_endless_script_is_aborted_and_rolled_back(self):
        with Cluster(1, [f"--main_thread_busy_ms={6 * LIMIT_MS}"]) as cluster:
            self.assertIn(STOPPED, cluster.call(*WRITES["script"][0]))
            self.assertEqual(cluster.call("EXISTS", "out"), 0)
