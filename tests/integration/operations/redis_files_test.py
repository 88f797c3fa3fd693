"""The dump and the append-only files of a node that has replaced Redis (docs/operating/replacing-redis.md)."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import types
import unittest
import urllib.request
from pathlib import Path

import pytest

from tests.harness.beside_redis import newer_server
from tests.harness.cluster import CLI, HOST, LONG_TIMEOUTS, ONE_LEADER, ROOT, SANITIZED, until
from tests.harness.external_replica import FAR, contents, info
from tests.harness.in_folder import SECONDS, InFolder, call, setting
from tests.harness.memory_limit import PARENT_GROUP, limit_memory
from tests.harness.wire import Connection, ConnectionLost, encode

pytestmark = pytest.mark.own_network

AOF = "--appendonly", "yes"
FIXTURES = Path(ROOT, "tests/fixtures")
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
EACH_TYPE = [
    "SET string 1", f"PEXPIREAT string {FAR}", "HSET hash f v", "RPUSH list a 1", "SADD numbers 1 2", "SADD set a", "ZADD sorted 1.5 a",
    "XADD stream 1-1 f v", "XGROUP CREATE stream g 0", "SELECT 3", "SET other 1", "SELECT 0",
]


def commands(*lines):
    return b"".join(encode(*line.split()) for line in lines)


def persistence():
    with Connection((HOST, 6379)) as client:
        return info(client, "persistence")


class WithFiles(InFolder):
    def files(self):
        return {path: path.stat().st_mtime_ns for path in self.home.rglob("*")}

    def assert_refused(self, reason, *words, **options):
        """--check_config predicts the refusal, and neither changes a file."""
        before = self.files()
        self.assertRegex(self.refusal(*words, "--check_config", **options), reason)
        said = self.refusal(*words, **options)
        self.assertRegex(said, reason)
        self.assertEqual(self.files(), before)
        return said

    def cli(self, *words):
        return subprocess.run([CLI, *words, "--nodes", f"{HOST}:7001"], cwd=self.home, capture_output=True, text=True, timeout=2 * SECONDS)

    def mount_tmpfs(self, size):
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", self.home], capture_output=True).returncode:
            self.skipTest("this user cannot mount a tmpfs")
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.home])

    def secret_flag(self):
        self.write("secret", os.urandom(24).hex())
        (self.home / "secret").chmod(0o600)
        return "--cluster_secret_file=secret"

    def add_second_member(self, secret_flag):
        join = ["--join", "--shard_id=" + re.search("[0-9a-f]{40}", self.cli("members", "list").stdout)[0]]
        self.start(*LONG_TIMEOUTS, secret_flag, *join, "--node_id=2", "--data_dir=n2", f"--listen={HOST}:7002", awaited="is running release")
        self.assertEqual(self.cli("members", "add", "--id", "2", "--client", f"{HOST}:7002", "--peer", f"{HOST}:17002").returncode, 0)

    def make_like_release_1_2(self):
        for name in ".redis-files", ".exempt-users":
            (self.home / "raftkv-data" / name).unlink(missing_ok=True)
        (self.home / "raftkv-data/.redis-style").write_text("")


class Dumps(WithFiles):
    def test_a_dump_has_only_the_data_and_keeps_the_permissions(self):
        dump = self.leave_redis_data()
        dump.chmod(0o640)
        with self.running("--save", "") as node:
            self.assertEqual([call("ACL", "SETUSER", "alice"), call("SET", "x", 1), call("SAVE")], ["OK"] * 3)
            self.assertEqual(os.path.join(setting("dir"), setting("dbfilename")), str(dump))
            self.assertEqual((dump.stat().st_mode & 0o777, dump.stat().st_nlink), (0o640, 1))
            self.assertNotRegex(dump.read_bytes(), b"raftkv|alice")
            dump.write_text("overwritten in place")
            self.assertEqual([call("SAVE"), call("SET", "x", 2)], ["OK", "OK"])
        self.assertEqual((self.home / "dump.rdb.original-2").read_text(), "overwritten in place")
        self.assertIn("kept as dump.rdb.original-2", node.log())
        self.assertIn("stop it with SHUTDOWN SAVE", node.log())
        with self.redis() as redis:
            self.assertEqual(redis.call("GET", "x"), b"1", "without save points, a stop writes no dump")

    def test_save_points_apply(self):
        node = self.start("--save", "3600 1", "--save", "1 2")
        self.assertEqual(setting("save"), "3600 1 1 2")
        self.assertEqual([call("INCR", "x"), persistence()["rdb_changes_since_last_save"], call("INCR", "x")], [1, "1", 2])
        until(lambda: persistence()["rdb_saves"] != "0", 30, "a dump")
        self.assertEqual([call("CONFIG", "SET", "save", "1 1"), call("INCR", "x")], ["OK", 3])
        until(lambda: persistence()["rdb_changes_since_last_save"] == "0", 30, "another dump")
        node.kill()
        with self.redis() as redis:
            self.assertEqual(redis.call("GET", "x"), b"3")

    def test_a_dump_that_cannot_be_written_is_reported_everywhere(self):
        (self.home / "dump.rdb.raftkv-tmp").mkdir()
        node = self.start()
        self.assertEqual(call("SET", "x", 1), "OK")
        self.assertIn("the dump failed", call("SAVE"))
        self.assertEqual([persistence()[name] for name in ("rdb_last_bgsave_status", "rdb_saves")], ["err", "0"])
        until(lambda: "dump.rdb.raftkv-tmp" in self.cli("doctor").stdout, 30, "the doctor reports it", pause=0.2)
        self.assertEqual(self.cli("export", "--out", "export").returncode, 0)
        node.terminate()
        self.assertEqual(node.wait(SECONDS), 1)
        self.assertIn("could not save", node.log())
        with self.running():
            (self.home / "dump.rdb.raftkv-tmp").rmdir()
            self.assertEqual([call("GET", "x"), call("SAVE"), persistence()["rdb_last_bgsave_status"]], [b"1", "OK", "ok"])

    @pytest.mark.long
    @unittest.skipUnless("RAFTKV_OLD_SERVER" in os.environ, "needs the previous release in RAFTKV_OLD_SERVER")
    def test_the_previous_release_accepts_a_report_with_a_dump_problem(self):
        (self.home / "dump.rdb.raftkv-tmp").mkdir()
        secret_flag = self.secret_flag()
        self.start(*ONE_LEADER, secret_flag, "--save", "", "--max_cluster_version=2")
        self.assertIn("the dump failed", call("SAVE"))
        until(lambda: "dump.rdb.raftkv-tmp" in self.cli("doctor").stdout, 30, "the report has the problem", pause=0.2)
        self.program = [os.environ["RAFTKV_OLD_SERVER"]]
        self.add_second_member(secret_flag)

        def has_report():
            with urllib.request.urlopen(f"http://{HOST}:8002/api/status", timeout=SECONDS) as page:
                return any(member["id"] == 1 and member.get("free_bytes") for member in json.load(page)["members"])

        until(has_report, 30, "the old node shows the report", pause=0.2)

    def test_a_dump_that_is_a_mount_point_fails_to_save_as_in_redis(self):
        dump = self.leave_redis_data()
        if subprocess.run(["mount", "--bind", dump, dump], capture_output=True).returncode:
            self.skipTest("this user cannot mount a file")
        self.addCleanup(subprocess.run, ["umount", "--lazy", dump])
        with self.redis("--save", "") as redis:
            self.assertIn("ERR", redis.call("SAVE"))
        self.start()
        self.assertIn("could not replace", call("SAVE"))

    def test_the_append_only_files_of_a_running_redis_are_refused(self):
        with self.redis(*AOF) as redis:
            self.assertEqual(redis.call("SET", "x", 1), "OK")
            self.assertEqual(self.run_to_end(*AOF, "--check_config").returncode, 0)
            self.assertIn("still running", self.refusal(*AOF))

    def roll_out(self, *writes):
        """As in a rolling update, Redis saves and stops only after the node has started. Returns Redis's last dump."""
        with contextlib.ExitStack() as old:
            redis = old.enter_context(self.redis("--save", "3600 1"))
            self.assertEqual([redis.call("SET", "early", 1), redis.call("SAVE")], ["OK", "OK"])
            with self.running() as node:
                self.assertEqual(redis.call("SET", "late", 1), "OK")
                old.close()
                last_dump = (self.home / "dump.rdb").read_bytes()
                for words in writes:
                    self.assertEqual(call(*words.split()), "OK")
        self.assertRegex(node.log(), "(?i)another program has written")
        return last_dump

    def test_after_a_rolling_update_the_node_saves_and_restarts_with_its_own_data(self):
        last_dump = self.roll_out("SET own 1", "SAVE")
        self.assertEqual((self.home / "dump.rdb.original").read_bytes(), last_dump)
        self.start()
        self.assertEqual(sorted(call("KEYS", "*")), [b"early", b"own"])

    def test_a_node_without_writes_does_not_replace_a_later_dump_of_redis(self):
        self.roll_out()
        self.start()
        self.assertEqual(sorted(call("KEYS", "*")), [b"early", b"late"])

    def test_a_rolling_update_of_an_empty_redis_does_not_block_the_restart(self):
        with self.running(), self.redis("--save", "3600 1"):
            pass
        self.assertTrue((self.home / "dump.rdb.original").exists())
        self.start()

    def test_a_redis_that_outlives_a_rolling_update_does_not_replace_saved_writes(self):
        last_dump = self.roll_out("SET own 1")
        with self.running():
            pass
        (self.home / "dump.rdb").write_bytes(last_dump)
        self.follow(self.assert_refused("writes that the file lacks"), "import")
        with self.running():
            self.assertEqual([call("EXISTS", "own"), call("SET", "own", 2)], [0, "OK"])
        self.leave_redis_data()
        self.start()
        self.assertEqual(call("LLEN", "jobs"), 2, "the operator's choice has ended the overlap")

    def run_beside_redis(self, *command):
        """Redis has port 6379, and saves only after the node has stopped."""
        with socket.create_server((HOST, 6379)), self.running(awaited="Continuing without this port"):
            until(lambda: call("DBSIZE", port=7001) == 0, 30, "the client port serves")
            self.assertEqual(call(*command, port=7001), "OK")
        self.leave_redis_data()

    def test_a_redis_on_the_default_port_does_not_replace_saved_writes(self):
        self.run_beside_redis("SET", "own", 1)
        self.follow(self.assert_refused("writes that the file lacks"), "keep")
        self.start()
        self.assertEqual(call("KEYS", "*"), [b"own"])

    def test_a_redis_on_the_default_port_replaces_a_node_without_writes(self):
        self.run_beside_redis("SAVE")
        self.start()
        self.assertEqual(call("KEYS", "*"), [b"jobs"])

    def test_an_idle_node_with_earlier_writes_replaces_a_foreign_dump(self):
        with self.running():
            self.assertEqual(call("SET", "own", 1), "OK")
        with self.running():
            self.leave_redis_data()
        self.start()
        self.assertEqual(call("KEYS", "*"), [b"own"])

    def test_shutdown_save_replaces_a_foreign_dump(self):
        node = self.start()
        foreign = self.leave_redis_data().read_bytes()
        self.assertRaises(ConnectionLost, call, "SHUTDOWN", "SAVE")
        self.assertEqual(node.wait(SECONDS), 0)
        self.assertNotEqual((self.home / "dump.rdb").read_bytes(), foreign)
        self.assertEqual((self.home / "dump.rdb.original").read_bytes(), foreign)

    def test_the_files_stay_current_after_the_data_directory_is_named(self):
        with self.running(*AOF):
            self.assertEqual(call("SET", "x", "old"), "OK")
        with self.running("--data_dir=raftkv-data", awaited="is the leader"):
            self.assertEqual(call("SET", "x", "new", port=7001), "OK")
        self.assertIn("stop it cleanly", (self.home / "appendonlydir/appendonly.aof.manifest").read_text())
        with self.redis() as redis:
            self.assertEqual(redis.call("GET", "x"), b"new")

    def test_after_growing_the_dump_is_current_or_absent(self):
        dump = self.leave_redis_data()
        shared = [*ONE_LEADER, self.secret_flag()]
        words = [self.write("redis.conf", "user app on >secret"), *shared]
        with self.running(*words):
            join = ["--join", "--shard_id=" + re.search("[0-9a-f]{40}", self.cli("members", "list").stdout)[0]]
            for n in 2, 3:
                self.start(*shared, *join, f"--node_id={n}", f"--data_dir=n{n}", f"--listen={HOST}:700{n}", awaited="is running release")
                self.assertEqual(self.cli("members", "add", "--id", str(n), "--client", f"{HOST}:700{n}", "--peer", f"{HOST}:1700{n}").returncode, 0)
            self.assertEqual([call("SET", "grown", 1), call("SAVE")], ["OK", "OK"])
            self.assertIn(b"grown", dump.read_bytes())
            self.assertEqual(call("RAFT.TRANSFER", 2, port=7001), "OK")
            until(lambda: not dump.exists(), 30, "the dump is renamed")
            until(lambda: call("AUTH", "app", "secret", port=7002) == "OK", 30, "the new leader has the declared user")
        for flags in [], [*join, f"--listen={HOST}:7001"]:
            shutil.copy(self.home / "dump.rdb.original", dump)
            with self.running(*words, *flags) as node:
                self.assertEqual(call("GET", "grown"), b"1")
            self.assertIn("dump.rdb is not loaded", node.log())
            self.assertFalse(dump.exists())
        self.assertEqual(list(self.home.glob("n?/.redis*")), [])


class ChangedFiles(WithFiles):
    def test_each_choice_resolves_a_conflict_once_and_the_users_stay(self):
        with self.running("--save", ""):
            self.assertEqual([call("SET", "own", 1), call("ACL", "SETUSER", "alice", "on", ">x")], ["OK", "OK"])
        for choice, keys in ("keep", [b"own"]), ("import", [b"jobs"]):
            self.leave_redis_data()
            self.follow(self.assert_refused("writes that the file lacks"), choice)
            for _ in range(2):
                with self.running("--save", ""):
                    self.assertEqual([call("KEYS", "*"), call("AUTH", "alice", "x")], [keys, "OK"])
        self.assertTrue((self.home / "raftkv-data/removed-1/log").is_dir())

    def test_a_check_names_the_file_to_import(self):
        self.assertIn("would import nothing, because dump.rdb", self.run_to_end("--check_config").stdout)
        self.leave_redis_data()
        report = self.run_to_end("--check_config").stdout
        self.assertIn("would import dump.rdb", report)
        self.assertIn("The node's own data was not checked", report)
        self.assertIn("import_rdb file were not checked", self.run_to_end("--check_config", "--import_rdb=dump.rdb").stdout)
        self.assertIn("must be the first argument", self.refusal("--check_config", self.write("redis.conf")))

    def test_import_rdb_on_an_existing_node_explains_how_to_restore(self):
        self.leave_redis_data().rename(self.home / "backup.rdb")
        with self.running():
            self.assertEqual(call("SET", "own", 1), "OK")
        self.follow(self.refusal("--import_rdb=backup.rdb"), "restore it")
        with self.running():
            self.assertEqual(call("KEYS", "*"), [b"jobs"])
        self.assertIn(".import-redis-files', and start", self.start("--import_rdb=backup.rdb").log())

    def test_a_choice_that_outlives_its_import_is_not_applied_again(self):
        with self.running():
            self.assertEqual(call("SET", "x", "old"), "OK")
        (self.home / "appendonly.aof").write_bytes(commands("SET x new"))
        choice = self.home / "raftkv-data/.import-redis-files"
        choice.mkdir()  # ends the start right after the import, like a crash
        self.assertIn("could not remove", self.refusal(*AOF))
        choice.rmdir()
        choice.touch()
        self.start(*AOF)
        self.assertEqual([call("GET", "x"), choice.exists()], [b"new", False])

    def test_a_follower_that_has_lost_its_directory_does_not_start_empty(self):
        self.write("dump.rdb.imported")
        self.write("dump.rdb.raftkv-outdated")
        self.assert_refused("was a member of a cluster")

    def test_another_instances_marker_does_not_affect_a_directory_of_release_1_2(self):
        with self.running("--save", ""):
            self.assertEqual(call("SET", "own", 1), "OK")
        self.make_like_release_1_2()
        self.write("other.rdb.imported")
        self.start()
        self.assertEqual(call("GET", "own"), b"1")

    def test_a_directory_of_release_1_2_is_served_with_a_changed_dbfilename(self):
        self.leave_redis_data()
        with self.running("--save", ""):
            self.assertEqual(call("SET", "own", 1), "OK")
        self.make_like_release_1_2()
        for is_first in True, False:
            with self.running("--dbfilename", "new.rdb") as node:
                self.assertEqual([call("EXISTS", "own", "jobs"), "now belongs to" in node.log()], [2, is_first])

    def test_the_last_dump_is_noticed_when_it_is_restored(self):
        with self.running("--save", ""):
            self.assertEqual([call("INCR", "x"), call("SAVE"), call("INCR", "x")], [1, "OK", 2])
        dump = self.home / "dump.rdb"
        copy = shutil.copy2(dump, self.home / "copy")
        shutil.copy2(copy, dump)  # with its modification time, so nothing shows the restore
        with self.running("--save", "") as node:
            self.assertEqual(call("GET", "x"), b"2")
        until(lambda: shutil.copy(copy, dump).stat().st_mtime_ns > copy.stat().st_mtime_ns, 30, "the file system's clock advances")
        self.assert_refused("writes that the file lacks")
        self.follow(node.log(), "import")
        self.start()
        self.assertEqual(call("GET", "x"), b"1")

    def test_the_log_explains_that_deleting_the_files_is_no_reset(self):
        for words, files in ((), "dump.rdb"), ((*AOF, "--save", ""), "appendonlydir"):
            with self.running(*words) as node:
                self.assertEqual(call("INCR", "x"), 1)
            self.assertNotIn("were deleted", node.log())
            subprocess.run(["rm", "-r", files], cwd=self.home, check=True)
            with self.running(*words) as node:
                self.assertEqual(call("GET", "x"), b"1")
            directory = re.search("delete Redis's files together with (.*)", node.log())[1]
            subprocess.run(["rm", "-r", files, directory], cwd=self.home, check=True)

    def test_the_record_and_the_exempt_users_keep_their_formats(self):
        shutil.copy(FIXTURES / "rdb/valkey-8.0.rdb", self.home / "dump.rdb")
        self.write("appendonlydir/appendonly.aof.manifest", "file one seq 1 type i")
        (self.home / "appendonlydir/one").write_bytes(commands("SET x " + "long" * 50_000))
        with self.running("--save", ""):
            self.assertEqual([call("ACL", "SETUSER", name) for name in ("alice", "bob")], ["OK", "OK"])
        with self.running("--save", "", "--aclfile", self.write("users")):
            self.assertEqual(call("SET", "x", 1), "OK")
        for name in "redis-files", "exempt-users":
            text = re.sub(r"(?<=-time )-?\d+|[0-9a-f]{40}", "*", (self.home / f"raftkv-data/.{name}").read_text()).replace(" \n", "\n")
            frozen = (FIXTURES / f"version-4/{name}.txt").read_text().splitlines()
            added = ["short-backlens 0", "overlapped 0", 'evict-only ""', 'no-evict ""'] * (name == "redis-files")
            self.assertEqual(text.splitlines(), frozen + added, "older releases skip the added lines")

    def test_the_name_of_an_instance_is_frozen(self):
        """A release that chose another name would miss the node's data."""
        (self.home / "logs").mkdir()
        self.start("--dbfilename", "shop.rdb", "--appenddirname", "logs/shop", "--appendfilename", "shop.aof")
        name = "shop.rdb+logs+shop+shop.aof"
        self.assertEqual((self.home / f"raftkv-data-{name}/.redis-style").read_text(), name)

    def test_a_new_directory_beside_another_is_announced(self):
        with self.running("--save", "") as node:
            self.assertEqual(call("SET", "own", 1), "OK")
        self.assertNotIn("NEW DATA DIRECTORY", node.log())
        renamed = "--save", "", "--dbfilename", "new.rdb"
        with self.running(*renamed) as node:
            self.assertEqual([call("SET", "own", 2), call("SAVE")], ["OK", "OK"])
        self.follow(node.log(), "use")
        self.assertNotIn("NEW DATA DIRECTORY", self.start(*renamed).log())
        self.assertEqual(call("GET", "own"), b"1")

    def test_identical_originals_are_kept_only_once(self):
        for _ in range(2):
            self.write("dump.rdb", "foreign")
            (self.home / "appendonly.aof").write_bytes(commands("SET x 1"))
            with self.running(*AOF):
                self.assertEqual(call("SAVE"), "OK")
        self.assertEqual(sorted(path.name for path in self.home.glob("*.original*")), ["appendonly.aof.original", "dump.rdb.original"])

    def test_a_member_is_recognized_by_its_snapshot(self):
        self.check_growth_under_release_1_2(self.add_second_member)

    def test_a_shard_is_recognized_by_its_snapshot(self):
        def add_shard(secret_flag):
            self.start(secret_flag, "--shard=2", "--data_dir=s2", f"--listen={HOST}:7002", awaited="is running release")
            until(lambda: b"role:master" in call("INFO", "replication", port=7002), 30, "the new shard has a leader")
            done = self.cli("shards", "add", f"{HOST}:7002", "--force")
            self.assertEqual(done.returncode, 0, done.stderr)

        self.check_growth_under_release_1_2(add_shard)

    def check_growth_under_release_1_2(self, grow):
        words = [*ONE_LEADER, "--save", "", "--log_tail_entries=0", self.secret_flag()]
        record = self.home / "raftkv-data/.redis-files"
        with self.running(*words):
            before = record.read_text()
            grow(words[-1])
            for number in range(3):
                self.assertEqual([call("SET", "own", number, port=7001), call("SAVE", port=7001)], ["OK", "OK"])
        record.write_text(before)  # release 1.2 does not update it
        self.write("dump.rdb", "changed")
        self.start(*words, awaited="dump.rdb is not loaded")

    def test_an_empty_or_damaged_dump_replaces_nothing(self):
        with self.running():
            self.assertEqual(call("SET", "own", 1), "OK")
        with self.redis() as redis:
            self.assertEqual([redis.call("FLUSHALL"), redis.call("SAVE")], ["OK", "OK"])
        self.assert_refused("writes that the file lacks")
        self.write("dump.rdb", "damaged")
        self.follow(self.assert_refused("could not import"), "keep")
        self.start()
        self.assertEqual(call("GET", "own"), b"1")

    def test_a_copy_of_a_crashed_nodes_volume_starts(self):
        self.write("first/empty")
        node = self.start("--dir", "first")
        self.assertEqual([call("INCR", "x"), call("SAVE"), call("INCR", "x")], [1, "OK", 2])
        node.kill()
        node.wait()
        shutil.copytree(self.home / "first", self.home / "second", copy_function=shutil.copy)
        self.start("--dir", "second")
        self.assertEqual(call("GET", "x"), b"2")

    def test_a_directory_of_release_1_2_keeps_its_data_users_and_name(self):
        dump = self.leave_redis_data()
        acl = "--aclfile", self.write("users")
        with self.running("--save", "", *acl):
            self.assertEqual([call("SET", "own", 1), call("ACL", "SETUSER", "alice", "on", ">x")], ["OK", "OK"])
        self.make_like_release_1_2()
        shutil.copy(dump, self.home / "blog.rdb")
        for suffix in "", ".imported":
            os.rename(f"{dump}{suffix}", self.home / f"shop.rdb{suffix}")
        (self.home / "wiki.aof").write_bytes(commands("SET page 1"))
        with self.running(*AOF, "--dbfilename", "wiki.rdb", "--appendfilename", "wiki.aof"):
            self.assertEqual(call("KEYS", "*"), [b"page"])
        with self.running("--dbfilename", "blog.rdb"):
            self.assertEqual(call("KEYS", "*"), [b"jobs"])
        shop = "--dbfilename", "shop.rdb", *acl
        with self.running(*shop, awaited="saved shop.rdb") as node:
            self.assertIn("shop.rdb is not loaded", node.log())
        with self.running(*shop):
            self.assertEqual([call("GET", "own"), call("AUTH", "alice", "x"), call("ACL", "SAVE")], [b"1", "OK", "OK"])
        self.write("users")
        self.start(*shop)
        self.assertIn("WRONGPASS", call("AUTH", "alice", "x"))


class AppendOnlyFiles(WithFiles):
    def check_round_trip(self, writes, *arguments, program=None):
        """From Redis through its log to RaftKV, and back through the files that a stop leaves."""
        field_ttls = program is not None
        with self.redis(*AOF, *arguments, program=program) as redis:
            redis.pipeline(writes)
            until(lambda: info(redis, "persistence")["aof_rewrite_in_progress"] == "0", 30, "the rewrite ends")
        with self.redis(*AOF, program=program) as redis:
            expected = contents(redis, field_ttls)
        with self.running(*AOF), Connection((HOST, 6379)) as ours:
            self.assertEqual(contents(ours, field_ttls), expected)
        with self.redis(*AOF, program=program) as redis:
            self.assertEqual(contents(redis, field_ttls), expected)

    def check_each_type(self, *arguments, more=(), program=None):
        writes = [line.split() for line in (*EACH_TYPE, *more, "BGREWRITEAOF", "MULTI", "INCR n", "PFADD p a", "EXEC", "PFCOUNT p")]
        writes += [["FUNCTION", "LOAD", LIBRARY % (name, name)] for name in "ab"] + [["FUNCTION", "DELETE", "a"]]
        self.check_round_trip(writes, "--aof-timestamp-enabled", "yes", *arguments, program=program)

    def test_a_base_with_commands(self):
        self.check_each_type("--aof-use-rdb-preamble", "no")

    @pytest.mark.long
    @pytest.mark.usefixtures("newer_servers")
    def test_the_formats_of_redis_8(self):
        self.check_each_type(more=[f"HPEXPIREAT hash {FAR} FIELDS 1 f"], program=newer_server("redis"))

    @pytest.mark.long
    @pytest.mark.usefixtures("newer_servers")
    def test_the_formats_of_valkey_9(self):
        self.check_each_type(more=[f"HPEXPIREAT hash {FAR} FIELDS 1 f"], program=newer_server("valkey"))

    def test_a_single_file_stays_one_in_the_format_of_redis_6(self):
        file = self.home / "appendonly.aof"
        original = commands(*EACH_TYPE, "SCRIPT LOAD return", "SCRIPT FLUSH")
        file.write_bytes(original)
        with self.running(*AOF):
            self.assertIn("use BGSAVE", call("BGREWRITEAOF"))
        self.assertEqual((self.home / "appendonly.aof.original/appendonly.aof").read_bytes(), original)
        self.assertEqual(file.read_bytes()[:9], b"REDIS0009")
        file.write_bytes(file.read_bytes() + commands("RPUSH list later"))
        with self.running(*AOF), Connection((HOST, 6379)) as ours:
            self.assertEqual([call("DBSIZE"), call("LLEN", "list")], [7, 3])
            expected = contents(ours, False)
        with self.redis(*AOF) as redis:
            self.assertEqual(contents(redis, False), expected)

    def test_a_copy_of_a_running_nodes_directory_has_the_last_dump(self):
        link = self.home / "appendonlydir/appendonly.aof.last-dump"
        with self.running(*AOF):
            for key in b"first", b"second":
                self.assertEqual([call("SET", key, 1), call("SAVE")], ["OK", "OK"])
                self.assertIn(key, link.read_bytes())
        self.assertFalse(link.exists())
        with self.running(*AOF):
            shutil.copytree(link.parent, self.home / "copy/appendonlydir")
        self.follow(self.assert_refused(link.name, *AOF, "--dir", "copy"), "start")
        shutil.copy(self.home / "copy/appendonlydir" / link.name, self.home / "copy/dump.rdb")
        self.start(*AOF, "--dir", "copy")
        self.assertEqual(call("DBSIZE"), 2)

    def test_a_running_nodes_directory_is_noticed_when_it_is_restored(self):
        directory, copy = self.home / "appendonlydir", self.home / "copy"
        with self.running(*AOF):
            self.assertEqual([call("SET", "x", "backed up"), call("SAVE")], ["OK", "OK"])
            shutil.copytree(directory, copy)
            self.assertEqual(call("SET", "x", "later"), "OK")
        for choice, value in ("keep", b"later"), ("import", b"backed up"):
            shutil.rmtree(directory)
            shutil.copytree(copy, directory)
            said = self.assert_refused("copied from a running node", *AOF)
            if choice == "import":
                (self.home / "raftkv-data/.import-redis-files").touch()
                self.assert_refused("copied from a running node", *AOF)  # dump.rdb is not the backup
            self.follow(said, choice)
            with self.running(*AOF):
                self.assertEqual(call("GET", "x"), value)
                until(lambda: persistence()["rdb_saves"] != "0", 30, "the last dump is replaced")

    def test_the_nodes_own_placeholder_is_accepted_after_a_crash(self):
        with self.running(*AOF):
            self.assertEqual(call("SET", "x", 1), "OK")
        # The start then fails to remove the base, after it has replaced the manifest.
        base = self.home / "appendonlydir/appendonly.aof.raftkv.base.rdb"
        if subprocess.run(["mount", "--bind", base, base], capture_output=True).returncode:
            self.skipTest("this user cannot mount a file")
        try:
            node = self.start(*AOF)
            node.kill()
            node.wait()
        finally:
            subprocess.run(["umount", "--lazy", base], check=True)
        self.assertIn("could not remove", node.log())
        self.start(*AOF)
        self.assertEqual(call("GET", "x"), b"1")

    def test_no_key_expires_during_the_replay(self):
        lines = ["SET kept 1 PXAT 5", "INCR kept", "PERSIST kept", "SET gone 1", "PEXPIREAT gone 5", "INCR gone"]
        lines += ["HSET h a 1 b 1", "HPEXPIREAT h 5 FIELDS 2 a b", "HPERSIST h FIELDS 2 a b"]
        (self.home / "appendonly.aof").write_bytes(commands(*lines))
        self.start(*AOF)
        self.assertEqual([call("MGET", "kept", "gone"), call("HLEN", "h")], [[b"2", None], 2])

    def test_errors_name_the_place_and_only_a_truncated_tail_is_accepted(self):
        self.write("appendonlydir/appendonly.aof.manifest", "file gone seq 1 type h", "file one seq 1 type i", 'file "t wo" seq 2 type i')
        one, two = self.home / "appendonlydir/one", self.home / "appendonlydir/t wo"
        first = commands("SET x 1")
        one.write_bytes(first[:-1])
        self.assert_refused("appendonly is not set")
        self.assert_refused("one, offset 0.*other files follow", *AOF)
        one.write_bytes(first)
        self.assert_refused("t wo.*No such file", *AOF)
        for tail in b"\0\0", *map(commands, ["TS.ADD t 1 1", "SET x 1 NEWOPTION", "SELECT 16", "EVAL return 0", "RAFT.EVICT ALLKEYS x"]):
            two.write_bytes(first + tail)
            self.assert_refused(f"t wo, offset {len(first)}", *AOF)
        two.write_bytes(commands("INCR x", "MULTI", "INCR x", "EXEC")[:-3])
        self.assert_refused("aof-load-truncated yes", *AOF, "--aof-load-truncated", "no")
        self.start(*AOF)
        self.assertEqual(call("GET", "x"), b"2")

    def test_after_a_kill_during_the_last_save_redis_refuses_or_has_all_writes(self):
        node = self.start(*AOF)
        for number in range(30):
            self.assertEqual(call("SET", number, os.urandom(1 << 20)), "OK")
        node.terminate()
        until(lambda: list(self.home.glob("appendonlydir/*.rdb*")), 60, "the save has begun", pause=0)
        node.kill()
        node.wait()
        if "stop it cleanly" in (self.home / "appendonlydir/appendonly.aof.manifest").read_text():
            with self.running(*AOF, awaited="is running release"):  # stops while it is loading
                pass
        with self.redis(*AOF) as redis:
            self.assertEqual(redis.call("DBSIZE"), 30)


class MemoryLimits(WithFiles):
    CACHE = "--maxmemory", "96mb", "--maxmemory-policy", "allkeys-lru"

    def setUp(self):
        super().setUp()
        if SANITIZED:
            self.skipTest("not applicable: a sanitizer needs more memory")
        if PARENT_GROUP is None:
            self.skipTest("this user cannot create a control group")
        self.limited = self.limit(128)

    def limit(self, mebibytes):
        node = types.SimpleNamespace(id=f"of-{mebibytes}")
        self.enterContext(limit_memory([node], mebibytes << 20))
        return {"preexec_fn": node.at_birth}

    def test_the_default_limit_never_evicts_imported_keys(self):
        self.leave_redis_data()
        policy = "--save", "", "--maxmemory-policy", "allkeys-lru"
        with self.running(*policy, **self.limited) as node:
            self.assertIn("maxmemory-policy is not applied", node.log())
            replies = [call("SETRANGE", key, 500_000, "x") for key in range(130)]
            self.assertIn("OOM", str(replies[-1]))
            keys = call("DBSIZE")
        with self.running(*policy, "--maxmemory", "52mb", **self.limited):
            self.assertEqual([call("SET", "x", 1), setting("maxmemory-policy")], ["OK", "allkeys-lru"])
        self.start(*policy, **self.limited)  # over the limit, and with a stored policy
        self.assertIn("OOM", call("SET", "y", 1))
        self.assertEqual([call("DBSIZE"), call("LLEN", "jobs")], [keys + 1, 2])

    def test_the_highest_maxmemory_of_larger_containers(self):
        for memory, fitting in (256, 156), (512, 377), (767, 562), (768, 537), (1536, 1100), (3072, 2227):
            with self.running(*self.CACHE, "--maxmemory", f"{memory}mb", **self.limit(memory)):
                self.assertEqual(int(setting("maxmemory")), fitting << 20, memory)

    @pytest.mark.long
    def test_larger_caches_survive_with_three_quarters_of_the_memory(self):
        value = os.urandom(30_000)
        for memory in 256, 512, 768, 1536:
            words = *self.CACHE, "--maxmemory", f"{memory * 3 // 4}mb", "--save", "1 1", "--dbfilename", f"{memory}.rdb"
            node = self.start(*words, **self.limit(memory))
            with Connection((HOST, 6379), 2 * SECONDS) as client:
                for batch in range(memory * 3 // 2):
                    self.assertEqual(client.pipeline([["SET", f"{batch}:{i}", value] for i in range(30)]), ["OK"] * 30)
            node.kill()
            node.wait()

    def test_an_import_must_fit_in_a_limit_that_the_user_did_not_choose(self):
        (self.home / "appendonly.aof").write_bytes(commands(*(f"SETRANGE {key} 16000 x" for key in range(3500))))
        with self.redis(*AOF, "--save", "1000 1"):
            pass
        self.assert_refused("the default maxmemory", **self.limited)
        self.assertIn("the default maxmemory", self.refusal(*AOF, **self.limited))
        self.assert_refused("the highest safe maxmemory", *self.CACHE, **self.limited)
        self.start("--maxmemory", "70mb", **self.limited)
        self.assertEqual([call("SET", "x", 1), call("DBSIZE")], ["OK", 3501])

    def test_a_cache_is_lowered_to_what_fits_unless_release_1_2_has_filled_it(self):
        with self.running(*self.CACHE, "--save", "1 1", **self.limited) as node, Connection((HOST, 6379), 2 * SECONDS) as client:
            self.assertIn("maxmemory was lowered", node.log())
            value = os.urandom(30_000)
            for batch in range(200):
                self.assertEqual(client.pipeline([["SET", f"{batch}:{i}", value] for i in range(30)]), ["OK"] * 30)
        self.make_like_release_1_2()
        self.assertIn("may kill this node", self.start(*self.CACHE, **self.limited).log())
        self.assertEqual(setting("maxmemory"), str(96 << 20))

    def test_a_tmpfs_that_the_memory_cannot_hold_is_refused(self):
        self.mount_tmpfs("1g")
        self.assert_refused("is on a tmpfs", "--save", "", **self.limited)
