"""A node that has undone writes equals the nodes that never saw them, and a replay equals the execution.

The writes are generated from the server's own COMMAND DOCS, so no command is left out. Each round commits some, with
transactions among them that run into the memory ceiling. Then the leader executes more that nobody else gets, and is deposed.
Snapshots and digest checks run all the time.

RAFTKV_UNDO_MINUTES=60 runs for an hour. RAFTKV_UNDO_SEED=N chooses other writes."""

import os
import time
import unittest

from tests.chaos.migration_writes import DATABASES, Writes
from tests.harness.cluster import TIME_FACTOR, Cluster, until
from tests.harness.wire import ErrorReply, encode

MINUTES = float(os.environ.get("RAFTKV_UNDO_MINUTES", "0"))
SEED = int(os.environ.get("RAFTKV_UNDO_SEED", "1"))
FLAGS = (
    f"--election_timeout_ms={round(1000 * TIME_FACTOR)}",
    "--maxmemory=200MiB",
    "--digest_interval_s=1",
    "--snapshot_entries=40",
    "--flush_keep_s=0",
)
TOO_LARGE = ("SETRANGE", "too-large", 500_000_000, "x")


def state_of(node):
    """All that may differ between two replicas whose digests are equal: encodings and the order of elements."""
    state = {}
    with node.connect() as connection:
        connection.call("READONLY")
        for database in range(DATABASES):
            connection.call("SELECT", database)
            keys = connection.call("KEYS", "*")
            if isinstance(keys, ErrorReply):
                return {node: keys}
            calls = [(*read, key) for key in keys for read in (("DUMP",), ("PEXPIRETIME",), ("OBJECT", "ENCODING"))]
            for call, reply in zip(calls, connection.pipeline(calls)):
                # As in Redis, a short string that was changed in place is "raw" only until a snapshot is loaded.
                state[(database, *call)] = b"raw" if reply in (b"embstr", b"int") else reply
        state["libraries"] = connection.call("FUNCTION", "LIST", "WITHCODE")
    return state


def differences(nodes):
    states = [state_of(node) for node in nodes]
    replies = {call: [state.get(call) for state in states] for call in set().union(*states)}
    return {call: each for call, each in replies.items() if each.count(each[0]) < len(each)}


class Undo(unittest.TestCase):
    def items(self, count):
        commands = []
        for _ in range(count):
            # In a transaction no command blocks.
            some = [self.writes.next(self.random.random() < 0.1)[1] for _ in range(self.random.choice((1, 1, 1, 9)))]
            some = [words for words in some if not words[0].startswith(("migrate", "raft."))]
            commands += [("MULTI",), *some, *[TOO_LARGE] * (self.random.random() < 0.1), ("EXEC",)]
        return commands

    def round(self, cluster, number):
        leader = cluster.wait_leader(30, agreed=True)
        others = [node for node in cluster.nodes if node is not leader]
        with leader.connect(60) as connection:
            select = ("SELECT", self.random.randrange(DATABASES))
            connection.pipeline([select, *self.writes.new_generation(f"{number % 5}:"), *self.items(300)])
            for node in others:
                node.kill()
            connection.send_raw(b"".join(encode(*command) for command in self.items(100)))
            until(lambda: leader.raft()["raft_role"] != "leader", 30, "the leader steps down")
        leader.pause()
        for node in others:
            node.start()
        until(lambda: any(node.raft_if_up().get("raft_role") == "leader" for node in others), 30, "another leads")
        leader.resume()
        cluster.wait_compared(30)
        # Keys may expire between the reads of two nodes.
        try:
            until(lambda: not differences([leader, *others]), 10, "the nodes are equal", 0.2)
        except TimeoutError:
            self.fail(f"round {number}, with the deposed leader first: {differences([leader, *others])}")
        for node in cluster.nodes:
            self.assertEqual(node.raft()["raft_digest_mismatches"], "0")

    def test_an_undo_restores_the_encodings_of_strings(self):
        with Cluster(1, FLAGS) as cluster, cluster.wait_leader().connect() as connection:
            connection.pipeline([("MSET", "int", 1, "embstr", "a", "raw", "a"), ("APPEND", "raw", "b")])
            writes = [("APPEND", "int", 2), ("APPEND", "embstr", "b"), ("SET", "raw", "c")]
            *queued, result = connection.pipeline([("MULTI",), *writes, TOO_LARGE, ("EXEC",)])
            self.assertEqual(queued, ["OK"] + ["QUEUED"] * 4)
            self.assertIsInstance(result, ErrorReply)
            for key in (b"int", b"embstr", b"raw"):
                self.assertEqual(connection.call("OBJECT", "ENCODING", key), key)

    def test_replicas_stay_equal(self):
        with Cluster(3, FLAGS) as cluster:
            with cluster.wait_leader(agreed=True).connect() as connection:
                self.writes = Writes(connection, 1, SEED)
            self.random = self.writes.random
            end = time.monotonic() + MINUTES * 60
            number = 0
            while number < 2 or time.monotonic() < end:
                self.round(cluster, number := number + 1)
