"""A cache is always full. It must still serve bursts of large values, be cleared, and describe itself truly."""

import contextlib
import os
import unittest

import pytest

from tests.harness.burst import burst
from tests.harness.cluster import ONE_LEADER, SANITIZED, Cluster, ClusterTestCase, patience, until
from tests.harness.memory_limit import PARENT_GROUP, limit_memory
from tests.harness.sidecar import Sidecar, SidecarLink
from tests.harness.wire import Connection, ErrorReply, encode

MIB = 1 << 20
CACHE = [*ONE_LEADER, "--maxmemory_policy=allkeys-lru"]


def fill(node, length=50_000):
    with node.connect(patience(60)) as connection:
        count = int(node.info("memory")["maxmemory"]) // length + 1
        connection.pipeline([("SETRANGE", f"page:{i}", length - 1, "x") for i in range(count)])


class FullCache(ClusterTestCase):
    NODES = 3
    SINGLE = True
    FLAGS = [*CACHE, "--maxmemory=32mb", "--maxmemory_clients=16mb", "--max_entry_bytes=3MiB"]

    def setUp(self):
        super().setUp()
        self.leader, self.follower = self.cluster.wait_leader(), self.cluster.followers()[0]
        self.standalone = (self.follower.host, self.follower.single_port)
        fill(self.leader)
        self.assertIn(self.leader.call("HSET", "config", "data", os.urandom(2 * MIB)), (0, 1))

    def test_bursts_of_large_requests_wait(self):
        value = os.urandom(MIB // 2)
        transaction = [("MULTI",), *[("SET", "options", value[:10_000])] * 50, ("EXEC",)]
        for address in (self.leader.address, self.standalone):
            self.assertEqual(burst(address, ("SET", "options", value), clients=60), {})
            self.assertEqual(burst(address, *transaction, clients=60), {})

    def test_a_burst_from_many_clients_waits_although_a_relay_sends_ahead(self):
        for address in (self.leader.address, self.standalone):
            self.assertEqual(burst(address, ("SET", "options", os.urandom(200_000)), clients=300), {})

    def test_bursts_of_large_replies_wait(self):
        read = ("HGET", "config", "data")
        self.assertEqual(burst(self.standalone, read), {})
        self.assertEqual(burst(self.leader.address, ("MULTI",), read, ("EXEC",)), {})
        self.assertEqual(burst(self.follower.address, ("READONLY",), read, clients=30), {})

    def test_clients_that_do_not_read_are_disconnected_for_those_that_wait(self):
        large = ("HMGET", "config", *["data"] * 7)
        evicted = int(self.leader.info("stats")["evicted_clients"])
        for _ in range(4):
            self.enterContext(self.leader.connect()).send_raw(encode(*large))
        with self.leader.connect(patience(60)) as connection:
            connection.send(*large)
            self.assertEqual(self.leader.call("SET", "small", 1), "OK")
            self.assertEqual([len(value) for value in connection.read()], [2 * MIB] * 7)
        self.assertGreater(int(self.leader.info("stats")["evicted_clients"]), evicted)

    def test_replies_that_are_kept_for_the_sidecar_evict_no_keys(self):
        self.assertEqual(self.leader.call("SET", "value", bytes(MIB)), "OK")
        proxy = self.enterContext(Sidecar(self.cluster))
        clients = [self.enterContext(proxy.connect()) for _ in range(10)]
        keys = self.leader.call("DBSIZE")
        for number, client in enumerate(clients):
            self.assertEqual(len(client.call("GETEX", "value", "EX", 1000 + number)), MIB)
        self.assertGreater(self.leader.call("DBSIZE"), keys - 5)
        self.assertEqual(proxy.terminate(), 0)  # the other cases must not find its replies

    def test_the_reports_describe_the_data(self):
        self.assertNotIn(b"refused", self.leader.call("MEMORY", "DOCTOR"))
        stats = self.leader.call("MEMORY", "STATS")
        stats, memory = dict(zip(stats[::2], stats[1::2])), self.leader.info("memory")
        self.assertLess(stats[b"keys.bytes-per-key"] * stats[b"keys.count"], 40 * MIB)
        self.assertAlmostEqual(int(memory["used_memory_data_peak"]), 32 * MIB, delta=3 * MIB)
        self.assertEqual(int(memory["mem_hard_limit"]), 96 * MIB)
        self.addCleanup(self.leader.call, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        self.assertEqual(self.leader.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru"), "OK")
        self.leader.call("PERSIST", "value")
        self.assertIn(b"refused", self.leader.call("MEMORY", "DOCTOR"))

    def test_the_standalone_port_shows_what_applies_to_other_members(self):
        client = self.enterContext(Connection(self.standalone, patience(10)))
        self.addCleanup(self.leader.call, "CONFIG", "SET", "maxmemory", "32mb")
        self.assertEqual(client.call("CONFIG", "SET", "maxmemory", "64mb"), "OK")
        self.assertIn(b"another node has a lower limit of 32.00M", client.call("MEMORY", "DOCTOR"))
        with self.follower.connect() as operator:
            self.assertEqual(operator.call("CONFIG", "SET", "maxclients", 1), "OK")
            with Connection(self.standalone, patience(10)) as refused:
                self.assertIn("max number of clients", refused.read())
            self.assertEqual(operator.call("CONFIG", "SET", "maxclients", 10000), "OK")
        until(lambda: b"rejected_connections_of_members:1\r" in client.call("INFO", "stats"), 10, "the leader counts the refusal")
        self.assertIn(f"n{self.follower.id} rejected client connections", self.cluster.run_cli("doctor").stdout)

    def test_a_refusal_for_size_is_logged_and_diagnosed(self):
        script = "for i = 1, 4 do redis.call('SET', 'large', string.rep('x', 1e6)) end"
        self.assertIn("--max_entry_bytes", self.leader.call("EVAL", script, 0))
        until(lambda: "was too large" in self.leader.log_text(), 10, "the leader logs it")
        until(lambda: "because it was too large" in self.cluster.run_cli("doctor").stdout, 10, "the doctor reports it", pause=0.5)


@unittest.skipIf(SANITIZED, "not applicable: sanitizers need more memory")
@unittest.skipUnless(PARENT_GROUP, "this user cannot create control groups")
class InControlGroups(unittest.TestCase):
    BY_PATTERN = """
        local cursor = '0'
        repeat
          local page = redis.call('SCAN', cursor, 'MATCH', 'shop.*', 'COUNT', 1000)
          cursor = page[1]
          for i = 1, #page[2] do redis.call('DEL', page[2][i]) end
        until cursor == '0'"""
    BY_TAG = "for _, name in ipairs(redis.call('SMEMBERS', 'tag')) do redis.call('UNLINK', name) end"
    ADD_KEYS = """
        for i = ARGV[1], ARGV[1] + 9999 do
          local name = string.format('shop.example.org:page:%032d', i)
          redis.call('SET', name, 'old')
          if ARGV[2] == 'tag' then redis.call('SADD', 'tag', name) end
        end"""

    @contextlib.contextmanager
    def cache(self, mebibytes, percent):
        """`mebibytes` has the memory of each node. Yields the leader, once it knows the memory of the others."""
        cluster = Cluster(len(mebibytes), [*CACHE, f"--maxmemory={min(mebibytes) * percent // 100}mb", "--main_thread_busy_ms=300000"])
        with contextlib.ExitStack() as stack:
            for node, size in zip(cluster.nodes, mebibytes):
                stack.enter_context(limit_memory([node], size * MIB))
            stack.enter_context(cluster)
            yield cluster.wait_leader(agreed=True)
            for node in cluster.nodes:
                cluster.wait_caught_up(node, 120)

    def clear(self, leader, keys, way):
        with leader.connect(patience(300)) as client:
            for first in range(0, keys, 10_000):
                self.assertIsNone(client.call("EVAL", self.ADD_KEYS, 0, first, way))
            names = [f"shop.example.org:page:{number:032}" for number in range(keys)]
            count = lambda: sum(client.call("EXISTS", *names[first : first + 10_000]) for first in range(0, keys, 10_000))
            self.assertGreater(count(), keys * 0.99)
            command = {"pattern": ("EVAL", self.BY_PATTERN, 0), "tag": ("EVAL", self.BY_TAG, 0), "names": ("DEL", *names)}[way]
            self.assertNotIsInstance(client.call(*command), ErrorReply, way)
            self.assertEqual(count(), 0)
            client.call("DEL", "tag")

    def test_a_small_node_deletes_more_names_than_its_buffers_hold(self):
        with self.cache([256], 40) as leader:
            self.clear(leader, 200_000, "pattern")

    def test_a_small_node_logs_no_reply_whose_copies_it_has_no_room_for(self):
        with self.cache([256], 40) as leader, SidecarLink(leader.address) as link:
            self.assertEqual(leader.call("SETRANGE", "value", 12 * MIB - 1, "x"), 12 * MIB)
            session = leader.call("RAFT.SESSION", "OPEN", "TTL", 60)
            leader.call("RAFT.PROXY", "RENEW", link.SECRET, session)
            link.attach(session, 1)
            self.assertGreater(len(link.request("GETEX", "value", "EX", 1000)), 12 * MIB)
            self.assertLess(int(leader.info("memory")["mem_sidecar_replies"]), MIB)

    def test_a_script_is_stopped_before_the_smallest_member_is_killed(self):
        with self.cache([2048, 2048, 512], 60) as leader:
            fill(leader, 500_000)
            script = "for i = 1, 250 do redis.call('SETRANGE', 'copy:' .. i, 1000000, 'x') end"
            self.assertEqual(leader.call("EVAL", script, 0, timeout=patience(60)).code, "OOM")
            self.assertLess(int(leader.info("memory")["mem_hard_limit"]), 448 * MIB)
            self.assertEqual(leader.call("SET", "small", 1), "OK")

    def test_a_maxmemory_that_is_too_high_is_kept_with_a_warning(self):
        with self.cache([256], 90) as leader:
            self.assertEqual(int(leader.info("memory")["maxmemory"]), 230 * MIB)
            for report in (leader.log_text, lambda: leader.cluster.run_cli("doctor").stdout, lambda: str(leader.call("MEMORY", "DOCTOR"))):
                until(lambda: "only 156.00M of data" in " ".join(report().split()), 10, "the safe figure is reported", pause=0.3)

    @pytest.mark.long
    def test_a_million_keys_are_cleared_in_each_way(self):
        with self.cache([2048] * 3, 70) as leader:
            for way in ("pattern", "tag", "names"):
                fill(leader, 500_000)
                self.clear(leader, 1_000_000, way)

    @pytest.mark.long
    def test_400_000_keys_are_cleared_by_pattern_in_256_mib(self):
        with self.cache([256] * 3, 40) as leader:
            self.clear(leader, 400_000, "pattern")

    @pytest.mark.long
    def test_a_write_that_evicts_many_small_keys_kills_no_node(self):
        with self.cache([1024], 70) as leader, leader.connect(patience(300)) as client:
            first = 0
            while leader.info("stats")["evicted_keys"] == "0":
                client.call("EVAL", self.ADD_KEYS, 0, first, "pattern")
                first += 10_000
            for size in (30, 50, 70, 90):
                reply = client.call("SETRANGE", f"large:{size}", size * MIB - 1, "x")
                self.assertTrue(reply == size * MIB or reply.code == "OOM", reply)
                until(lambda: int(leader.info("memory")["used_memory_dataset"]) <= 716 * MIB, 120, "the rest is evicted")

    @pytest.mark.long
    def test_the_largest_entries_that_a_full_cache_accepts_kill_no_node(self):
        for size, percent in ((256, 40), (1024, 70)):
            with self.cache([size] * 3, percent) as leader:
                fill(leader, 500_000)
                limit = int(leader.call("CONFIG", "GET", "max_entry_bytes")[1])
                for length in range(limit - 1000, limit // 2, -limit // 16):
                    failures = burst(leader.address, *[("SET", "large", os.urandom(length))] * 3, clients=2)
                    self.assertLessEqual(set(failures), {"OOM", "ConnectionLost"})  # clients are evicted in an emergency
                self.assertGreater(leader.call("STRLEN", "large"), limit // 2)
