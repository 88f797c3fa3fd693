"""TTLs across failovers. A key must disappear in time on every node, and must never return."""

import time

import pytest

from tests.harness.cluster import ClusterTestCase, LeaderClient, patience, until
from tests.harness.wire import ConnectionLost, ErrorReply


class Expiry(ClusterTestCase):
    NODES = 3

    @pytest.mark.quick
    def test_an_expired_key_never_returns_and_none_is_visible_past_its_ttl(self):
        cluster = self.cluster
        leader = cluster.wait_leader(agreed=True)
        # Deadlines before, during and after the next failover.
        spans = {f"ttl:{i}": (0.2 + 0.02 * i) for i in range(150)}
        written = {}
        with leader.connect() as connection:
            for key, span in spans.items():
                before = time.monotonic()
                self.assertEqual(connection.call("SET", key, "v", "PX", int(span * 1000)), "OK")
                written[key] = (before, time.monotonic())
        client = LeaderClient(cluster.addresses, timeout=2.0)
        gone = set()
        shown_late, returned, lost_early = [], [], []
        end = max(after + spans[key] for key, (_, after) in written.items()) + 0.5
        kill_at = time.monotonic() + 0.4
        killed = read_after_end = False
        while not read_after_end:
            self.assertLess(time.monotonic(), end + patience(60), "no leader answers")
            if not killed and time.monotonic() > kill_at:
                leader.kill()
                killed = True
            keys = list(spans)
            asked = time.monotonic()
            try:
                values = client.call("MGET", *keys)
            except (ConnectionLost, TimeoutError):
                continue
            answered = time.monotonic()
            self.assertIsInstance(values, list, values)
            read_after_end = killed and asked > end
            for key, value in zip(keys, values):
                before, after = written[key]
                if value is None:
                    gone.add(key)
                    if answered < before + spans[key] - 0.005:
                        lost_early.append(key)
                    continue
                if key in gone:
                    returned.append(key)
                if asked > after + spans[key] + 0.005:
                    shown_late.append((key, asked - after - spans[key]))
            time.sleep(0.005)
        client.close()
        self.assertEqual(returned, [], "keys that were gone came back")
        self.assertEqual(shown_late, [], "keys were shown past their time")
        self.assertEqual(lost_early, [], "keys were gone before their time")
        self.assertEqual(gone, set(spans))
        leader.start()
        cluster.wait_all()

    def test_a_ttl_keeps_running_on_the_new_leader(self):
        cluster = self.cluster
        leader = cluster.wait_leader(agreed=True)
        before = time.monotonic()
        self.assertEqual(leader.call("SET", "pttl", "v", "PX", "60000"), "OK")
        after = time.monotonic()
        self.assertEqual(leader.call("SET", "for-ever", "v"), "OK")
        deadline = leader.call("PEXPIRETIME", "pttl")
        leader.kill()
        client = LeaderClient(cluster.addresses, timeout=patience(20))
        asked = time.monotonic()
        left = client.call("PTTL", "pttl")
        answered = time.monotonic()
        self.assertIsInstance(left, int, left)
        self.assertGreaterEqual(left, 60000 - (answered - before) * 1000 - 5)
        self.assertLessEqual(left, 60000 - (asked - after) * 1000 + 5)
        self.assertEqual(client.call("PEXPIRETIME", "pttl"), deadline)
        self.assertEqual(client.call("PTTL", "for-ever"), -1)
        self.assertEqual(client.call("PTTL", "never-written"), -2)
        client.close()
        leader.start()
        cluster.wait_all()

    @pytest.mark.quick
    def test_all_nodes_agree_on_what_expired(self):
        cluster = self.cluster
        leader = cluster.wait_leader(agreed=True)
        with leader.connect() as connection:
            connection.call("FLUSHALL")
            connection.pipeline([("SET", f"short:{i}", "v", "PX", "200") for i in range(500)])
            connection.pipeline([("SET", f"long:{i}", "v", "PX", "600000") for i in range(100)])
        for node in cluster.nodes:
            cluster.wait_caught_up(node)
            with node.connect() as connection:
                connection.call("READONLY")
                until(lambda: connection.call("DBSIZE") == 100, 10, f"{node} has only the keys with a long TTL")


class HugeTtls(ClusterTestCase):
    NODES = 1

    def test_a_huge_ttl_does_not_hang_the_node(self):
        node = self.cluster.wait_leader()
        with node.connect() as connection:
            # In microseconds, the first ones are just below and above the largest number of 64 bits.
            for ttl in (2**64 // 1000, 2**64 // 1000 + 1, 3 * 2**64 // 1000, 2**62, 9 * 10**18):
                self.assertEqual(connection.call("SET", "far", "v", "PX", ttl), "OK")
                self.assertEqual(connection.call("PING"), "PONG")
                self.assertEqual(connection.call("GET", "far"), b"v")
        node.kill()
        node.start()
        self.cluster.wait_leader()
        self.assertEqual(node.call("GET", "far"), b"v")


class StaleReads(ClusterTestCase):
    NODES = 3

    def test_a_follower_answers_reads_after_readonly_and_redirects_after_readwrite(self):
        leader = self.cluster.wait_leader(agreed=True)
        follower = self.cluster.followers()[0]
        self.assertEqual(leader.call("SET", "stale", "1"), "OK")
        self.cluster.wait_caught_up(follower)
        with follower.connect() as connection:
            refused = connection.call("GET", "stale")
            self.assertIsInstance(refused, ErrorReply)
            self.assertEqual(refused.code, "MOVED")
            self.assertEqual(connection.call("READONLY"), "OK")
            self.assertEqual(connection.call("GET", "stale"), b"1")
            refused = connection.call("SET", "stale", "2")
            self.assertIsInstance(refused, ErrorReply)
            self.assertEqual(refused.code, "MOVED")
            self.assertEqual(connection.call("READWRITE"), "OK")
            self.assertEqual(connection.call("GET", "stale").code, "MOVED")

    def test_a_follower_that_answers_reads_catches_up_with_the_leader(self):
        leader = self.cluster.wait_leader(agreed=True)
        follower = self.cluster.followers()[0]
        with follower.connect() as reader, leader.connect() as writer:
            self.assertEqual(reader.call("READONLY"), "OK")
            seen = []
            for i in range(300):
                self.assertEqual(writer.call("SET", "ladder", i), "OK")
                value = reader.call("GET", "ladder")
                seen.append(-1 if value is None else int(value))
            self.assertEqual(seen, sorted(seen), "a replica never goes back in time")
            self.cluster.wait_caught_up(follower)
            self.assertEqual(reader.call("GET", "ladder"), b"299")
