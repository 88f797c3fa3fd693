"""raftkv-cli migrate and compare, with Debian's Redis as the source."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import tempfile
import unittest
from unittest import mock

import pytest

from tests.chaos.migration import NO_PSYNC, Migrate, Source, cli, survive_faults
from tests.harness.beside_redis import start_redis
from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, ONE_LEADER, Cluster, ClusterTestCase, free_port_base, until
from tests.harness.wire import ConnectionLost
from tests.integration.storage.rdb_test import LIBRARY


class Faults(unittest.TestCase):
    def test_nothing_is_lost_or_repeated_if_the_leader_the_cli_and_the_link_fail(self):
        source = Source(self)
        source.fill(keys=2000, large_mb=1)
        with Cluster(3, ["--digest_interval_s=1"]) as cluster:
            survive_faults(self, cluster, source, say=lambda text: None)
            cluster.wait_compared(60)


class MigrationTestCase(ClusterTestCase):
    NODES = 1
    FLAGS = [*ONE_LEADER, "--max_entry_bytes=5000000"]

    def setUp(self):
        super().setUp()
        self.ours = self.enterContext(self.cluster.wait_leader().connect())
        self.cluster.run_cli("migrate", "abort")
        self.ours.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH"), ("ACL", "DELUSER", "app", "gone", "mover", "own", "alldbs")])

    def start_source(self, config="", cluster=False):
        self.source = Source(self, cluster=cluster, config=config)
        return self.source.servers[0]

    def start_patched_source(self, old, new):
        """A copy of Debian's program, in which one C string is replaced by another of the same length."""
        code = pathlib.Path(shutil.which("redis-server") or shutil.which("redis-check-rdb")).read_bytes()
        program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "redis-server")
        program.write_bytes(code.replace(old + b"\0", new + b"\0"))
        program.chmod(0o700)
        self.source = Source(self, str(program))
        return self.source.servers[0]

    def start_redis_6(self):
        """It only claims to be one."""
        version = re.search(rb"redis_version:(\S+)", self.start_source().call("INFO"))[1]
        return self.start_patched_source(version, b"6" + version[1:])

    def migrate(self, *flags):
        return Migrate(self, self.cluster, "--from", self.source.address, *flags)

    def fails(self, text, *args):
        result = self.cluster.run_cli(*args)
        self.assertIn(text, result.stdout + result.stderr)
        self.assertEqual(result.returncode, 1)

    def cut_over(self, *flags, login=()):
        output = cli(self.cluster, "migrate", "cutover", "--wait_ms", "60000", *flags, *login)
        cli(self.cluster, "compare", "--from", self.source.address, *login)
        return output


class Migrations(MigrationTestCase):
    def test_the_operator_learns_why_writes_are_refused_until_the_abort(self):
        theirs = self.start_source()
        theirs.call("SET", "k", "v")
        migrate = self.migrate().wait_following()
        self.assertRegex(self.ours.call("SET", "k", "w"), f"^READONLY .*{self.source.address}")
        self.assertEqual(self.ours.call("GET", "k"), b"v")
        self.assertEqual(self.cluster.nodes[0].raft()["raft_import_source"], self.source.address)
        self.fails("import mode", "doctor")
        self.assertIn("import mode", cli(self.cluster, "status"))
        self.assertIn("following", self.cluster.run_cli("migrate", "status").stdout)
        cli(self.cluster, "migrate", "abort")
        self.assertEqual(migrate.exit_code(), 0)
        self.assertEqual([server.call("SET", "k", "w") for server in (self.ours, theirs)], ["OK", "OK"])
        self.fails("requires an empty cluster", "migrate", "--from", self.source.address)

    def test_dry_runs_say_what_would_be_lost_and_change_nothing(self):
        theirs = self.start_source()
        theirs.call("MSET", "a", 1, "b", 2, "left", 3)
        self.ours.call("FUNCTION", "LOAD", "#!lua name=own\nredis.register_function('f', function() return 1 end)")
        self.fails("must not contain function libraries", "migrate", "--from", self.source.address, "--dry_run")
        self.ours.call("FUNCTION", "FLUSH")
        migrate = self.migrate("--skip_key", "left").wait_following()
        token = self.ours.call("RAFT.IMPORT", "STATE")[0]
        self.assertIn("skipped key 'left'", self.cluster.run_cli("migrate", "cutover", "--dry_run").stderr)
        self.assertTrue(json.loads(self.cluster.run_cli("migrate", "cutover", "--dry_run", "--json").stdout)["ok"])
        self.fails("'left'", "migrate", "cutover", "--reverse", "--dry_run")
        migrate.kill()
        self.assertEqual(theirs.call("DEL", "a", "b"), 2)
        self.assertIn("would keep a copy of the data (2 keys)", cli(self.cluster, "migrate", "abort", "--dry_run"))
        again = self.cluster.run_cli("migrate", "--from", self.source.address, "--copy_again", "--dry_run", "--json")
        self.assertEqual(json.loads(again.stdout)["copies"], [{"slots": "0-16383", "keys": 2, "complete": True, "source_keys": 1, "resumes": False}])
        dry_run = ("migrate", "--from", self.source.address, "--dry_run")
        self.assertIn("would be brought up to date", cli(self.cluster, *dry_run))
        theirs.call("CONFIG", "SET", "repl-backlog-size", 16384)
        for _ in range(20):
            theirs.call("SET", "left", "x" * 50_000)
        self.assertIn("would be replaced", cli(self.cluster, *dry_run))
        self.assertEqual((self.ours.call("RAFT.IMPORT", "STATE")[0], self.ours.call("DBSIZE")), (token, 2))

    def test_dry_runs_predict_that_a_library_or_a_user_is_refused(self):
        theirs = self.start_source()
        too_large = "#!lua name=large\nredis.register_function('f', function() return 1 end) --" + "x" * 2**20

        def assert_refusals(*verb):
            theirs.pipeline([("FUNCTION", "LOAD", LIBRARY), ("ACL", "SETUSER", "app", "on", "+get")])
            cli(self.cluster, *verb, "--dry_run")
            theirs.call("FUNCTION", "LOAD", too_large)
            self.fails("library 'large' was rejected", *verb, "--dry_run")
            theirs.call("ACL", "SETUSER", "gone", "~" + "x" * 2**16)
            self.fails("user 'gone' was rejected", *verb, "--dry_run", "--skip_functions")
            cli(self.cluster, *verb, "--dry_run", "--skip_functions", "--skip_user", "gone")
            self.assertEqual(self.ours.pipeline([("FUNCTION", "LIST"), ("ACL", "USERS")]), [[], [b"default"]])

        assert_refusals("migrate", "--from", self.source.address)
        theirs.pipeline([("FUNCTION", "FLUSH"), ("ACL", "DELUSER", "app", "gone")])
        self.migrate().wait_following()
        assert_refusals("migrate", "cutover")
        self.fails("user 'gone' was rejected", "migrate", "cutover")
        self.fails("library 'large' was rejected", "migrate", "cutover", "--skip_users")

    @pytest.mark.timing
    def test_the_status_of_a_dead_migrate_fails_within_seconds(self):
        self.start_source()
        self.migrate().wait_following().kill()
        until(lambda: int(self.ours.call("RAFT.IMPORT", "STATE")[3]) >= 1500, 20, "three heartbeats are missing")
        self.fails("no update for", "migrate", "status")

    def test_a_cutover_refuses_another_source(self):
        self.start_source()
        self.migrate().wait_following()
        refused = self.cluster.run_cli("migrate", "cutover", "--from", Source(self).address)
        self.assertIn(f"does not match the running migration, whose source is {self.source.address}", refused.stderr)

    def test_a_cutover_fences_the_source_only_if_it_succeeds(self):
        theirs = self.start_source("repl-diskless-sync no\n")
        self.migrate().wait_following().kill()
        theirs.call("INCR", "n")
        self.fails("bytes behind", "migrate", "cutover", "--wait_ms", "50")
        self.assertEqual(theirs.call("INCR", "n"), 2)
        self.migrate().wait_for_text("resuming the migration")
        self.cut_over()
        self.assertRegex(theirs.call("INCR", "n"), "^NOREPLICAS")
        self.assertEqual(self.ours.call("INCR", "n"), 3)

    @contextlib.contextmanager
    def paused_writes(self):
        self.assertEqual(self.ours.call("CLIENT", "PAUSE", 600_000, "WRITE"), "OK")
        try:
            yield
        finally:
            self.ours.call("CLIENT", "UNPAUSE")

    def start_cutover(self, theirs):
        """Returns when it has fenced the source. It then waits for the cluster, which pauses writes."""
        fence = ("CONFIG", "GET", "min-replicas-to-write")
        before = theirs.call(*fence)
        cutover = Migrate(self, self.cluster, "cutover")
        return cutover.wait(lambda: theirs.call(*fence) != before, "the source is fenced")

    def test_a_cutover_that_fails_leaves_the_fence_of_another_one_alone(self):
        theirs = self.start_source(NO_PSYNC)
        self.migrate().wait_following().kill()
        with self.paused_writes():
            first = self.start_cutover(theirs)
            first.process.send_signal(signal.SIGSTOP)
            second = self.start_cutover(theirs)
            second.process.send_signal(signal.SIGSTOP)
        first.process.send_signal(signal.SIGCONT)
        self.assertNotEqual(first.exit_code(), 0)
        self.assertIn("is fenced by another cutover", first.output())
        self.assertRegex(theirs.call("INCR", "n"), "^NOREPLICAS")

    def test_a_cutover_fails_if_its_fence_does_not_hold(self):
        theirs = self.start_source(NO_PSYNC)
        self.migrate().wait_following().kill()
        for change in (("CONFIG", "SET", "min-replicas-to-write", 0), ("REPLICAOF", HOST, free_port_base(1))):
            with self.paused_writes():
                cutover = self.start_cutover(theirs)
                theirs.call(*change)
            self.assertEqual(cutover.exit_code(), 1, cutover.output())
            self.assertRegex(self.ours.call("INCR", "n"), "^READONLY")

    def test_a_cutover_reports_the_fence_that_an_interrupted_one_has_left(self):
        theirs = self.start_source()
        self.migrate().wait_following().kill()
        theirs.pipeline([("INCR", "n"), ("CONFIG", "SET", "min-replicas-to-write", 1234567)])
        self.fails("is still in progress. To remove it, run: CONFIG SET min-replicas-to-write 0", "migrate", "cutover", "--wait_ms", "50")

    def test_the_scripts_of_redis_6_cannot_be_fenced(self):
        self.start_redis_6().call("EVAL", "return redis.call('INCR', 'n')", 0)
        self.migrate().wait_following()
        self.fails("because it runs scripts", "migrate", "cutover")
        self.cut_over("--writers_stopped")

    def test_keys_from_redis_6_may_expire_later_but_not_earlier(self):
        self.start_redis_6().call("SET", "k", 1, "EX", 5000)
        self.ours.call("SET", "k", 1, "EX", 6000)
        self.assertIn(" 1 key will expire later in RaftKV", cli(self.cluster, "compare", "--from", self.source.address))
        self.ours.call("EXPIRE", "k", 4000)
        self.fails("earlier in RaftKV", "compare", "--from", self.source.address)

    @pytest.mark.quick
    def test_reverse_makes_the_source_a_replica_that_can_be_promoted(self):
        theirs = self.start_source("replica-read-only no\n")
        theirs.call("SET", "n", 1)
        self.migrate().wait_following()
        self.ours.call("ACL", "SETUSER", "own", "on", ">sesame", "+ping", "+replconf", "+psync")
        self.fails("rejected the replica's credentials", "migrate", "cutover", "--reverse", "--reverse_user", "own")
        password = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        password.write(b"sesame\n")
        self.cut_over("--reverse", "--reverse_user", "own", "--reverse_password_file", password.name)
        self.ours.call("INCR", "n")
        until(lambda: theirs.call("GET", "n") == b"2", 30, "the old server follows")
        self.assertRegex(theirs.call("INCR", "n"), "^READONLY")
        self.assertEqual(theirs.pipeline([("REPLICAOF", "NO", "ONE"), ("INCR", "n")]), ["OK", 3])

    @pytest.mark.long
    @pytest.mark.timing
    def test_reverse_waits_while_the_source_loads(self):
        theirs = self.start_source("key-load-delay 20000\nloading-process-events-interval-bytes 1024\n")
        theirs.pipeline([("SET", key, os.urandom(1024)) for key in range(400)])
        self.migrate().wait_following()
        self.assertIn("is now a replica", self.cut_over("--reverse", "--patience_s=4"))

    def test_keys_are_copied_again_if_the_source_cannot_continue(self):
        self.cluster = self.enterContext(Cluster(1))  # without the flushes of setUp() in its events
        theirs = self.start_source("repl-backlog-size 16384\n")
        theirs.call("SET", "deleted meanwhile", 1)
        self.migrate().wait_following().kill()
        theirs.pipeline([("DEL", "deleted meanwhile"), *[("SET", "k", "x" * 50_000)] * 40])
        self.migrate().wait_for_text("copied again").wait_following()
        self.cut_over()
        self.assertNotIn("FLUSHALL", self.cluster.run_cli("events").stdout, "migrate's own flush is reported")

    def test_writes_that_are_larger_than_an_entry_arrive_in_slices(self):
        theirs = self.start_source()
        self.migrate().wait_following()
        value = os.urandom(3_000_000)
        theirs.pipeline([("SELECT", 3), ("SET", "string", value * 2, "EX", 1000)])
        theirs.pipeline([("MULTI",), ("RPUSH", "list", value), ("SELECT", 4), ("RPUSH", "list", value), ("EXEC",)])
        theirs.call("RPUSH", "list", value)
        theirs.call("RESTORE", "copy", 10**6, theirs.call("DUMP", "list"))
        self.cut_over()

    def test_users_and_functions_come_along_and_the_cluster_keeps_its_own_users(self):
        theirs = self.start_source()
        self.ours.call("ACL", "SETUSER", "own", "on", ">ours", "+ping")
        for name in ("app", "gone", "own", "alldbs"):
            theirs.call("ACL", "SETUSER", name, "on", ">old", "~app:*", "+@read", "(+set ~tmp:*)")
        theirs.call("FUNCTION", "LOAD", LIBRARY)
        theirs.call("CONFIG", "SET", "requirepass", "secret")
        rights = "+@read +@connection +info +time +psync +replconf +acl|list +function|list +config +client"
        theirs.call("ACL", "SETUSER", "mover", "on", ">other", "~*", *rights.split())
        self.fails("--from_password_file", "migrate", "--from", self.source.address)
        self.enterContext(mock.patch.dict(os.environ, RAFTKV_FROM_PASSWORD="other"))
        self.fails("--from_user", "migrate", "--from", self.source.address)
        output = self.migrate("--from_user", "mover").wait_following().output()
        self.assertRegex(output, "(?s)'default' was not copied.*'own' was not copied")
        self.assertEqual(self.ours.call("FUNCTION", "LIST", "WITHCODE"), theirs.call("FUNCTION", "LIST", "WITHCODE"))
        theirs.pipeline([("ACL", "SETUSER", "app", "<old", ">new"), ("ACL", "DELUSER", "gone"), ("FUNCTION", "FLUSH")])
        self.cut_over(login=("--from_user", "mover"))
        self.assertEqual(self.ours.call("FUNCTION", "LIST"), [])
        self.assertIn(b"alldbs", self.ours.call("ACL", "USERS"))
        with self.cluster.nodes[0].connect() as client:
            logins = (("app", "old"), ("gone", "old"), ("own", "old"), ("own", "ours"), ("app", "new"))
            self.assertEqual([client.call("AUTH", *login) == "OK" for login in logins], [False, False, False, True, True])
            self.assertEqual([client.call("SET", key, 1)[:6] for key in ("tmp:1", "app:1")], ["OK", "NOPERM"])

    def test_a_user_that_is_disabled_only_on_the_source_is_reported(self):
        theirs = self.start_source()
        for name, state in ("own", "on"), ("gone", "off"):
            self.ours.call("ACL", "SETUSER", name, state, ">ours")
            theirs.call("ACL", "SETUSER", name, "off", ">theirs")
        output = self.migrate().wait_following().output()
        self.assertIn("'own' is disabled on the source", output)
        self.assertNotIn("'gone'", output)

    def test_a_cluster_without_a_password_is_reported_if_the_source_requires_a_login(self):
        theirs = self.start_source()
        theirs.call("ACL", "SETUSER", "mover", "on", ">other", "~*", "&*", "+@all")
        theirs.call("AUTH", "mover", "other")
        self.enterContext(mock.patch.dict(os.environ, RAFTKV_FROM_PASSWORD="other"))
        for rules, is_reported in ("on >secret", True), ("off >secret", True), ("off nopass", True), ("on nopass -get", False):
            with self.subTest(rules):
                theirs.call("ACL", "SETUSER", "default", *rules.split())
                done = self.cluster.run_cli("migrate", "--from", self.source.address, "--from_user", "mover", "--dry_run")
                self.assertEqual(done.returncode, 0, done)
                self.assertEqual("the source requires a password, but the cluster does not" in done.stderr, is_reported, done)

    def test_a_refused_login_names_the_cluster(self):
        self.start_source()
        self.enterContext(mock.patch.multiple(self.cluster, user="nobody", password="wrong"))
        source = ("--from", self.source.address)
        for command in ("migrate", *source), ("compare", *source), *(("migrate", step) for step in ("status", "cutover", "abort")):
            self.fails("the cluster replied WRONGPASS", *command)

    def test_migrate_neither_counts_for_wait_nor_is_chosen_by_a_failover(self):
        theirs = self.start_source("repl-ping-replica-period 3600\n")
        self.migrate().wait_following()
        for write in (("PING",), ("SET", "k", 1)):
            theirs.call(*write)
            cli(self.cluster, "compare", "--from", self.source.address)
            self.assertEqual(theirs.call("FAILOVER", "TIMEOUT", 300), "OK")
            until(lambda: b"failover_state:no-failover" in theirs.call("INFO"), 30, "the failover gives up")
            self.assertEqual(theirs.call("ROLE")[0], b"master")
        self.assertEqual(theirs.call("WAIT", 1, 300), 0)

    def test_the_source_does_not_wait_for_migrate_when_it_shuts_down(self):
        theirs = self.start_source("shutdown-timeout 3600\n")
        migrate = self.migrate().wait_following()
        theirs.pipeline([("SET", "k", 1), ("SHUTDOWN",)])
        migrate.wait(lambda: self.ours.call("GET", "k"), "the last write has arrived")

    def test_migrate_warns_that_min_replicas_to_write_counts_it(self):
        self.start_source("min-replicas-to-write 1\n")
        self.migrate().wait_for_text("increase the setting by 1")

    def test_a_copy_is_replaced_by_an_empty_one_only_on_request(self):
        theirs = self.start_source("enable-debug-command yes\n")
        theirs.pipeline([("MSET", "a", 1, "b", 2, "c", 3), ("FUNCTION", "LOAD", LIBRARY)])
        migrate = self.migrate().wait_following()
        restart = [("CLIENT", "KILL", "TYPE", "replica"), ("FLUSHALL",), ("FUNCTION", "FLUSH"), ("DEBUG", "CHANGE-REPL-ID")]
        theirs.pipeline([("MULTI",), *restart, ("SET", "new", 1), ("EXEC",)])
        self.assertEqual(migrate.exit_code(), 1)
        self.assertIn("--copy_again", migrate.output())
        self.fails("may have lost its data", "migrate", "--from", self.source.address)
        self.fails("may have lost its data", "migrate", "cutover")
        self.assertEqual((self.ours.call("DBSIZE"), len(self.ours.call("FUNCTION", "LIST"))), (3, 1))
        self.migrate("--copy_again").wait_following()
        self.cut_over()

    def test_a_copy_is_kept_if_the_source_restarts_from_an_old_file(self):
        theirs = self.start_source()
        first = self.migrate().wait_following()
        theirs.call("SET", "old", 1)
        until(lambda: theirs.call("SAVE") == "OK", 30, "the source has saved")
        theirs.call("MSET", "a", 1, "b", 2, "c", 3)
        first.wait(lambda: self.ours.call("GET", "a"), "the writes have arrived").kill()
        port = start_redis(self, ["--dir", theirs.call("CONFIG", "GET", "dir")[1].decode()], "repl-diskless-sync-delay 0")
        Migrate(self, self.cluster, "--from", f"{HOST}:{port}").wait_for_text("may have lost its data")
        self.assertEqual(self.ours.call("DBSIZE"), 4)

    def test_a_copy_is_kept_if_the_source_dies_while_it_sends_the_next_one(self):
        theirs = self.start_source("repl-backlog-size 16384\n")
        theirs.call("MSET", "a", 1, "b", 2)
        self.migrate().wait_following().kill()
        theirs.pipeline([*[("SET", "k", "x" * 50_000)] * 40, ("CONFIG", "SET", "rdb-key-save-delay", 20_000_000)])
        migrate = self.migrate().wait_for_text("copied again")
        with contextlib.suppress(ConnectionLost):
            theirs.call("SHUTDOWN", "NOSAVE", "NOW")
        migrate.wait_for_text("could not connect")
        self.assertEqual(self.ours.call("MGET", "a", "b"), [b"1", b"2"])

    @pytest.mark.timing  # after 1.5 s without a heartbeat, the first one counts as dead
    def test_a_second_migrate_leaves_the_first_one_running(self):
        theirs = self.start_source()
        first = self.migrate().wait_following()
        self.fails("does not share that server's replication history", "migrate", "--from", Source(self).address)
        self.fails("is already running", "migrate", "--from", self.source.address)
        theirs.call("SET", "k", 1)
        first.wait(lambda: self.ours.call("GET", "k"), "the first one goes on")

    @pytest.mark.timing  # after 1.5 s without a heartbeat, the first one counts as dead
    def test_a_second_migrate_leaves_a_waiting_one_running(self):
        theirs = self.start_source("repl-backlog-size 16384\n")
        theirs.call("MSET", "a", 1, "b", 2)
        self.migrate().wait_following().kill()
        theirs.pipeline([*[("SET", "k", "x" * 50_000)] * 40, ("CONFIG", "SET", "rdb-key-save-delay", 20_000_000)])
        first = self.migrate()
        first.wait(lambda: "waiting" in self.cluster.run_cli("migrate", "status").stdout, "the first one waits")
        self.migrate().wait_for_text("is already running")
        self.assertIsNone(first.process.poll())
        theirs.call("CLIENT", "KILL", "TYPE", "replica")

    def test_a_copy_is_kept_until_all_primaries_have_sent_the_next_one(self):
        self.start_source("repl-backlog-size 16384\n", cluster=True)
        for key in ("{a}", "{b}", "{c}"):
            self.source.server_of(key).call("SET", key, 1)
        self.migrate().wait_following().kill()
        theirs = self.source.server_of("{a}")
        theirs.pipeline([*[("SET", "{a}k", "x" * 50_000)] * 40, ("CONFIG", "SET", "rdb-key-save-delay", 20_000_000)])
        migrate = self.migrate()

        def status():
            return self.cluster.run_cli("migrate", "status").stdout

        migrate.wait(lambda: "is performing a full resync" in status() or self.ours.call("DBSIZE") == 0, "the next copy has begun")
        self.assertEqual(self.ours.call("DBSIZE"), 3)
        theirs.pipeline([("CONFIG", "SET", "rdb-key-save-delay", 0), ("CLIENT", "KILL", "TYPE", "replica")])
        migrate.wait_following()
        self.cut_over()

    def test_migrate_after_a_cutover_does_not_advise_to_delete_the_data(self):
        for flags, text in (((), "was fenced by an earlier cutover"), (("--writers_stopped",), "only current copy")):
            self.ours.call("FLUSHALL")
            self.start_source().call("SET", "k", 1)
            self.migrate().wait_following()
            self.cut_over(*flags)
            again = self.cluster.run_cli("migrate", "--from", self.source.address)
            self.assertEqual(again.returncode, 1)
            self.assertIn(text, again.stderr)
            self.assertNotRegex(again.stderr, "FLUSH|raise|increase")

    def test_the_cluster_is_not_its_own_source(self):
        with Cluster(1, single=True) as cluster:
            node = cluster.wait_leader()
            for port in (node.single_port, node.port):
                Migrate(self, cluster, "--from", f"{HOST}:{port}").wait_for_text("is part of the target cluster")
            self.assertEqual(cluster.call("SET", "k", 1), "OK")

    def test_compare_reads_a_source_that_is_above_maxmemory(self):
        theirs = self.start_source()
        for server in (theirs, self.ours):
            server.call("SET", "k", 1, "PXAT", 9000000000000)
        theirs.call("CONFIG", "SET", "maxmemory", 1)
        cli(self.cluster, "compare", "--from", self.source.address)

    def test_migrate_goes_on_with_the_new_primary_after_a_failover(self):
        theirs, successor = self.start_source(), Source(self)
        successor.servers[0].call("REPLICAOF", HOST, self.source.ports[0])
        self.migrate().wait_following().kill()
        until(lambda: theirs.pipeline([("INCR", "n"), ("WAIT", 1, 100)])[1], 30, "the replica follows")
        successor.servers[0].pipeline([("REPLICAOF", "NO", "ONE"), ("INCR", "n")])
        self.source = successor
        self.migrate().wait_following()
        self.cut_over()

    def test_the_loser_of_two_cutovers_does_not_advise_to_lift_the_fence(self):
        theirs = self.start_source(NO_PSYNC)
        self.migrate().wait_following().kill()
        with self.paused_writes():
            loser = self.start_cutover(theirs)
            loser.process.send_signal(signal.SIGSTOP)
        until(lambda: self.cluster.run_cli("migrate", "cutover").returncode == 0, 60, "a cutover has the newest token")
        loser.process.send_signal(signal.SIGCONT)
        self.assertEqual(loser.exit_code(), 1)
        self.assertIn("must stay fenced", loser.output())
        self.assertNotIn("CONFIG SET", loser.output())

    def test_one_user_can_be_skipped_and_a_deleted_user_is_named(self):
        theirs = self.start_source()
        theirs.pipeline([("ACL", "SETUSER", name, "on") for name in ("app", "gone", "own")])
        self.migrate("--skip_user", "own").wait_following()
        theirs.call("ACL", "DELUSER", "gone")
        self.assertRegex(self.cluster.run_cli("migrate", "cutover").stderr, "(?s)deleted user 'gone' from the cluster.*skipped user 'own'")
        self.assertEqual(self.ours.call("ACL", "USERS"), [b"app", b"default"])

    def test_a_replica_is_no_source(self):
        self.start_source().call("REPLICAOF", HOST, free_port_base(1))
        self.fails("specify its primary", "migrate", "--from", self.source.address)

    def test_without_psync_the_cutover_repairs_changes_that_had_no_notification(self):
        theirs = self.start_source(NO_PSYNC)
        self.source.fill(keys=100, large_mb=1)
        self.migrate().wait_following()
        theirs.call("SET", "told", 1)
        until(lambda: self.ours.call("GET", "told"), 30, "the change arrives")
        theirs.call("SWAPDB", 0, 1)
        self.cut_over()
        self.assertEqual(self.ours.call("DBSIZE"), 0)

    def test_a_source_that_cannot_be_fenced_needs_confirmation(self):
        self.start_source(NO_PSYNC + 'rename-command CONFIG ""\n').call("SET", "k", 1)
        self.migrate().wait_following()
        self.fails("--writers_stopped", "migrate", "cutover")
        self.cut_over("--writers_stopped")

    def test_a_flush_of_one_primary_of_a_cluster_spares_the_keys_of_the_others(self):
        self.start_source(cluster=True)
        self.source.fill(keys=2100, large_mb=0)
        migrate = self.migrate().wait_following()
        self.source.server_of("{a}").call("FLUSHALL")
        migrate.wait_for_text("now following the source", times=2)
        self.source.server_of("{c}").call("SET", "{c}late", 1)
        self.cut_over()
        self.assertEqual(self.ours.call("DBSIZE"), 1101)

    def test_the_source_may_require_tls(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair, port = authority.issue("source"), free_port_base(1)
        files = f"tls-cert-file {pair.cert}\ntls-key-file {pair.key}\ntls-ca-cert-file {authority.cert}\n"
        self.start_source(f"tls-port {port}\n{files}").call("SET", "k", os.urandom(300_000))
        there = ["--from", f"rediss://{HOST}:{port}"]
        flags = ["--from_cert", pair.cert, "--from_key", pair.key]
        self.fails("could not verify the remote certificate", "migrate", *there, *flags)
        flags += ["--from_cacert", authority.cert]
        Migrate(self, self.cluster, *there, *flags).wait_following()
        self.cut_over(*flags)

    def test_compare_names_each_kind_of_difference(self):
        theirs = self.start_source()
        cases = [
            ("SET a 1", "PING", "'a' is missing in RaftKV"),
            ("PING", "SET b 1", "'b' exists only in RaftKV"),
            ("SET c 1", "SADD c 1", "'c' has a different type"),
            ("SET d 1 EX 999", "SET d 1", "'d' has a TTL on the source but not in RaftKV"),
            ("SET e 1 PXAT 9000000000000", "SET e 1 PXAT 9000000000001", "'e' expires 1 ms later in RaftKV"),
            ("RPUSH f 1 2", "RPUSH f 2 1", "'f' has a different value"),
            ("SADD g 1", "SADD g 1 2", "'g' has a different value"),
            ("HSET h a 1", "HSET h a 2", "'h' has a different value"),
            ("ZADD i 1 a", "ZADD i 1.5 a", "'i' has a different value"),
            ("XGROUP CREATE j g 0 MKSTREAM", "XGROUP CREATE j g 1 MKSTREAM", "'j' has a different value"),
        ]
        theirs.call("HSET", "same", "a", 1, "b", 2)
        self.ours.call("HSET", "same", "b", 2, "a", 1)
        for there, here, _ in cases:
            theirs.call(*there.split())
            self.ours.call(*here.split())
        result = self.cluster.run_cli("compare", "--from", self.source.address)
        self.assertEqual(sorted(line.strip() for line in result.stdout.splitlines()[1:]), [case[2] for case in cases])
        self.assertEqual(result.returncode, 1)
