"""Bloom filters in a cluster: other clients, a restart, the tools, and external replicas."""

import os
import pathlib
import subprocess
import tempfile

from tests.harness.cluster import Cluster, patience, until
from tests.harness.external_replica import Followed
from tests.integration.storage.external_replica_test import Reader

SETTING = "external_replica_modules"


class BloomFilters(Followed):
    def reader(self, *replconf):
        return self.enterContext(Reader(self.leader, *replconf))

    def allow_modules(self):
        self.addCleanup(self.ours.call, "CONFIG", "SET", SETTING, "no")
        self.assertEqual(self.ours.call("CONFIG", "SET", SETTING, "yes"), "OK")

    def test_only_a_new_item_is_a_change_for_other_clients(self):
        self.addCleanup(self.ours.call, "CONFIG", "SET", "notify-keyspace-events", "")
        self.ours.call("CONFIG", "SET", "notify-keyspace-events", "Kdn")
        events, watcher, cache = (self.enterContext(self.leader.connect()) for _ in range(3))
        events.call("SUBSCRIBE", "__keyspace@0__:f")
        self.ours.pipeline([("BF.RESERVE", "f", 0.01, 10), ("BF.ADD", "f", "a")])
        cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("BF.EXISTS", "f", "b")])
        for item, result in (("a", []), ("b", None)):
            watcher.call("WATCH", "f")
            self.ours.call("EVAL", "return redis.call('BF.ADD', KEYS[1], ARGV[1])", 1, "f", item)
            self.assertEqual(watcher.pipeline([("MULTI",), ("EXEC",)])[1], result)
        self.assertEqual(cache.read(), [b"invalidate", [b"f"]])
        self.ours.call("BF.LOADCHUNK", "f", 2, "x")
        self.assertEqual([events.read()[2] for _ in range(5)], [b"new", b"bf.reserve", b"bf.add", b"bf.add", b"bf.loadchunk"])

    def test_the_category_and_the_key_patterns_of_a_user_apply(self):
        self.addCleanup(self.ours.call, "ACL", "DELUSER", "app")
        self.ours.call("ACL", "SETUSER", "app", "on", "nopass", "+@bloom", "~mine", "%R~theirs")
        with self.leader.connect() as app:
            calls = [("AUTH", "app", "x"), ("BF.ADD", "mine", "a"), ("BF.EXISTS", "theirs", "a"), ("BF.ADD", "theirs", "a"), ("GET", "mine")]
            self.assertEqual([getattr(reply, "code", reply) for reply in app.pipeline(calls)], ["OK", 1, 0, "NOPERM", "NOPERM"])

    def test_filters_survive_a_snapshot_an_export_and_an_import_in_slices(self):
        items = range(3000)
        self.ours.pipeline([("BF.MADD", "grown", *items), ("BF.INSERT", "large", "CAPACITY", 2_000_000, "ITEMS", *items), ("EXPIRE", "large", 10**6)])

        def state(node):
            return [node.call(command, key) for key in ("grown", "large") for command in ("DUMP", "PEXPIRETIME")]

        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "dump.rdb")
        refused = self.cluster.run_cli("export", "--out", path, "--format", "valkey")
        self.assertIn("Valkey cannot load 2 Bloom filters", refused.stderr)
        self.assertFalse(os.path.exists(path))
        self.assertIn("The file contains 2 Bloom filters", self.cluster.run_cli("export", "--out", path).stderr)
        with Cluster(1) as other:
            self.assertIn("imported=2", other.run_cli("import", path).stdout)
            self.assertIn("cmdstat_bf.loadchunk", other.wait_leader().info("commandstats"))
            self.assertEqual(other.call("SAVE"), "OK")
            other.kill_all()
            other.start()
            self.assertTrue(state(other) == state(self.ours))

    def test_a_replica_gets_the_items_that_are_new(self):
        self.allow_modules()
        self.ours.call("BF.ADD", "old", "a")
        reader = self.reader()
        self.assertIn("+FULLRESYNC", reader.psync())
        self.assertIn(b"\x07\x03old", reader.file)
        self.ours.pipeline([("BF.ADD", "old", "a"), ("BF.MADD", "old", "a", "b")])
        self.assertEqual([reader.next_write() for _ in range(2)], ["SELECT 0", "BF.MADD old b"])
        self.ours.call("BF.RESERVE", "reserved", 0.1, 10, "NONSCALING")
        self.ours.call("BF.INSERT", "inserted", "CAPACITY", 1, "EXPANSION", 3, "ERROR", 0.001, "ITEMS", *"abcdef")
        self.ours.call("BF.LOADCHUNK", "reserved", 4, "abc")
        self.ours.call("SET", "end", 1)
        writes = [words for words in iter(reader.read, [b"SET", b"end", b"1"]) if words != [b"PING"]]
        with self.leader.connect() as replica:  # another database plays its part
            replica.pipeline([("SELECT", 1), *writes])
            for key in ("reserved", "inserted"):
                self.assertEqual(replica.call("DUMP", key), self.ours.call("DUMP", key))

    def test_a_cluster_backup_of_redis_cli_needs_no_setting(self):
        self.ours.pipeline([("BF.ADD", "filter", "a"), ("JSON.SET", "document", "$", "[1]")])
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        command = ["redis-cli", "--cluster", "backup", "%s:%d" % self.leader.address, folder]
        done = subprocess.run(command, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(next(folder.glob("*.rdb")).read_bytes(), b"(?s)(?=.*filter)(?=.*document)")

    def test_a_replica_is_dropped_unless_it_can_have_the_module(self):
        following = self.reader()
        following.psync()
        self.ours.pipeline([("SET", "a", 1), ("BF.ADD", "f", "a"), ("SET", "b", 1)])
        self.assertEqual(following.writes_until_closed(), ["SELECT 0", "SET a 1"])
        until(lambda: SETTING in self.leader.log_tail(50), 20, "the leader logs the reason")
        refused = self.reader()
        self.assertRegex(refused.psync(), f"^-ERR a Bloom filter requires .* {SETTING} \\(key 'f'\\)")
        self.assertIn("+FULLRESYNC", self.reader("version", "9.0.0", "rdb-only", 1).psync())
        self.allow_modules()
        self.assertIn("+FULLRESYNC", self.enterContext(Reader(self.leader, port=refused.port)).psync())
        self.assertRegex(self.reader("version", "9.0.0").psync(), "^-ERR a Bloom filter requires the replica to run Redis")
