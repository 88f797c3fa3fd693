"""No write at the source ends a migration or makes it wrong."""

import os
import re
import shlex
import time
import unittest

import pytest

from tests.chaos.migration import Migrate, Source, cli
from tests.chaos.migration_writes import migrate_any_writes
from tests.harness.beside_redis import newer_server
from tests.harness.cluster import ONE_LEADER, Cluster, until
from tests.integration.operations import migration_test

pytestmark = pytest.mark.long

# A renamed command is replicated under its new name, which RaftKV does not know.
NEW_COMMANDS = "rename-command INCRBY NEWINCR\nrename-command FLUSHDB NEWFLUSH\n"


class ByValue(migration_test.MigrationTestCase):
    def start(self, *flags, config=""):
        theirs = self.start_source(NEW_COMMANDS + config)
        self.running = self.migrate(*flags).wait_following()
        return theirs

    def send(self, server, lines):
        return server.pipeline([line.split() for line in lines.split(",")])

    def test_stale_keys_are_followed_through_other_writes_and_a_restart(self):
        theirs = self.start()
        theirs.call("ACL", "SETUSER", "default", "-dump")  # so the keys stay stale
        self.send(theirs, "SET n 1, SET \xff 1, NEWINCR \xff 1, MULTI, NEWINCR n 5, INCR n, EXEC, COPY n copy, BITOP NOT inverse copy")
        self.send(theirs, "COPY n far DB 1, RENAME copy renamed, MOVE renamed 2, SWAPDB 1 3, SET last 1")
        self.running.wait(lambda: self.ours.call("GET", "last"), "the writes have arrived")
        self.fails("still recopying", "migrate", "cutover", "--wait_ms", "200")
        self.running.kill()
        self.send(theirs, "INCR n, ACL SETUSER default +dump")
        self.migrate().wait_for_text("resuming the migration")
        self.assertNotIn("Compared ", self.cut_over())
        self.assertEqual(self.ours.call("GET", "n"), b"8")

    def test_a_value_takes_its_place_in_the_stream_of_a_hot_key(self):
        theirs = self.start()
        for _ in range(20):
            theirs.pipeline([("NEWINCR", "n", 1)] + [("INCR", "n")] * 2000)
        self.assertNotIn("Compared ", self.cut_over())
        self.assertEqual(self.ours.call("GET", "n"), b"40020")

    def test_writes_whose_result_may_differ_arrive_as_the_source_has_them(self):
        theirs = self.start(config="hll-sparse-max-bytes 0\n")
        theirs.call("PFADD", "dense", 1)
        theirs.call("SADD", "set", *(f"m{i}" for i in range(100)))
        self.send(theirs, "ZADD z 0.1 a 0.2 b 0.2 c 1 1, ZRANGESTORE z z (1 + BYLEX")
        self.send(theirs, "SORT set BY absent* ALPHA STORE ties, LPOP ties, XADD x MAXLEN ~ 1 LIMIT 5 * f v")
        self.assertNotIn("Compared ", self.cut_over())

    def test_json_writes_whose_result_may_differ_are_not_replayed(self):
        """No package has a server with JSON, so other commands get these names. A replay of one would fail."""
        names = {"RPUSH": "SET", "LPUSH": "ARRPOP", "SADD": "DEL", "PFADD": "NUMMULTBY", "APPEND": "CLEAR", "HSET": "ARRTRIM"}
        theirs = self.start(config="".join(f"rename-command {old} JSON.{new}\n" for old, new in names.items()))
        writes = [f"SET {path} 1" for path in ("$.*", "$..a", "$[?@]", "$[0,1]", "$[-1]", "$[:1]", "$['a/b']")]
        writes += ["ARRPOP FORMAT EXPAND $.*", "DEL $.a", "NUMMULTBY $.a 2", "CLEAR $", "ARRTRIM $.a 0 1 2"]
        theirs.pipeline([(f"JSON.{name}", key, *rest) for key, (name, *rest) in enumerate(map(str.split, writes))])
        self.assertNotIn("Compared ", self.cut_over())
        self.assertEqual(self.ours.call("DBSIZE"), len(writes))
        self.assertNotIn("fail in RaftKV", self.running.output())

    def test_a_result_arrives_although_the_source_names_another_key_for_it(self):
        theirs = self.start()
        self.send(theirs, "GEOADD g 1 1 a, GEORADIUS g 1 1 5 km STORE a STORE b, GEORADIUSBYMEMBER g a 5 km STOREDIST c STOREDIST d")
        self.send(theirs, "RPUSH list b a, SORT list STORE store ALPHA")
        self.assertNotIn("Compared ", self.cut_over())

    def test_a_renamed_command_reaches_another_database(self):
        self.send(self.start(config="rename-command MOVE NEWMOVE\n"), "SET k 1, NEWMOVE k 1")
        self.assertNotIn("Compared ", self.cut_over())

    def test_an_unknown_command_reaches_another_database(self):
        theirs = self.start_patched_source(b"copy", b"twin")
        self.migrate().wait_following()
        self.assertEqual(self.send(theirs, "SET k 1, TWIN k far DB 1"), ["OK", 1])
        self.assertIn("Compared ", self.cut_over())

    def test_keys_are_copied_by_value_while_the_source_is_above_maxmemory(self):
        theirs = self.start()
        self.send(theirs, "ACL SETUSER default -dump, NEWINCR n 5, CONFIG SET maxmemory 1, ACL SETUSER default +dump")
        self.running.wait(lambda: self.ours.call("GET", "n") == b"5", "the key has arrived")

    def test_a_key_that_is_skipped_by_name_is_not_dumped_after_each_write(self):
        theirs = self.start_source()
        theirs.call("RPUSH", "huge", 1)
        self.migrate("--skip_key=huge").wait_following()
        theirs.call("RPUSH", "huge", 2)
        cli(self.cluster, "migrate", "cutover", "--wait_ms", "60000")
        self.assertNotIn(b"cmdstat_dump", theirs.call("INFO", "commandstats"))

    def test_a_hyperloglog_arrives_with_its_cached_count(self):
        theirs = self.start()
        self.send(theirs, "PFADD some a b, PFCOUNT some, PFADD none, PFCOUNT none")
        self.cut_over()
        self.assertEqual(*(server.call("MGET", "some", "none") for server in (self.ours, theirs)))

    def test_the_cutover_compares_all_keys_after_a_write_with_unknown_keys(self):
        self.send(self.start(), "SET a 1, NEWFLUSH, SET b 1")
        self.assertIn("Compared ", self.cut_over())

    def test_a_write_that_redis_does_not_replicate_gets_a_warning_whose_advice_works(self):
        self.send(self.start(), "BITFIELD a OVERFLOW FAIL INCRBY u1 0 1, BITFIELD b OVERFLOW FAIL INCRBY u1 0 2")
        self.running.wait_for_text("cutover with --compare_all")
        self.cut_over("--compare_all")

    def test_the_cutover_compares_all_keys_if_too_many_are_stale(self):
        theirs = self.start()
        theirs.call("ACL", "SETUSER", "default", "-dump")
        theirs.pipeline([("NEWINCR", f"{i:0500}", i) for i in range(600)])
        self.running.wait_for_text("too many keys")
        theirs.call("ACL", "SETUSER", "default", "+dump")
        self.assertIn("Compared ", self.cut_over())

    def test_the_cutover_copies_what_the_stream_leaves_out_of_consumer_groups(self):
        theirs = self.start()
        for key in ("x", "deleted"):
            self.send(theirs, f"XADD {key} 1 f v, XADD {key} 2 f v, XGROUP CREATE {key} g 0, XREADGROUP GROUP g c STREAMS {key} >")
            theirs.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, 0)
        theirs.call("XDEL", "deleted", 1)
        self.assertIn("groups of 2 streams", cli(self.cluster, "compare", "--from", self.source.address))
        self.assertNotIn("Compared ", self.cut_over())
        self.assertEqual([row[3] for row in self.ours.call("XPENDING", "x", "g", "-", "+", 9)], [2, 2])
        for change in ("XGROUP CREATECONSUMER x g idle", "XCLAIM x g c 0 1", "XGROUP SETID x g 2 ENTRIESREAD 1", "XSETID x 2 ENTRIESADDED 9"):
            before = self.ours.call("DUMP", "x")
            self.send(self.ours, change)
            self.fails("'x' has different", "compare", "--from", self.source.address)
            self.ours.call("RESTORE", "x", 0, before, "REPLACE")

    def test_a_key_that_the_cluster_cannot_hold_stops_the_migration_until_it_is_skipped(self):
        theirs = self.start(config="databases 20\n")
        flags = []
        for database, key, value in ((19, b"far '\xff", 1), (0, "huge", os.urandom(6_000_000))):
            theirs.pipeline([("SELECT", database), ("RPUSH", key, value)])
            self.assertEqual(self.running.exit_code(), 1)
            flags += shlex.split(re.search("--skip_key='.*'", self.running.output())[0])
            self.running = self.migrate(flags[-1]).wait_for_text("skipped key")
        self.send(theirs, "RPUSH huge small, RPOPLPUSH huge popped")
        self.fails("The source and the cluster differ", "migrate", "cutover", "--reverse")
        cutover = self.cluster.run_cli("migrate", "cutover", "--wait_ms", "60000")
        self.assertRegex(cutover.stderr, r"skipped key 'far \\x27\\xff' in database 19\n.*skipped key 'huge'")
        self.assertEqual(self.ours.pipeline([("KEYS", "*"), ("LINDEX", "popped", 0)]), [[b"popped"], b"small"])
        self.assertIn("Skipped 2 keys", cli(self.cluster, "compare", "--from", self.source.address, *flags))

    def test_a_large_stream_arrives_whose_last_id_is_below_a_deleted_one(self):
        theirs = self.start_source()
        theirs.call("XADD", "x", 1, "f", os.urandom(300_000))
        self.send(theirs, "XADD x 2 f v, XDEL x 2, XSETID x 1")
        self.migrate().wait_for_text("now following the source")
        self.cut_over()

    def test_import_writes_large_values_in_slices(self):
        theirs = self.start_source()
        self.source.fill(keys=0, large_mb=6)
        theirs.call("SET", "string", os.urandom(6_000_000))
        theirs.pipeline([("XADD", "stream", "*", "f", os.urandom(2000)) for _ in range(600)])
        theirs.call("SAVE")
        dump = os.path.join(theirs.call("CONFIG", "GET", "dir")[1].decode(), "dump.rdb")
        for _ in range(2):
            self.assertIn("imported=8", cli(self.cluster, "import", dump))
        self.ours.call("APPEND", "string", "x")
        self.fails("with a different value ('string')", "import", dump)
        cli(self.cluster, "import", dump, "--replace")
        cli(self.cluster, "compare", "--from", self.source.address)


class SlowWrites(migration_test.MigrationTestCase):
    FLAGS = [*ONE_LEADER, "--main_thread_busy_ms=300"]

    def test_writes_that_together_exceed_the_time_limit_arrive(self):
        theirs = self.start_source()
        theirs.call("RPUSH", "list", *range(100_000))
        self.migrate().wait_following().kill()
        writes = [("LINSERT", "list", "AFTER", 99_999, i) for i in range(800)]
        theirs.pipeline([*writes, ("MULTI",), ("SELECT", 1), ("FLUSHDB",), ("SELECT", 0), *writes, ("SET", "last", 1), ("EXEC",)])
        self.migrate().wait(lambda: self.ours.call("GET", "last"), "the writes have arrived")
        self.assertNotIn("Compared ", self.cut_over())


class DocumentedWrites(unittest.TestCase):
    """scripts/dev/migration.sh writes is the long form."""

    def run_with(self, program):
        with Cluster(1, ONE_LEADER) as cluster:
            accepted, names = migrate_any_writes(self, cluster, program, commands=15_000, seed=1, say=lambda text: None)
        self.assertGreater(len(accepted), 0.9 * len(names))

    def test_debians_redis(self):
        self.run_with(None)

    def test_redis_8(self):
        self.run_with(newer_server("redis"))

    def test_valkey_9(self):
        self.run_with(newer_server("valkey"))

    def test_a_field_that_has_expired_at_valkey_is_not_revived(self):
        source = Source(self, newer_server("valkey"), config="enable-debug-command yes\n")
        theirs = source.servers[0]
        theirs.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        with Cluster(1, ONE_LEADER) as cluster:
            cluster.wait_leader()
            Migrate(self, cluster, "--from", source.address).wait_following()
            for key, change in (("a", ("HPERSIST", "a")), ("b", ("HEXPIRE", "b", 9000))):
                theirs.call("HSETEX", key, "EX", 1000, "FIELDS", 2, "old", 1, "new", 1)
                expiry_ms = int(time.time() * 1000) + 200
                theirs.call("HPEXPIREAT", key, expiry_ms, "FIELDS", 1, "old")
                until(lambda: time.time() * 1000 > expiry_ms + 100, 10, "the field has expired by each clock")
                self.assertEqual(theirs.call(*change, "FIELDS", 2, "old", "new"), [-2, 1])
            cli(cluster, "migrate", "cutover", "--wait_ms", "60000")
            cli(cluster, "compare", "--from", source.address)
