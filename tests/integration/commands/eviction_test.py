"""A cluster as a cache. Memory is always full and leaders crash, but all replicas must have the same keys."""

import threading
import time
import unittest

from tests.harness.cluster import Cluster, ClusterTestCase, LeaderClient, patience, until
from tests.harness.wire import ConnectionLost, ErrorReply

MIB = 1 << 20
LIMIT = 16 * MIB
VALUE = "v" * 1000


class Writer(threading.Thread):
    """Writes new keys. Counts the acknowledged ones, and keeps unexpected errors."""

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.client = LeaderClient(cluster.addresses)
        self.prefix = name
        self.written = 0
        self.wrong = []
        self.stopped = False

    def run(self):
        number = 0
        while not self.stopped:
            number += 1
            try:
                reply = self.client.call("MSET", *[x for i in range(20) for x in (f"{self.prefix}:{number}:{i}", VALUE)])
            except (ConnectionLost, TimeoutError):
                continue
            if reply == "OK":
                self.written += 20
            elif not (isinstance(reply, ErrorReply) and str(reply).startswith("UNKNOWN")):
                self.wrong.append(reply)
        self.client.close()


class Eviction(unittest.TestCase):
    def test_replicas_agree_while_leaders_crash_and_keys_are_evicted(self):
        with Cluster(nodes=3, flags=[f"--maxmemory={LIMIT}", "--digest_interval_s=1"]) as cluster:
            self.assertEqual(cluster.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), "OK")
            writers = [Writer(cluster, f"w{i}") for i in range(3)]
            for writer in writers:
                writer.start()
            for _ in range(2):
                leader = cluster.wait_leader(agreed=True)
                until(lambda node=leader: int(node.info("stats")["evicted_keys"]) > 3000, 60, f"{leader} evicts")
                leader.kill()
                written = sum(writer.written for writer in writers)
                until(lambda least=written + 3000: sum(w.written for w in writers) > least, 30, "writes go on")
                leader.start()
                until(leader.answers, 20, f"{leader} answers after its restart")
            for writer in writers:
                writer.stopped = True
            for writer in writers:
                writer.join(timeout=patience(30))
                self.assertEqual(writer.wrong, [])
            for node in cluster.nodes:
                cluster.wait_caught_up(node)
                self.assertEqual(node.call("CONFIG", "GET", "maxmemory-policy"), [b"maxmemory-policy", b"allkeys-lru"])
                checks = int(node.raft()["raft_digest_checks"])

                # A node skips a check while it is busy with the one before, and only a write brings a new check.
                def has_compared(node=node, checks=checks):
                    cluster.call("SET", "changed", str(time.time()))
                    return int(node.raft()["raft_digest_checks"]) > checks

                until(has_compared, 30, f"{node} compares")
                self.assertEqual(node.raft()["raft_digest_mismatches"], "0")


class Paused(ClusterTestCase):
    NODES = 1
    FLAGS = ["--maxmemory=4000000"]

    def test_a_write_that_waits_for_the_end_of_a_pause_evicts_nothing(self):
        node = self.cluster.wait_leader()
        node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        for key in range(25):
            node.call("SET", key, "v" * 100_000)
        node.call("CLIENT", "PAUSE", 600_000, "WRITE")
        with node.connect() as writer:
            writer.send("SET", "large", "v" * 2_000_000)
            until(lambda: b"blocked_clients:1" in node.call("INFO", "clients"), 10, "the write waits")
            fields = node.raft()
            self.assertEqual(fields["raft_applied_index"], fields["raft_last_index"])
            self.assertEqual(node.call("DBSIZE"), 25)
            node.call("CLIENT", "UNPAUSE")
            self.assertEqual(writer.read(), "OK")


class Tracking(unittest.TestCase):
    def test_noloop_does_not_hide_a_key_that_was_deleted_to_make_room(self):
        for policy, ttl_ms in (("noeviction", 2000), ("volatile-lru", 3_600_000)):
            flags = ["--maxmemory=2mb", "--enable_debug_command=yes"]
            with self.subTest(policy), Cluster(1, flags) as cluster, cluster.wait_leader().connect() as client:
                client.call("HELLO", 3)
                setup = [("CONFIG", "SET", "maxmemory-policy", policy), ("DEBUG", "SET-ACTIVE-EXPIRE", 0), ("CLIENT", "TRACKING", "ON", "NOLOOP")]
                self.assertEqual(client.pipeline(setup), ["OK"] * 3)
                self.assertEqual(client.call("SET", "cached", "x" * 1_200_000), "OK")
                # In a transaction, the key cannot expire before it is read.
                replies = client.pipeline([("MULTI",), ("PEXPIRE", "cached", ttl_ms), ("STRLEN", "cached"), ("EXEC",)])
                self.assertEqual(replies[-1], [1, 1_200_000])
                if policy == "noeviction":
                    time.sleep(ttl_ms / 1000 + 0.1)  # polling the key would delete it
                client.send("SET", "other", "x" * 1_200_000)
                self.assertCountEqual([client.read(), client.read()], ["OK", [b"invalidate", [b"cached"]]])
