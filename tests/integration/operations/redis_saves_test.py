"""Stops, saves and disk space on a node that has replaced Redis (docs/internals/redis-files.md)."""

import os
import resource
import shutil
import socket
import struct
import subprocess
import threading
import unittest.mock

import pytest

from tests.chaos.chaos_cluster import preloading
from tests.harness.certificates import Authority
from tests.harness.cluster import CLI, HOST, PROBE_TIMEOUT, until
from tests.harness.external_replica import info
from tests.harness.in_folder import SECONDS, InFolder, call
from tests.harness.wire import Connection, ConnectionLost

pytestmark = pytest.mark.own_network

AOF = "--appendonly", "yes"
FAILED = "ERR Errors trying to SHUTDOWN. Check logs."


def persistence(*names):
    with Connection((HOST, 6379), SECONDS) as client:
        fields = info(client, "persistence")
    return [fields[name] for name in names]


def wait_until_saved():
    until(lambda: persistence("rdb_bgsave_in_progress", "aof_rewrite_in_progress") == ["0", "0"], 60, "the save has finished")


def fill(client, mebibytes):
    for number in range(mebibytes):
        assert client.call("SET", number, os.urandom(1 << 20)) == "OK"


def port_is_free():
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, 6379))
        except OSError:
            return False
    return True


class Saving(InFolder):
    def mount(self, *arguments, at):
        if subprocess.run(["mount", *arguments, at], capture_output=True).returncode:
            self.skipTest("this user cannot mount a file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", at], capture_output=True)

    def leave_free(self, mebibytes):
        size = shutil.disk_usage(self.home).used + (mebibytes << 20)
        subprocess.run(["mount", "-o", f"remount,size={size}", self.home], check=True)

    def doctor(self):
        command = [CLI, "doctor", "--nodes", f"{HOST}:7001", *PROBE_TIMEOUT]
        return subprocess.run(command, capture_output=True, text=True, timeout=2 * SECONDS).stdout


class EndOfAStop(Saving):
    FILES = "--pidfile", "pid", "--unixsocket", "socket"

    def assert_released(self):
        self.assertIn(b"the last write", (self.home / "dump.rdb").read_bytes())
        # This fails while another process has the lock of the data directory.
        self.assertEqual(self.run_to_end("--force_new_cluster").returncode, 0)

    def check_shutdown(self, *words, port=6379, tls=None):
        node = self.start(*self.FILES, *words)
        with Connection((HOST, port), SECONDS, tls) as client:
            fill(client, 10)
            self.assertEqual(client.pipeline([("SET", "the last write", 1), ("SHUTDOWN",)]), ["OK"])
            self.assertEqual([(self.home / "pid").exists(), (self.home / "socket").exists(), port_is_free()], [False, False, True])
        self.assert_released()
        self.assertEqual(node.wait(SECONDS), 0)

    def test_shutdown_returns_last(self):
        self.check_shutdown()

    def test_shutdown_returns_last_with_tls_and_io_threads(self):
        authority = Authority(str(self.home))
        pair = authority.issue("node")
        files = "--tls-cert-file", pair.cert, "--tls-key-file", pair.key, "--tls-ca-cert-file", authority.cert
        for threads in "1", "2":
            with unittest.mock.patch.dict(os.environ, RAFTKV_TEST_ALWAYS_IO_THREADS="1"):
                self.check_shutdown("--tls-port", "6379", "--port", "0", *files, "--io-threads", threads, tls=authority.context(pair))

    def test_a_client_that_has_closed_its_sending_side_waits_for_a_slow_save(self):
        """For `echo SAVE | nc -N`, the end of the connection is the only sign of completion."""
        delay = self.home / "sync_delay_us"
        slow_disk = {**preloading("chaos_disk"), "CHAOS_SYNC_FILE": str(delay)}
        for threads in "1", "2":
            delay.write_bytes(struct.pack("q", 0))
            with unittest.mock.patch.dict(os.environ, slow_disk, RAFTKV_TEST_ALWAYS_IO_THREADS="1"):
                node = self.start("--io-threads", threads)
            for command, replies in ("SAVE", b"+OK\r\n"), ("SHUTDOWN", b""):
                with self.subTest(threads=threads, command=command), Connection((HOST, 6379), SECONDS) as client:
                    value = f"{command} {threads}"
                    self.assertEqual(client.call("SET", "key", value), "OK")
                    with delay.open("r+b") as file:  # the node must never find it empty
                        file.write(struct.pack("q", 400_000))
                    client.send(command)
                    client.socket.shutdown(socket.SHUT_WR)
                    self.assertEqual(client.socket.makefile("rb").read(), replies)
                    self.assertIn(value.encode(), (self.home / "dump.rdb").read_bytes())
            self.assertEqual(node.wait(SECONDS), 0)

    def test_each_sign_of_the_exit_follows_the_dump(self):
        for has_ended in port_is_free, lambda: not (self.home / "pid").exists(), lambda: not (self.home / "socket").exists():
            node = self.start(*self.FILES)
            with Connection((HOST, 6379), SECONDS) as client:
                fill(client, 10)
                self.assertEqual(client.call("SET", "the last write", 1), "OK")
            node.terminate()
            until(has_ended, 60, "the stop seems to have ended", pause=0.001)
            self.assert_released()
            self.assertEqual(node.wait(SECONDS), 0)
            (self.home / "dump.rdb").unlink()

    def test_a_write_that_has_waited_is_not_acknowledged_during_the_final_save(self):
        """A connection whose command waits is not held at a safe point."""
        node = self.start()
        with Connection((HOST, 6379), SECONDS) as client:
            fill(client, 30)
            replies = []
            pipeline = threading.Thread(target=lambda: replies.extend(client.pipeline([("WAIT", 1, 10), ("INCR", "x")] * 3000)))
            pipeline.start()
            until(lambda: call("EXISTS", "x"), 30, "the first write")
            self.assertRaises(ConnectionLost, call, "SHUTDOWN")
            pipeline.join()
        self.assertEqual(node.wait(SECONDS), 0)
        with self.redis() as redis:
            self.assertGreaterEqual(int(redis.call("GET", "x")), max(replies))

    def test_a_shutdown_that_cannot_save_fails_and_the_node_serves_again(self):
        obstacle = self.home / "dump.rdb.raftkv-tmp"
        obstacle.mkdir()
        node = self.start(*AOF)
        with Connection((HOST, 6379), SECONDS) as client:
            for number in 1, 2:
                self.assertEqual(client.pipeline([("SHUTDOWN",), ("INCR", "x")]), [FAILED, number])
                self.assertIn("stop it cleanly", (self.home / "appendonlydir/appendonly.aof.manifest").read_text())
        self.assertRaises(ConnectionLost, call, "SHUTDOWN", "FORCE")
        self.assertEqual(node.wait(SECONDS), 1)
        node = self.start(*AOF)
        self.assertEqual([call("INCR", "x"), call("SHUTDOWN", "SAVE")], [3, FAILED])
        obstacle.rmdir()
        self.assertRaises(ConnectionLost, call, "SHUTDOWN")
        self.assertEqual(node.wait(SECONDS), 0)
        for arguments in (), AOF:
            with self.redis(*arguments) as redis:
                self.assertEqual(redis.call("GET", "x"), b"3")

    def test_writes_are_refused_while_the_append_only_files_would_pass_for_current(self):
        with self.redis(*AOF) as redis:
            self.assertEqual(redis.call("SET", "x", 1), "OK")
        obstacle = self.home / "appendonlydir/appendonly.aof.manifest.raftkv-tmp"
        obstacle.mkdir()
        self.start(*AOF)
        self.assertEqual([call("INCR", "x").code, call("GET", "x")], ["MISCONF", b"1"])
        obstacle.rmdir()
        until(lambda: call("INCR", "x") == 2, 30, "writes are accepted", pause=0.2)


class DiskBudget(Saving):
    def setUp(self):
        super().setUp()
        self.mount("-t", "tmpfs", "-o", "size=700m", "tmpfs", at=self.home)

    def test_an_import_is_accepted_only_if_saves_keep_succeeding(self):
        with self.redis("--save", "3600 1") as redis:
            fill(redis, 20)
        self.leave_free(580)
        for check in (), ("--check_config",):
            self.assertRegex(self.refusal(*check), r"580\.00M of free space, but 587\.\d+M is needed .* 3 copies")
        self.leave_free(590)
        with self.running():
            for number in range(1, 5):
                self.assertEqual([call("INCR", "x"), call("SAVE")], [number, "OK"])
        self.leave_free(390)
        self.assertIn("is needed to keep Redis's files current", self.run_to_end("--check_config").stdout)
        self.assertIn("is needed to keep Redis's files current", self.start().log())

    def test_an_interrupted_import_is_not_refused_for_its_own_files(self):
        with self.redis("--save", "3600 1") as redis:
            fill(redis, 20)
        self.leave_free(590)
        self.refusal(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (15 << 20, 15 << 20)))  # kills it during the snapshot
        self.assertLess(shutil.disk_usage(self.home).free, 580 << 20)
        self.start()
        self.assertEqual(call("DBSIZE"), 20)

    def test_a_later_import_that_does_not_fit_offers_a_way_out(self):
        with self.running():
            self.assertEqual(call("SET", "own", 1), "OK")
        self.leave_redis_data()
        self.leave_free(450)
        said = self.refusal()
        self.assertEqual(said.count("of free space"), 1, said)
        self.assertIn("dump.rdb.original*", said)
        self.follow(said, "keep")
        self.start()
        self.assertEqual(call("KEYS", "*"), [b"own"])

    def test_a_stop_gives_up_a_snapshot_that_is_much_larger_than_the_log(self):
        node = self.start()
        with Connection((HOST, 6379), SECONDS) as client:
            fill(client, 1)
            self.assertEqual(client.pipeline([("COPY", 0, number) for number in range(1, 180)]), [1] * 179)
        until(lambda: len(list(self.home.glob("raftkv-data/log/*spare*"))) == 2, 30, "the log has its full size")
        self.leave_free(400)
        self.assertEqual(call("SHUTDOWN"), FAILED)
        until(lambda: call("SET", "x", 1) == "OK", 30, "writes are accepted")
        node.terminate()
        self.assertEqual(node.wait(SECONDS), 1)
        self.assertGreater(shutil.disk_usage(self.home).free, 384 << 20)

    def test_append_only_files_count_with_all_their_parts(self):
        with self.redis(*AOF) as redis:
            fill(redis, 20)
        self.leave_free(600)
        self.assertIn("4 copies", self.refusal(*AOF))

    def test_only_a_stop_uses_the_logs_reserve_and_the_node_can_start_again(self):
        with self.redis("--save", "3600 1") as redis:
            fill(redis, 25)
        node = self.start()
        until(lambda: len(list(self.home.glob("raftkv-data/log/*spare*"))) == 2, 30, "the log has its full size")
        self.leave_free(390)
        self.assertIn("reserved for the log", call("SAVE"))
        self.assertEqual(call("BGSAVE"), "Background saving started")
        wait_until_saved()
        self.assertNotIn("snapshot was taken", node.log())
        self.assertEqual(call("SET", "x", 1), "OK")
        self.leave_free(200)
        self.assertEqual(call("SHUTDOWN"), FAILED)
        self.leave_free(211)
        self.assertRaises(ConnectionLost, call, "SHUTDOWN")
        self.assertEqual(node.wait(SECONDS), 0)
        self.assertIn("may refuse writes after a restart", node.log())
        with self.redis() as redis:
            self.assertEqual(redis.call("GET", "x"), b"1")
        self.start()
        self.assertEqual(call("GET", "x"), b"1")

    def test_a_failed_shutdown_gives_the_logs_reserve_back(self):
        self.start(*AOF)
        with Connection((HOST, 6379), SECONDS) as client:
            fill(client, 40)
        self.assertEqual(call("SAVE"), "OK")
        (self.home / "dump.rdb.raftkv-tmp").mkdir()
        self.leave_free(390)
        self.assertEqual(call("SHUTDOWN"), FAILED)
        self.assertGreater(shutil.disk_usage(self.home).free, 384 << 20)
        until(lambda: call("SET", "x", 1) == "OK", 30, "writes are accepted")

    def test_the_doctor_names_large_preserved_files(self):
        (self.home / "raftkv-data").mkdir()
        with self.running():
            pass
        for name in "dump.rdb.original-2", "raftkv-data/removed-1/file":
            (self.home / self.write(name)).write_bytes(bytes(40 << 20))
        self.start()
        until(lambda: "has set aside" in self.doctor(), 30, "the doctor reports them", pause=0.2)
        self.assertRegex(" ".join(self.doctor().split()), "(?=.*M in dump.rdb.original-2)(?=.*M in raftkv-data/removed-1)")


class BackupJobs(Saving):
    NO_SAVE_POINTS = *AOF, "--save", ""

    def last_dump(self):
        wait_until_saved()
        return (self.home / "appendonlydir/appendonly.aof.last-dump").read_bytes()

    def check_copies_of_the_append_only_directory(self):
        with self.redis("--save", "3600 1") as redis:
            self.assertEqual(redis.call("SET", "imported", 1), "OK")
        with self.running(*self.NO_SAVE_POINTS):
            self.assertIn(b"imported", self.last_dump())
            self.assertEqual([call("SET", "rewritten", 1), call("BGREWRITEAOF")], ["OK", "Background append only file rewriting started"])
            self.assertIn(b"rewritten", self.last_dump())
            self.assertEqual(persistence("aof_enabled", "aof_last_bgrewrite_status"), ["1", "ok"])
            self.assertEqual(call("SET", "stopped", 1), "OK")
        self.start(*self.NO_SAVE_POINTS)
        self.assertIn(b"stopped", self.last_dump())

    def test_a_copy_of_the_append_only_directory_has_data_without_save_points(self):
        self.check_copies_of_the_append_only_directory()

    def test_the_append_only_directory_may_lack_hard_links_to_the_dump(self):
        (self.home / "appendonlydir").mkdir()
        self.mount("-t", "tmpfs", "tmpfs", at=self.home / "appendonlydir")
        self.check_copies_of_the_append_only_directory()

    def test_enabling_appendonly_starts_a_rewrite_at_once(self):
        self.start("--save", "")
        with Connection((HOST, 6379), SECONDS) as client:
            replies = client.pipeline([("SET", "enabled", 1), ("CONFIG", "SET", "appendonly", "yes"), ("INFO", "persistence")])
        self.assertIn(b"aof_rewrite_in_progress:1", replies[-1])
        self.assertIn(b"enabled", self.last_dump())

    def test_an_import_replaces_the_last_dump(self):
        with self.running(*self.NO_SAVE_POINTS):
            self.assertEqual([call("SET", "restored", 1), call("SAVE"), call("RENAME", "restored", "discarded")], ["OK"] * 3)
        self.write("raftkv-data/.import-redis-files")
        self.start(*self.NO_SAVE_POINTS)
        self.assertIn(b"restored", self.last_dump())

    def test_a_base_with_commands_does_not_become_the_last_dump(self):
        with self.running(*self.NO_SAVE_POINTS) as node:
            self.assertEqual([call("HSET", "hash", "field", 1), call("HEXPIRE", "hash", 100_000, "FIELDS", 1, "field")], [1, [1]])
        self.assertIn("require Redis 7.4 or Valkey 9", node.log())
        self.assertIn(b"HPEXPIREAT", (self.home / "appendonlydir/appendonly.aof.raftkv.base.rdb").read_bytes())
        with self.running(*self.NO_SAVE_POINTS):
            (self.home / self.write("copy/dump.rdb")).write_bytes(self.last_dump())
        self.start("--dir", "copy")
        self.assertGreater(call("HTTL", "hash", "FIELDS", 1, "field")[0], 0)

    @pytest.mark.long
    def test_appendonly_implies_the_default_save_points(self):
        self.start(*self.NO_SAVE_POINTS)
        wait_until_saved()
        with Connection((HOST, 6379), SECONDS) as client:
            self.assertEqual(client.pipeline([("INCR", "counter")] * 10_000)[-1], 10_000)
        until(lambda: b"counter" in self.last_dump(), 90, "the save point of 60 seconds", pause=1)

    def test_info_tells_a_job_that_a_single_append_only_file_has_no_data(self):
        self.write("appendonly.aof")
        self.start(*AOF)
        self.assertIn("use BGSAVE", call("BGREWRITEAOF"))
        self.assertEqual(persistence("aof_last_bgrewrite_status"), ["err"])

    def test_bgsave_takes_over_from_a_save_point(self):
        """Otherwise the end of the older save would change LASTSAVE."""
        self.start("--save", "", "--snapshot_write_bytes=1mb")
        with Connection((HOST, 6379), SECONDS) as client:
            fill(client, 5)
        self.assertEqual(call("CONFIG", "SET", "save", "1 1"), "OK")
        until(lambda: persistence("current_save_keys_total") != ["0"], 30, "the save point")
        self.assertEqual([call("SET", "latest", 1), call("BGSAVE")], ["OK", "Background saving started"])
        until(lambda: persistence("rdb_saves") != ["0"], 60, "a save")
        self.assertIn(b"latest", (self.home / "dump.rdb").read_bytes())

    @pytest.mark.timing
    def test_writes_do_not_throttle_bgsave(self):
        self.start("--save", "")
        self.assertEqual([call("SETRANGE", number, 1 << 20, "x") for number in range(96)], [(1 << 20) + 1] * 96)
        self.assertEqual(call("BGSAVE"), "Background saving started")
        until(lambda: call("INCR", "x") and persistence("rdb_bgsave_in_progress") == ["0"], 60, "the save has finished", pause=0.02)
        self.assertLess(int(persistence("rdb_last_bgsave_time_sec")[0]), 3, "at 16 MiB/s, it takes 6 seconds")

    def test_flushall_empties_the_dump(self):
        self.start()
        self.assertEqual([call("SET", "secret", 1), call("SAVE"), call("FLUSHALL")], ["OK"] * 3)
        wait_until_saved()
        self.assertNotIn(b"secret", (self.home / "dump.rdb").read_bytes())
        self.assertEqual(persistence("aof_enabled"), ["0"])
