"""raftkv-cli backup, backup list and restore, with real nodes."""

import concurrent.futures
import glob
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import struct
import subprocess
import tempfile
import threading
import time
import unittest

import pytest

from tests.harness.archiver import Archiver, Digests, archive_in, offline, online, wrong_restores
from tests.harness.cluster import BUILD_DIR, CLI, ONE_LEADER, Cluster, LeaderClient, patience, until
from tests.harness.rdb_payloads import crc64
from tests.harness.wire import ConnectionLost

SHORT_LOG = ["--log_tail_entries=1"]


def applied(node):
    return int(node.raft()["raft_applied_index"])


def files_of(directory):
    return {str(path): path.read_bytes() for path in pathlib.Path(directory).rglob("*") if path.is_file()}


def write(node, *commands):
    """Each command gets an entry of its own. Returns the index of the last."""
    with node.connect() as connection:
        for command in commands:
            reply = connection.call(*command.split())
            assert reply == "OK", reply
    return applied(node)


def cut_log(node):
    """Afterwards neither the log nor the two newest snapshots have anything of before."""
    write(node, *["SET cut 1", "SET cut 2", "SAVE"] * 3)


class Case(unittest.TestCase):
    def setUp(self):
        os.makedirs(root := os.path.join(BUILD_DIR, "integration"), exist_ok=True)
        self.home = tempfile.mkdtemp(prefix="backup-", dir=root)
        self.addCleanup(shutil.rmtree, self.home)
        self.archive = os.path.join(self.home, "archive")
        self.out = os.path.join(self.home, "out.rdb")

    def backup(self, cluster, *flags):
        return json.loads(cluster.run_cli("backup", "--to", self.archive, "--json", *flags).stdout)

    def restored(self, source, *flags):
        result = offline("restore", source, "--out", self.out, *flags)
        self.assertTrue(result["ok"], result)
        self.assertEqual(os.stat(self.out).st_mode & 0o777, 0o600)
        os.remove(self.out)
        return result

    def assert_refused(self, text, source, *flags, **environment):
        before = files_of(self.home)
        self.assertRegex(offline("restore", source, "--out", self.out, *flags, **environment).get("error", ""), text)
        self.assertEqual(files_of(self.home), before)
        self.assertEqual(glob.glob(self.out + "*"), [self.out] * (self.out in before))


class Continuous(Case):
    def keep_writing(self, cluster, stopping):
        client = LeaderClient(cluster.addresses)
        script = "redis.call('SADD', 's', math.random(99), ARGV[1]) redis.call('SPOP', 's')"
        number = 0
        while not stopping.wait(0.005):
            number += 1
            commands = (("SET", f"k{number}", number, "PX", 300), ("XADD", "x", "*", "n", number), ("EVAL", script, 0, number))
            try:
                client.call(*commands[number % 3])
            except (OSError, ConnectionLost):
                pass
        client.close()

    def test_a_restore_has_the_digests_of_the_cluster_although_leaders_and_the_archiver_are_killed(self):
        with Cluster(3, ["--digest_interval_s=1", "--snapshot_entries=200"]) as cluster:
            self.assertEqual(cluster.call("ACL", "SETUSER", "app", "on", ">secret"), "OK")
            self.assertEqual(cluster.call("CONFIG", "SET", "maxmemory-samples", 7), "OK")
            stopping = threading.Event()
            writer = threading.Thread(target=self.keep_writing, args=(cluster, stopping), daemon=True)
            with Archiver(cluster, self.archive, "--snapshot_every", "3s") as archiver, Digests(cluster) as digests:
                begin = archiver.periods()[0][0]
                writer.start()
                self.addCleanup(stopping.set)
                for victim in ("leader", "archiver", "leader", None):
                    after = applied(cluster.wait_leader())
                    until(lambda: max(list(digests.seen), default=0) > after, 30, "a new digest")
                    if victim is not None:
                        process = archiver if victim == "archiver" else cluster.wait_leader()
                        process.kill()
                        process.start()
                stopping.set()
                writer.join()
                archiver.wait_for(max(digests.seen))
                self.assertEqual(len(archiver.periods()), 1, archiver.told())
            seen = {index: digest for index, digest in digests.seen.items() if index >= begin}
            self.assertEqual(wrong_restores(self.archive, seen), [])
            self.assertGreaterEqual(len(seen), 4)

    def test_the_log_is_kept_for_an_archiver_that_is_slow_but_not_for_one_that_was_away(self):
        with Cluster(1, SHORT_LOG) as cluster, Archiver(cluster, self.archive) as archiver:
            node = cluster.nodes[0]
            self.assertIn("another backup is writing", self.backup(cluster)["error"])
            event = r"User default at \S+ read the log for a backup, starting at index \d+"
            until(lambda: re.search(event, cluster.run_cli("events").stdout), 20, "the archiver reads the log", 0.2)
            archiver.process.send_signal(signal.SIGSTOP)
            cut_log(node)
            archiver.process.send_signal(signal.SIGCONT)
            archiver.wait_for(applied(node))
            self.assertEqual(len(archiver.periods()), 1)

            archiver.kill()
            node.kill()
            cluster.start()
            lost = write(node, "SET lost 1")
            cut_log(node)
            archiver.start()
            archiver.wait_for(applied(node))
            self.assertRegex(archiver.told(), r"a gap, because log entry \d+ is no longer available")
            self.assertEqual(len(archiver.periods()), 2)
            self.assertEqual(self.restored(self.archive)["keys"], 2)
        self.assert_refused("the log has a gap starting at entry", self.archive, "--before_index", lost + 1)

    def test_damage_in_the_open_segment_is_reported_and_the_next_archiver_goes_on(self):
        with Cluster(1) as cluster:
            write(cluster.nodes[0], "SET k0 1")
            with Archiver(cluster, self.archive) as archiver:
                archiver.wait_for(write(cluster.nodes[0], *[f"SET key{i} 1" for i in range(1, 10)]))
            segment = pathlib.Path(max(glob.glob(self.archive + "/*/log-*")))
            whole = segment.read_bytes()
            segment.unlink()
            segment = segment.with_name(segment.name[:24] + ".open")
            segment.write_bytes(whole + whole[54:70])
            self.assertEqual(self.restored(self.archive)["keys"], 10, "an incomplete write is no damage")
            foreign = whole[:13] + b"0" * 40 + whole[53:]
            for content, error in ((whole.replace(b"key9", b"key8"), "invalid checksum"), (foreign, "belongs to a different cluster or shard")):
                segment.write_bytes(content)
                self.assert_refused(error + ".* --before_index", self.archive)
                self.assertIn(error, offline("backup", "list", self.archive)["problems"][0])
            self.assertTrue(self.backup(cluster)["ok"])
        self.assertIn(foreign, files_of(self.archive).values())
        self.assertTrue(offline("backup", "list", self.archive)["ok"])
        self.assertEqual(self.restored(self.archive)["keys"], 10)

    @pytest.mark.quick
    def test_a_new_cluster_gets_an_archive_of_its_own_and_restore_does_not_guess(self):
        with Cluster(1) as cluster, Archiver(cluster, self.archive, "--interval", "1s") as archiver:
            node = cluster.nodes[0]
            archiver.wait_for(write(node, *[f"SET k{i} 1" for i in range(20)]))
            old = offline("backup", "list", self.archive)
            node.kill()
            shutil.rmtree(node.data_dir)
            node.start()
            until(lambda: offline("backup", "list", self.archive)["archive"] != old["archive"], 30, "a second archive", 0.2)
            archiver.wait_for(1)
        new = offline("backup", "list", self.archive)
        self.assertEqual(new["earlier_archives"], [old["archive"]])
        self.assert_refused(rf"(?s)2 different clusters.*location to {old['archive']}.*location to {new['archive']}", self.archive)
        self.assertEqual(self.restored(old["archive"])["keys"], 20)
        self.assertEqual(self.restored(new["archive"])["keys"], 0)
        self.assertEqual(self.restored(self.archive, "--until", old["periods"][0]["last"]["time"])["keys"], 20)

    def test_the_archiver_goes_on_after_a_forced_new_cluster(self):
        # The new id is random, and almost surely sorts before this one.
        with Cluster(1, [f"--shard_id={'f' * 40}"]) as cluster, Archiver(cluster, self.archive, "--interval", "1s") as archiver:
            node = cluster.nodes[0]
            write(node, "SET a 1")
            old = archive_in(self.archive)
            node.kill()
            cluster.flags = []
            subprocess.run([*node.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
            cluster.start()
            until(lambda: archiver.told().count("snapshot at") == 2, 30, "the new cluster's snapshot")
            self.assertEqual(offline("backup", "list", self.archive)["earlier_archives"], [old])
            self.assertEqual(online(cluster, "backup", "verify", self.archive)["keys"], 1)

    def test_a_failing_snapshot_is_retried_with_backoff(self):
        with Cluster(1) as cluster:
            write(cluster.nodes[0], "SET a 1", "ACL SETUSER default -raft.snapshot")
            archiver = Archiver(cluster, self.archive)
            archiver.start()
            self.addCleanup(archiver.kill)
            until(lambda: "retrying in 2 s" in archiver.told(), 30, "the second pause is longer")


class OneShot(Case):
    def test_a_restored_file_founds_a_cluster_with_users_functions_and_settings(self):
        library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
        with Cluster(1) as cluster:
            cluster.call("SAVE")
            cluster.call("FUNCTION", "LOAD", library)
            index = write(cluster.nodes[0], "ACL SETUSER app on", "CONFIG SET maxmemory-samples 9", "SET a 1", "FLUSHALL")
            self.assertTrue(offline("restore", cluster.nodes[0].data_dir, "--before_index", index, "--out", self.out)["ok"])
        with Cluster(1, [f"--import_rdb={self.out}"], single=True) as cluster:
            calls = ("GET a", "FCALL f 0", "ACL USERS", "CONFIG GET maxmemory-samples")
            expected = [b"1", 7, [b"app", b"default"], [b"maxmemory-samples", b"9"]]
            self.assertEqual([cluster.call(*call.split()) for call in calls], expected)
            single_port = f"{cluster.nodes[0].host}:{cluster.nodes[0].single_port}"
            subprocess.run([CLI, "backup", "--to", self.archive, "--nodes", single_port], check=True, capture_output=True)
        os.remove(self.out)
        self.assertEqual(self.restored(self.archive)["keys"], 1)

    def test_a_time_between_later_snapshots_is_found(self):
        with Cluster(1) as cluster:
            for i in range(4):
                write(cluster.nodes[0], f"SET k{i} 1", "SELECT 1", "SET other 1", "FLUSHDB")
                self.backup(cluster)
        flushes = offline("backup", "list", self.archive)["flushes"]
        self.assertEqual([self.restored(self.archive, "--until", flush["time"])["keys"] for flush in flushes], [2, 3, 4])

    def test_old_backups_are_removed_only_if_a_newer_one_is_intact(self):
        def snapshots():
            return sorted(int(name.split("-")[1]) for name in os.listdir(archive_in(self.archive)) if name.endswith(".rdb"))

        def log_time():
            write(node, "SET a 1")
            return int(node.raft()["raft_log_time_ms"])

        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            old = [self.backup(cluster, "--keep", "1d")["snapshot_index"] for _ in range(3)]
            self.assertEqual(snapshots(), old)
            self.assertEqual({os.stat(path).st_mode & 0o077 for path in [self.archive, archive_in(self.archive), *files_of(self.archive)]}, {0})
            (damaged,) = glob.glob(f"{self.archive}/*/snapshot-{old[2]}-*")
            os.truncate(damaged, os.path.getsize(damaged) - 1)
            begin = log_time()
            until(lambda: log_time() > begin + 1000, 10, "a second has passed", 0.2)
            new = self.backup(cluster, "--keep", "1s")["snapshot_index"]
            self.assertEqual(snapshots(), [old[1], new])
            self.assertEqual(self.restored(self.archive, "--before_index", old[2] + 2)["warnings"], [])
            os.rename(damaged + ".damaged", damaged)
            self.assertIn("could not use", self.restored(self.archive, "--before_index", old[2] + 2)["warnings"][0])
            self.assertEqual(cluster.run_cli("backup", "--to", self.archive, "--keep", "7").returncode, 2)

    def test_clusters_with_the_same_id_do_not_share_an_archive(self):
        same_id = [f"--shard_id={'a' * 40}"]
        with Cluster(1, same_id) as cluster:
            first = self.backup(cluster)["archive"]
            self.assertIn("is itself an archive", cluster.run_cli("backup", "--to", first).stderr)
            began = int(cluster.nodes[0].raft()["raft_backup_first_time"])
        before = files_of(first)
        until(lambda: time.time() > began + 1, 10, "the next second")
        with Cluster(1, same_id) as cluster:
            self.assertNotEqual(self.backup(cluster, "--keep", "1s")["archive"], first)
        self.assertEqual(files_of(first), before)

    def test_a_cluster_that_was_set_back_to_an_earlier_state_is_refused(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            self.backup(cluster)
            node.kill()
            shutil.copytree(node.data_dir, earlier := os.path.join(self.home, "earlier"))
            cluster.start()
            self.assertTrue(self.backup(cluster)["ok"])
            node.kill()
            shutil.rmtree(node.data_dir)
            shutil.move(earlier, node.data_dir)
            cluster.start()
            write(node, *["SET a 1"] * 20)
            before = files_of(self.archive)
            self.assertIn("and the archive differ at log entry", self.backup(cluster, "--keep", "1s")["error"])
            self.assertEqual(files_of(self.archive), before)
            self.assertEqual(node.raft()["raft_backup_age_seconds"], "-1")

    def test_a_full_disk_leaves_no_partial_file_and_deletes_nothing(self):
        os.mkdir(disk := os.path.join(self.home, "disk"))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=180k", "tmpfs", disk], capture_output=True).returncode != 0:
            self.skipTest("mount needs root")
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk])
        self.archive, self.out = os.path.join(disk, "archive"), os.path.join(disk, "out.rdb")
        with Cluster(1) as cluster:
            self.assertEqual(cluster.call("SET", "a", os.urandom(100_000)), "OK")
            self.assertTrue(self.backup(cluster)["ok"])
            self.assert_refused("No space left", self.archive)
            before = files_of(self.archive)
            self.assertEqual(cluster.call("SET", "b", os.urandom(100_000)), "OK")
            self.assertIn("No space left", self.backup(cluster, "--keep", "1s")["error"])
            self.assertLessEqual(before.items(), files_of(self.archive).items())
            self.assertTrue(offline("backup", "list", self.archive)["ok"])
            subprocess.run(["mount", "-o", "remount,size=4m", disk], check=True)
            self.assertTrue(self.backup(cluster)["ok"])
        self.assertEqual(self.restored(self.archive)["keys"], 2)


class Restoring(Case):
    """An archive with a snapshot, ten keys, a FLUSHDB, and another snapshot."""

    def setUp(self):
        super().setUp()
        with Cluster(1) as cluster:
            self.backup(cluster)
            self.flush = write(cluster.nodes[0], *[f"SET k{i} {i}" for i in range(10)], "FLUSHDB")
            self.backup(cluster)
        self.archive = archive_in(self.archive)
        (self.segment,) = (path for path in pathlib.Path(self.archive).glob("log-*") if b"FLUSHDB" in path.read_bytes())
        self.before_flush = ("--before_index", self.flush)

    @pytest.mark.quick
    def test_a_time_or_an_index_selects_the_writes(self):
        listed = offline("backup", "list", self.archive, TZ="Asia/Kolkata")
        (flush,) = listed["flushes"]
        self.assertEqual((flush["index"], flush["command"]), (self.flush, "FLUSHDB of database 0"))
        self.assertEqual(self.restored(self.archive, "--until", flush["time"])["keys"], 0)
        self.assertEqual(self.restored(self.archive)["keys"], 0)
        self.assertEqual(self.restored(self.archive, "--before_index", self.flush - 3)["keys"], 7)
        first = listed["periods"][0]["first"]
        self.assertEqual(self.restored(self.archive, "--until", first["time"])["keys"], 0)
        text = subprocess.run([CLI, "backup", "list", self.archive], capture_output=True, text=True).stdout
        self.assertIn(f"FLUSHDB of database 0: --before_index {self.flush}\n", text)

    def test_a_mistaken_command_line_is_explained(self):
        for args, code, text in (
            (("backup", "list", self.segment / "below"), 1, "Check the location and the credentials"),
            *((("backup", "--to", self.archive, flag, "1h"), 2, "require --follow") for flag in ("--snapshot_every", "--interval")),
        ):
            done = subprocess.run([CLI, *args], capture_output=True, text=True)
            self.assertIn(text, done.stderr)
            self.assertEqual(done.returncode, code)

    def put_last_entry(self, kind, payload, time_us=1 << 60):
        whole = self.segment.read_bytes()
        closed = (path for path in pathlib.Path(self.archive).glob("log-*") if path.suffix != ".open")
        index = int(max(closed).stem.split("-")[2]) + 1
        record = struct.pack("<QQQII", index, 1, time_us, kind, len(payload)) + payload
        header = whole[: whole.index(b"\n") + 1]
        pathlib.Path(self.archive, f"log-{index:020}.open").write_bytes(header + struct.pack("<Q", crc64(record)) + record + b"torn")

    def test_an_entry_of_another_history_or_of_a_newer_release_is_refused(self):
        self.put_last_entry(3, b"", time_us=1)
        self.assert_refused("is inconsistent with the preceding state", self.archive)
        self.put_last_entry(9, b"")
        self.assert_refused("a type that requires a newer release", self.archive)

    def test_a_command_that_the_cluster_has_skipped_later_is_left_out(self):
        self.put_last_entry(3, bytes([3, self.flush, 1]))  # skip the first command of that entry
        os.remove(max(glob.glob(self.archive + "/*.rdb"), key=lambda path: int(path.split("-")[-2])))
        self.assertEqual(self.restored(self.archive, "--before_index", self.flush + 1)["keys"], 10)

    def test_a_time_that_is_outside_or_unclear_is_refused(self):
        for moment, error in (
            ("2001-01-01 00:00:00", "The earliest restorable time is"),
            ("2201-01-01T00:00:00Z", "The closest earlier restore point"),
            ("2025-10-26 02:30:00", r"ambiguous.*02:30:00.000000\+02:00.*02:30:00.000000\+01:00"),
            ("2025-03-30 02:30:00", "does not exist in the local time zone"),
            *((wrong, "invalid time") for wrong in ("2026-02-30 00:00:00", "2026-01-01", "2026-01-01 00:00:00 CET", "")),
        ):
            self.assert_refused(error, self.archive, "--until", moment, TZ="CET-1CEST,M3.5.0,M10.5.0/3")
        self.assert_refused("the log ends before entry", self.archive, "--before_index", 1000)
        self.assert_refused("contains no archive, and is not a data directory", self.home)
        pathlib.Path(self.out).write_text("mine")
        self.assert_refused("already exists", self.archive)
        self.assertIn("use 'raftkv-cli import'", offline("backup", "list", self.out)["error"])

    def test_a_damaged_truncated_foreign_or_missing_file_is_refused(self):
        whole = self.segment.read_bytes()
        for content, error in (
            (whole.replace(b"k5", b"k6"), r"is corrupt: entry \d+ has an invalid checksum"),
            (whole[: whole.index(b"k5")], r"is corrupt: entry \d+ is truncated"),
            (b"", "is corrupt"),
            (whole[:13] + b"0" * 40 + whole[53:], "belongs to a different cluster or shard"),
        ):
            self.segment.write_bytes(content)
            self.assert_refused(error, self.archive, *self.before_flush)
            self.assertRegex(offline("backup", "list", self.archive)["problems"][0], error)
            self.assertEqual(self.restored(self.archive)["keys"], 0, "the later snapshot does not need that file")
        self.segment.unlink()
        self.assert_refused("the log has a gap", self.archive, *self.before_flush)
        self.assertRegex(subprocess.run([CLI, "backup", "list", self.archive], capture_output=True, text=True).stdout, r"gap +index")
        for path in glob.glob(self.archive + "/*.rdb"):
            os.truncate(path, 300)
        self.assert_refused("could not use", self.archive)
        self.assertEqual(offline("backup", "list", self.archive)["periods"], [])


class Flushes(Case):
    def kept(self, node):
        return sorted(int(os.path.basename(path)) for path in glob.glob(node.data_dir + "/flushes/*"))

    @pytest.mark.quick
    def test_the_advice_of_the_doctor_undoes_a_flush_without_a_backup(self):
        with Cluster(3, SHORT_LOG + ONE_LEADER) as cluster:
            leader = cluster.wait_leader()
            write(leader, "SET early 1", "SAVE")
            with leader.connect() as connection:
                self.assertEqual(connection.pipeline([("SET", "last", "2"), ("FLUSHALL",), ("SET", "early", "new")]), ["OK"] * 3)
            index = int(re.search(r"FLUSHALL from client \S+ at log index (\d+)", cluster.run_cli("events").stdout).group(1))
            for _ in range(3):
                write(leader, "SET cut 1")
                for node in cluster.nodes:
                    cluster.wait_caught_up(node)
                    write(node, "SAVE")
            cluster.kill_all()
            cluster.start()
            for node in cluster.nodes:
                self.assertEqual(self.restored(node.data_dir, "--before_index", index)["keys"], 2)
            pattern = rf"A flush deleted 2 keys .* raftkv-cli (restore .* --before_index {index} .*) && raftkv-cli (import \S+)"
            advice = until(lambda: re.search(pattern, " ".join(cluster.run_cli("doctor").stdout.split())), 20, "the advice", 0.2)
            restore, load = ([CLI, *shlex.split(words), "--nodes", cluster.node_list] for words in advice.groups())
            subprocess.run(restore, cwd=self.home, check=True, capture_output=True, timeout=patience(60))
            loaded = subprocess.run(load, cwd=self.home, capture_output=True, text=True, timeout=patience(60))
            self.assertIn("imported=1 expired=0 existing=1", loaded.stdout + loaded.stderr)
            self.assertEqual(cluster.call("MGET", "early", "last"), [b"new", b"2"])

    def test_the_list_has_the_first_and_the_last_of_too_many_flushes(self):
        with Cluster(1) as cluster:
            self.backup(cluster)
            write(cluster.nodes[0], "FLUSHALL", *["FLUSHDB"] * 1003, "FLUSHALL")
            self.backup(cluster)
        text = subprocess.run([CLI, "backup", "list", self.archive], capture_output=True, text=True).stdout
        self.assertEqual(re.findall("FLUSH[A-Z]+", text), ["FLUSHALL", *["FLUSHDB"] * 998, "FLUSHALL"])
        self.assertIn("(5 more omitted from the middle of this list)", text)

    def test_the_directory_is_only_read_and_a_crash_does_not_lose_the_state(self):
        with Cluster(1, SHORT_LOG) as cluster:
            node = cluster.nodes[0]
            index = write(node, "SET a 1", "FLUSHALL")
            self.assertEqual(self.restored(node.data_dir, "--before_index", index)["keys"], 1)
            node.kill()
            before = files_of(node.data_dir)
            self.assertEqual(self.restored(node.data_dir, "--before_index", index)["keys"], 1)
            self.assert_refused("are not marked as committed on this node", node.data_dir)
            self.assert_refused("are not yet marked as committed on this node", node.data_dir, "--before_index", index + 1)
            self.assertEqual(files_of(node.data_dir), before)
            cluster.start()
            cut_log(node)
            self.assertEqual(self.restored(node.data_dir, "--before_index", index)["keys"], 1)

    def test_repeated_flushes_do_not_displace_the_largest_and_all_expire(self):
        with Cluster(1, SHORT_LOG) as cluster:
            node = cluster.nodes[0]
            indexes = []
            for keys in (9, 1, 2, 0, 1, 3):
                indexes.append(write(node, *[f"SET k{i} 1" for i in range(keys)], "FLUSHALL"))
                write(node, "SAVE")
            self.assertEqual(self.kept(node), [indexes[0], indexes[2], indexes[5]])
            self.assertEqual(self.restored(node.data_dir, "--before_index", indexes[0])["keys"], 9)
            write(node, "CONFIG SET flush_keep_s 1")
            until(lambda: not self.kept(node), 20, "the states are removed")
            until(lambda: "flush" not in cluster.run_cli("doctor").stdout, 20, "the finding ends", 0.2)

    def test_flushes_without_a_pause_do_not_stop_snapshots(self):
        def keep_flushing():
            with node.connect() as connection:
                while not stopping.is_set():
                    connection.pipeline([("EVAL", "redis.call('SET', 'a', 1) redis.call('FLUSHDB')", 0)] * 200)

        with Cluster(1) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            node = cluster.nodes[0]
            stopping = threading.Event()
            flushers = [pool.submit(keep_flushing) for _ in range(4)]
            try:
                until(lambda: applied(node) > 400, 30, "the flushes have begun")
                self.assertEqual(node.call("SAVE", timeout=30), "OK")
            finally:
                stopping.set()
            for flusher in flushers:
                flusher.result()

    def test_a_state_that_is_kept_after_a_forced_new_cluster_can_be_restored_by_itself(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            write(node, "SET a 1", "SAVE")
            node.kill()
            subprocess.run([*node.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
            cluster.start()
            index = write(node, "FLUSHALL")
            write(node, "SAVE")
            self.assertEqual(self.restored(f"{node.data_dir}/flushes/{index}", "--before_index", index)["keys"], 1)

    def test_entries_that_a_received_snapshot_is_about_to_replace_are_not_restored(self):
        # Two copies of a directory go different ways, like a deposed leader and its successor.
        deposed = os.path.join(self.home, "deposed")
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            write(node, "SET a 1")
            node.kill()
            shutil.copytree(node.data_dir, successor := os.path.join(self.home, "successor"))
            cluster.start()
            index = write(node, "SET uncommitted 1")
            node.kill()
            shutil.move(node.data_dir, deposed)
            shutil.move(successor, node.data_dir)
            for _ in range(2):  # each start is a new term
                node.kill()
                cluster.start()
                write(node, "SET a 2")
            write(node, "SAVE")
            shutil.copytree(node.data_dir + "/snapshots", deposed + "/snapshots", dirs_exist_ok=True)
        self.assert_refused("the log has a gap", deposed, "--before_index", index + 1)
        self.assertEqual(self.restored(deposed)["keys"], 1)

    def test_a_state_that_can_not_be_kept_does_not_stop_snapshots(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            pathlib.Path(node.data_dir, "flushes").write_text("not a directory")
            write(node, "SET a 1", "FLUSHALL", "SAVE")
            self.assertIn("Could not save the data needed to undo the flush", " ".join(cluster.run_cli("events").stdout.split()))
