"""The options of Valkey 9.2 and Redis 8.10 that no reference server of the differential tests has. The expected replies are
those of their documentation."""

import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, ONE_LEADER, Cluster, ClusterTestCase, patience, until
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection


def execute(client, conditions, *commands):
    return client.pipeline([line.split() for line in ("MULTI", *commands, f"EXEC {conditions}")])[-1]


def counts(reply):
    return {key.decode(): len(entries) for key, entries in reply}


class Options(ClusterTestCase):
    NODES = 3
    FLAGS = [*ONE_LEADER, "--digest_interval_s=1"]
    SINGLE = True

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.client = self.connect()
        self.call("FLUSHALL")

    def connect(self):
        return self.enterContext(Connection((HOST, self.cluster.followers()[0].single_port), patience(20)))

    def call(self, *lines):
        """Returns the last reply."""
        return self.client.pipeline([line.split() for line in lines])[-1]

    def expect(self, *cases):
        self.assertEqual(tuple((line, self.call(line)) for line, _ in cases), cases)

    def create_streams(self, entries):
        for key in "ab":
            self.call(f"XGROUP CREATE {key} g 0 MKSTREAM", *[f"XADD {key} * field {'v' * 1000}"] * entries)

    def test_xx_tells_an_absent_key_from_an_empty_result(self):
        self.call("SADD set a", "ZADD zset 1 a")
        self.expect(("SISMEMBER set a XX", 1), ("SISMEMBER set b XX", 0), ("SISMEMBER no a XX", -1), ("SISMEMBER no a", 0))
        self.expect(("SISMEMBER set a NX", "ERR syntax error"), ("ZRANGESTORE new zset 0 1 XX", "ERR syntax error"))
        for form in "RANGE {} 5 5", "RANGEBYSCORE {} 5 5", "RANGEBYLEX {} [x [x":
            for line in "Z" + form, "ZREV" + form:
                self.expect((line.format("no"), []), (line.format("no") + " XX", None), (line.format("zset") + " XX", []))

    def test_increx_changes_nothing_unless_its_condition_holds(self):
        self.expect(("INCREX n XX", [0, 0]), ("EXISTS n", 0), ("INCREX n NX BYINT 5", [5, 5]), ("INCREX n EX 99 NX", [5, 0]))
        self.expect(("TTL n", -1), ("INCREX n XX", [6, 1]), ("INCREX n NX XX", "ERR syntax error"))

    def test_move_replaces_a_key_also_on_a_replica_that_lacks_the_option(self):
        replica = self.enterContext(Connection((HOST, start_redis(self, ["--replicaof", HOST, str(self.leader.port)]))))
        self.call("SET k new", "SELECT 1", "RPUSH k old", "EXPIRE k 999", "SET kept 1", "SELECT 0")
        until(lambda: replica.call("GET", "k") == b"new", 30, "the full sync")
        self.expect(("MOVE k 1", 0), ("MOVE k 1 NX", "ERR syntax error"), ("MOVE kept 1 REPLACE", 0), ("MOVE k 1 REPLACE", 1))
        until(lambda: replica.call("EXISTS", "k") == 0, 30, "the move")
        for server in self.client, replica:
            self.assertEqual(server.pipeline([("SELECT", 1), ("MGET", "k", "kept"), ("TTL", "k")]), ["OK", [b"new", b"1"], -1])

    def test_maxcount_and_maxsize_limit_all_streams_together(self):
        for options, expected in (
            ("COUNT 2 MAXCOUNT 3", {"a": 2, "b": 1}),
            ("MAXCOUNT 3", {"a": 3}),
            ("MAXSIZE 4500 MAXCOUNT 5", {"a": 3, "b": 1}),
            ("MAXSIZE 1", {"a": 1}),
        ):
            self.call("FLUSHALL")
            self.create_streams(entries=3)
            self.assertEqual(counts(self.call(f"XREAD {options} STREAMS a b 0 0")), expected)
            self.assertEqual(counts(self.call(f"XREADGROUP GROUP g c {options} STREAMS a b > >")), expected)
            self.assertEqual(sum(counts(self.call("XREADGROUP GROUP g c STREAMS a b > >")).values()), 6 - sum(expected.values()))
            self.assertEqual(counts(self.call(f"XREADGROUP GROUP g c {options} STREAMS a b 0 0")), expected)
            self.assertEqual(counts(self.call(f"XREADGROUP GROUP g d {options} CLAIM 0 STREAMS a b > >")), expected)
        for options in "MAXCOUNT 0", "MAXSIZE -1", "COUNT 2 MAXCOUNT 1":
            self.assertRegex(self.call(f"XREAD {options} STREAMS a 0"), "^ERR MAX.* must be")
        self.cluster.wait_compared(30)

    def test_entries_beyond_maxcount_go_to_the_next_blocked_consumer(self):
        self.create_streams(entries=0)
        consumers = [self.connect(), self.connect()]
        for number, (consumer, streams) in enumerate(zip(consumers, ("a b > >", "b >")), 1):
            consumer.send(*f"XREADGROUP GROUP g c{number} MAXCOUNT 1 BLOCK 0 STREAMS {streams}".split())
            until(lambda number=number: self.leader.info("clients")["blocked_clients"] == str(number), 20, "a blocked client")
        execute(self.client, "", "XADD b * f v", "XADD a * f v")
        self.assertEqual([counts(consumer.read()) for consumer in consumers], [{"a": 1}, {"b": 1}])

    def test_exec_runs_only_if_all_conditions_hold(self):
        self.call("SELECT 2", "SET k 1", "RPUSH list a")
        for conditions in "IFEQ k 2", "IFEQ no 1", "IFNE k 1", "NX list", "XX no", "XX k NX k":
            self.assertIsNone(execute(self.client, conditions, "INCR n"), conditions)
        for conditions in "IFEQ list a", "IFNE list a", "IFEQ k", "XX k NX", "IF k":
            self.assertRegex(execute(self.client, conditions, "INCR n"), "^EXECABORT")
        self.assertEqual(execute(self.client, "ifeq k 1 IFNE k 2 IFNE no 1 NX no XX list", "INCR n", "EVAL return(7) 0"), [1, 7])
        with self.cluster.followers()[0].connect() as follower:
            self.assertRegex(execute(follower, "NX k", "PING"), "^MOVED")

    def test_a_condition_needs_the_permission_to_read_its_key(self):
        self.call("ACL SETUSER app on >password +@all ~own %W~secret", "AUTH app password")
        self.assertEqual(execute(self.client, "NX own", "PING"), ["PONG"])
        self.assertRegex(execute(self.client, "NX own IFEQ secret guess", "PING"), "^EXECABORT.*NOPERM")

    def test_concurrent_conditional_transactions_lose_no_update(self):
        def increment(client):
            seen = (int(client.call("GET", "n")) for _ in range(20))
            return sum(execute(client, f"IFEQ n {number}", f"SET n {number + 1}") == ["OK"] for number in seen)

        self.call("SET n 0")
        with ThreadPoolExecutor(10) as pool:
            successes = sum(pool.map(increment, [self.connect() for _ in range(10)]))
        self.assertGreaterEqual(successes, 20)
        self.assertEqual(int(self.call("GET n")), successes)


class OtherClusters(unittest.TestCase):
    def test_conditions_follow_the_rules_for_slots(self):
        with ShardedCluster(2, nodes=1) as sharded, sharded.shards[1].nodes[0].connect() as client:
            own, foreign = sharded.key_of(1), sharded.key_of(2)
            self.assertRegex(execute(client, f"NX {foreign}", "PING"), "^MOVED")
            self.assertRegex(execute(client, f"NX {foreign}", f"INCR {own}"), "^CROSSSLOT")
            self.assertEqual(execute(client, f"NX {own}", f"INCR {own}"), [1])

    def test_new_options_of_writes_wait_for_the_upgrade(self):
        with Cluster(1, ["--max_cluster_version=2"]) as cluster:
            for line in (
                *("INCREX n NX", "INCREX n XX", "MOVE k 1 REPLACE", "CONFIG SET maxmemory-policy volatile-lrm"),
                *("XREADGROUP GROUP g c MAXCOUNT 1 STREAMS s >", "XREADGROUP GROUP g c BLOCK 0 MAXSIZE 1 STREAMS s >"),
            ):
                self.assertRegex(cluster.call(*line.split()), f"^ERR '{line.split()[0].lower()}.* requires a cluster version newer than 2")
            self.assertEqual(cluster.call("CONFIG", "GET", "maxmemory-policy")[1], b"noeviction")

    def test_lrm_evicts_the_least_recently_modified_key_even_if_it_is_read(self):
        with Cluster(1, ["--maxmemory=4MiB"]) as cluster, cluster.nodes[0].connect() as client:
            client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lrm", "maxmemory-samples", 64)
            client.call("SET", "template", "v" * 200_000)
            for key, idle in ("read", 1000), ("written", 2000):
                client.call("RESTORE", key, 0, client.call("DUMP", "template"), "IDLETIME", idle)
            client.pipeline([("GET", "read"), ("TOUCH", "read"), ("SETRANGE", "written", 0, "w")])
            self.assertGreaterEqual(client.call("OBJECT", "IDLETIME", "read"), 1000)
            while cluster.nodes[0].info("stats")["evicted_keys"] == "0":
                self.assertEqual(client.call("SET", client.call("DBSIZE"), "v" * 100_000), "OK")
            self.assertEqual([client.call("EXISTS", key) for key in ("read", "written")], [0, 1])
