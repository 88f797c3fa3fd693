"""Exports, backups and restores of several shards have each key exactly once, also while slots move."""

import concurrent.futures
import contextlib
import datetime
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import unittest
import unittest.mock

import pytest

from tests.harness.cluster import BUILD_DIR, CLI, SERVER, Cluster, die_with_parent, patience, until
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import ErrorReply

pytestmark = pytest.mark.long

LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"


def offline(*args):
    return subprocess.run([CLI, *map(str, args)], capture_output=True, text=True)


def contents(sharded):
    """All keys with their values. Fails if a shard has a key that it does not show."""
    found = {}
    for shard in sharded.shards.values():
        with shard.wait_leader().connect() as connection:
            keys = connection.call("KEYS", "*")
            assert connection.call("DBSIZE") == len(keys), "there are hidden keys"
            assert not found.keys() & set(keys), "two shards have a key"
            found.update((key, connection.call("GET", key)) for key in keys)
    return found


class FilesTestCase(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(dir=BUILD_DIR))
        self.archive = f"{self.folder}/archive"
        self.data = {}

    def start(self, shards, **options):
        self.sharded = self.enterContext(ShardedCluster(shards, nodes=1, **options))
        self.shards = self.sharded.shards
        self.write({b"key:%d" % i: b"first" for i in range(100)})

    def write(self, values):
        for key, value in values.items():
            reply = self.sharded.call(*(("DEL", key) if value is None else ("SET", key, value)))
            self.assertNotIsInstance(reply, ErrorReply)
        self.data = {key: value for key, value in {**self.data, **values}.items() if value is not None}

    def cli(self, *args, sharded=None):
        done = (sharded or self.sharded).run_cli(*args, "--json", "--timeout_ms=30000")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return json.loads(done.stdout)

    def files(self, name):
        return sorted(glob.glob(f"{self.folder}/{name}.*"))

    def restore(self, name, *flags):
        done = offline("restore", self.archive, "--out", f"{self.folder}/{name}.rdb", *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return self.files(name)

    def imported(self, files, shards=1):
        with ShardedCluster(shards, nodes=1) as target:
            self.cli("import", *files, sharded=target)
            return contents(target)

    @contextlib.contextmanager
    def founded_with(self, files):
        with ShardedCluster(0, nodes=1) as target:
            for file in files:
                target.start_shard(int(re.search(r"shard-(\d+)", file)[1]), [f"--import_rdb={file}"])
            target.create()
            yield target

    def follow(self):
        command = [CLI, "backup", "--follow", "--interval=1s", "--to", self.archive, "--nodes", self.sharded.address_of(1)]
        process = self.enterContext(subprocess.Popen(command, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent))
        self.addCleanup(process.kill)
        return process

    def wait_archived(self, *numbers):
        """Waits until the archives of these shards reach the present, and returns that time."""

        def ends():
            listed = json.loads(offline("backup", "list", self.archive, "--json").stdout)
            times = {one.get("shard", 1): one["periods"][-1]["last"]["time"] for one in listed.get("shards", [listed]) if one.get("periods")}
            return [datetime.datetime.fromisoformat(times[number]) for number in numbers if number in times]

        until(lambda: len(ends()) == len(numbers), 30, "each shard has an archive", pause=0.2)
        time = datetime.datetime.now(datetime.timezone.utc)
        until(lambda: sum(end > time for end in ends()) == len(numbers), 30, "the archives go on", pause=0.2)
        return time.isoformat()


class FixedSlots(FilesTestCase):
    def test_an_export_fills_another_number_of_shards(self):
        self.start(2)
        self.write({b"large": os.urandom(2 << 20)})
        self.shards[1].call("FUNCTION", "LOAD", LIBRARY)
        exported = self.cli("export", "--out", f"{self.folder}/dump.rdb")["shards"]
        files = self.files("dump")
        self.assertEqual([os.path.basename(file) for file in files], ["dump.shard-1.rdb", "dump.shard-2.rdb"])
        self.assertEqual(sum(one["keys"] for one in exported), len(self.data))
        self.assertIn("already exists", self.sharded.run_cli("export", "--out", f"{self.folder}/dump.rdb").stderr)
        with ShardedCluster(3, nodes=1) as target:
            self.assertIn("both belong to shard 1", target.run_cli("import", files[0], files[0]).stderr)
            self.assertEqual(self.cli("import", *files, sharded=target)["libraries"], 1)
            self.assertEqual(contents(target), self.data)

    def test_an_export_names_the_files_of_another_number_of_shards(self):
        self.start(1)
        export = ("export", "--replace", "--out", f"{self.folder}/dump.rdb")
        self.assertEqual(self.sharded.run_cli(*export).stderr, "")
        self.sharded.add(2)
        self.assertIn("dump.rdb is an older file", self.sharded.run_cli(*export).stderr)
        self.sharded.change("remove", 2)
        self.assertIn("dump.shard-2.rdb is an older file", self.sharded.run_cli(*export).stderr)

    def test_an_import_of_a_large_value_waits_as_long_as_its_patience(self):
        self.start(1)
        self.write({b"large": os.urandom(20 << 20)})
        self.cli("export", "--out", f"{self.folder}/dump.rdb")
        with Cluster(1) as target, concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(target.run_cli, "import", f"{self.folder}/dump.rdb", "--timeout_ms=300", "--patience_s=60")
            until(lambda: target.call("KEYS", "large*"), 30, "the first slice", pause=0.001)
            target.call("CLIENT", "PAUSE", 2000, "WRITE")
            self.assertEqual(done.result().returncode, 0, done.result().stderr)
            self.assertTrue(target.call("GET", "large") == self.data[b"large"])

    @pytest.mark.ci
    def test_an_export_from_a_slow_node_does_not_succeed_with_one_shard(self):
        self.start(2)
        process = self.shards[1].nodes[0].process
        process.send_signal(signal.SIGSTOP)
        threading.Timer(1.5, process.send_signal, [signal.SIGCONT]).start()  # just after the question for other shards has timed out
        done = self.sharded.run_cli("export", "--out", f"{self.folder}/dump.rdb")
        self.assertEqual(done.returncode == 0, len(self.files("dump")) == 2, done.stderr)
        if done.returncode != 0:
            self.assertIn("contains only the keys of shard 1", done.stderr)

    def test_a_restored_shard_serves_nothing_also_with_its_old_shard_id(self):
        old_id = "ab" * 20
        with ShardedCluster(0, nodes=1) as old:
            old.start_shard(1, [f"--shard_id={old_id}"])
            old.start_shard(2)
            old.create()
            key = old.key_of(1)
            self.cli("export", "--shard=1", "--out", f"{self.folder}/one.rdb", sharded=old)
            node = old.shards[1].nodes[0]
            node.terminate()
            force = [SERVER, "--force_new_cluster", "--yes_i_accept_data_loss", *node.arguments()[1:]]
            subprocess.run(force, check=True, capture_output=True)
            self.assertNotEqual(subprocess.run(node.arguments(), capture_output=True, timeout=patience(60)).returncode, 0)
            old.shards[1].flags.remove(f"--shard_id={old_id}")
            node.start()
            self.assertEqual(shard_state(old.shards[1])["phase"], "detached")
        restored = Cluster(1, [f"--shard_id={old_id}", f"--import_rdb={self.folder}/one.rdb"])
        restored.probe = ("RAFT.SHARD", "STATE")
        with restored:
            self.assertEqual(restored.nodes[0].call("SET", key, "v").code, "CLUSTERDOWN")

    def test_a_node_refuses_the_file_of_another_shard(self):
        self.start(2)
        self.cli("export", "--out", f"{self.folder}/dump.rdb")
        node = self.shards[1].nodes[0]
        node.kill()
        shutil.rmtree(node.data_dir)
        done = subprocess.run([*node.arguments(), f"--import_rdb={self.files('dump')[1]}"], capture_output=True, text=True, timeout=patience(60))
        self.assertIn("contains the data of shard 2, but this node belongs to shard 1", done.stderr)

    def test_list_shows_the_times_that_all_shards_have_and_a_refused_time_leads_to_them(self):
        self.start(2)
        for _ in range(2):
            self.cli("backup", "--to", self.archive)
        (common,) = self.cli("backup", "list", self.archive)["common_periods"]
        self.assertIn(f"\ncommon    {common['first']} to {common['last']}", offline("backup", "list", self.archive).stdout)
        for outside, edge in (("2001-01-01T00:00:00Z", "first"), ("2201-01-01T00:00:00Z", "last")):
            error = offline("restore", self.archive, "--out", f"{self.folder}/no.rdb", "--until", outside).stderr
            self.assertIn(f"discard later writes, use --until '{common[edge]}'", error)
            self.assertEqual(len(self.restore(edge, "--until", common[edge])), 2)
        self.assertEqual(error.count("--before_index"), 2)
        self.assertEqual(len(self.restore("one", *re.search(r"--shard 2 --before_index \d+", error)[0].split())), 1)

    def downloads_of_restore(self, name, *flags):
        """The whole files that rclone is asked for, each as often as it is."""
        log, wrapper = f"{self.folder}/{name}-downloads", f"{self.folder}/rclone"
        script = f"""#!/bin/bash
            [ "$3" = copy ] || exec {shutil.which("rclone")} "$@"
            names="$(cat)"
            sed "s|^|${{7#:local:}}/|" <<<"$names" >>{log}
            exec {shutil.which("rclone")} "$@" <<<"$names"
        """
        with open(wrapper, "w") as file:
            file.write(script)
        os.chmod(wrapper, 0o755)
        with unittest.mock.patch.dict(os.environ, PATH=f"{self.folder}:{os.environ['PATH']}"):
            done = offline("restore", f":local:{self.archive}", "--out", f"{self.folder}/{name}.rdb", *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        with open(log) as file:
            return file.read().split()

    def test_a_restore_downloads_no_file_twice_and_only_the_snapshots_that_it_loads(self):
        with Cluster(1) as earlier:
            earlier.call("SET", "large", os.urandom(1 << 20))
            self.cli("backup", "--to", self.archive, sharded=earlier)
        self.start(2)
        self.write({self.sharded.key_of(number, "large").encode(): os.urandom(1 << 20) for number in (1, 2)})
        self.sharded.add(3)
        self.cli("backup", "--to", self.archive)
        self.sharded.change("remove", 3)
        newest = self.cli("backup", "--to", self.archive)["shards"]
        first, second = (glob.glob(f"{one['archive']}/snapshot-{one['snapshot_index']}-*")[0] for one in newest)
        cluster_id = self.cli("backup", "list", self.archive)["cluster_id"]
        self.assertIn(f"cluster ID  {cluster_id}\n", offline("backup", "list", self.archive).stdout)
        self.assertEqual(offline("restore", self.archive, "--out", f"{self.folder}/no.rdb").stderr.count(f"--cluster_id {cluster_id}"), 1)
        sharded = f"--cluster_id={cluster_id}"
        for name, flags, snapshots in (
            ("all", (), [first, second]),
            ("slots", ("--shard=2", "--slots=8192-16383"), [second]),
            ("one", ("--shard=2",), [second]),
        ):
            downloads = self.downloads_of_restore(name, sharded, *flags)
            self.assertCountEqual([path for path in downloads if path.endswith(".rdb")], snapshots)
            self.assertCountEqual(downloads, set(downloads))
        self.assertEqual([path for path in downloads if path.startswith(newest[0]["archive"])], [], "the log of another shard")
        self.assertEqual(self.imported(self.files("all")), self.data)

    def test_a_damaged_shard_record_makes_a_restore_use_the_older_snapshot(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.write({self.sharded.key_of(2, "later").encode(): b"1"})
        archiver = self.cli("backup", "--to", self.archive)["shards"][1]
        (path,) = glob.glob(f"{archiver['archive']}/snapshot-{archiver['snapshot_index']}-*")
        with open(path, "rb") as file:
            intact = file.read()
        at = intact.index(b"self 2".hex().encode()) + len("self 2") * 2 - 1
        with open(path, "wb") as file:
            file.write(intact[:at] + b"3" + intact[at + 1 :])
        self.restore("all")
        self.assertEqual(self.imported(self.files("all")), self.data)

    def test_a_backup_can_be_ended_although_a_new_shard_has_no_record_of_it(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.sharded.add(3)
        self.assertEqual(len(self.cli("backup", "end", self.archive)["shards"]), 3)
        self.assertEqual(self.sharded.run_cli("backup", "end", self.archive).returncode, 1)

    @pytest.mark.ci
    def test_a_backup_restores_all_shards_and_misses_none_silently(self):
        self.start(2)
        archives = [one["archive"] for one in self.cli("backup", "--to", self.archive)["shards"]]
        self.assertEqual(len(self.cli("backup", "verify", self.archive)["shards"]), 2)
        self.assertEqual([one["shard"] for one in self.cli("backup", "list", self.archive)["shards"]], [1, 2])
        with self.founded_with(self.restore("all")) as target:
            self.assertEqual(contents(target), self.data)
        self.assertEqual(self.restore("second", "--shard=2"), [f"{self.folder}/second.rdb"])
        self.assertEqual(len(self.cli("backup", "end", self.archive)["shards"]), 2)
        self.assertEqual(len(self.cli("backup", "expect", self.archive)["shards"]), 2)
        os.rename(archives[1], f"{self.folder}/lost")
        self.assertIn("shard 2, which owns 8192 slots, is missing", offline("restore", self.archive, "--out", f"{self.folder}/no.rdb").stderr)
        listed = offline("backup", "list", self.archive).stdout
        self.assertIn("shard     2\nproblem   the shard has no archive", listed)
        self.assertIn("common    none (shard 2 has no usable archive)", listed)
        self.assertEqual(offline("backup", "list", archives[0]).returncode, 0)
        self.assertEqual(offline("restore", archives[0] + "/", "--out", f"{self.folder}/first.rdb").returncode, 0)
        os.rename(f"{self.folder}/lost", archives[1])
        self.sharded.add(3)
        self.cli("backup", "--to", self.archive)
        os.rename(archives[1], f"{self.folder}/lost")
        self.assertEqual(offline("backup", "list", self.archive).returncode, 1)
        self.assertIn("shard 2, which owns 8192 slots, is missing", offline("restore", self.archive, "--out", f"{self.folder}/no.rdb").stderr)
        self.assertEqual(self.files("no"), [])


class RecoveredShards(FilesTestCase):
    def recover(self, number):
        node = self.shards[number].nodes[0]
        node.kill()
        subprocess.run([*node.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
        self.shards[number].start()

    def assert_fails(self, cluster, reason, *args):
        done = cluster.run_cli(*args)
        self.assertIn(reason, done.stdout + done.stderr)
        self.assertEqual(done.returncode, 1)

    def test_an_empty_cluster_in_the_place_of_shard_1_is_not_called_healthy(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        first, second = self.shards.values()
        first.kill_all()
        shutil.rmtree(first.nodes[0].data_dir)
        first.start()
        until(lambda: shard_state(first)["phase"] == "waiting", 10, "shard 2 reaches it")
        self.assert_fails(second, "expects its own shard 1 at this address", "doctor", "--shard=1")
        self.assert_fails(second, "has not joined", "status", "--shard=1")
        self.assert_fails(second, "shard 1 have not joined", "backup", "verify", self.archive)
        self.assert_fails(second, "shard 1 have not joined", "backup", "--to", self.archive)
        self.assertEqual(len(os.listdir(self.archive)), 2, "the empty cluster has no archive")
        replaced = second.run_cli("shards", "replace", self.sharded.address_of(1), "--yes_i_accept_data_loss")
        self.assertEqual(replaced.returncode, 0, replaced.stderr)
        self.cli("backup", "--to", self.archive, "--shard=2")
        self.assert_fails(second, "shard     1\nproblem   the shard has no archive", "backup", "list", self.archive)

    def test_a_backup_fails_until_the_shard_is_replaced(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.recover(2)
        for shard in self.shards.values():
            self.assert_fails(shard, "shard 2 have not joined", "backup", "--to", self.archive)
            self.assert_fails(shard, "shard 2 have not joined", "backup", "verify", self.archive)
            self.assert_fails(shard, "has not joined", "status", "--shard=2")
        self.sharded.change("replace", self.sharded.address_of(2), "--yes_i_accept_data_loss")
        self.write({b"key:%d" % i: b"second" if i % 2 else None for i in range(20)})
        self.cli("backup", "--to", self.archive)
        self.assertEqual(self.imported(self.restore("dump")), self.data)
        self.assertEqual(self.imported(self.files("dump")[:1] + self.restore("second", "--shard=2")), self.data)

    def test_the_last_shard_is_a_cluster_of_its_own_and_can_grow_again(self):
        self.start(2)
        self.sharded.change("remove", 2)
        self.cli("backup", "--to", self.archive)
        self.recover(1)
        self.write({b"key:1": b"second"})
        self.cli("backup", "--to", self.archive)
        self.assertIn("archives from 2 different clusters", offline("restore", self.archive, "--out", f"{self.folder}/old.rdb").stderr)
        self.sharded.add(3)
        self.sharded.change("rebalance")
        self.assertEqual(contents(self.sharded), self.data)


class MovingSlots(FilesTestCase):
    def test_a_following_backup_restores_the_times_before_and_after_a_shard(self):
        self.start(1)
        self.follow()
        alone = (self.wait_archived(1), self.data)
        self.sharded.add(2)
        self.sharded.change("rebalance")
        self.write({b"key:%d" % i: b"second" if i % 2 else None for i in range(100)})
        both = (self.wait_archived(1, 2), self.data)
        self.sharded.change("remove", 2)
        self.shards[2].nodes[0].kill()
        self.write({b"key:1": b"third"})
        self.wait_archived(1)
        self.assertEqual(self.restore("alone", "--until", alone[0]), [f"{self.folder}/alone.rdb"])
        self.assertEqual(self.imported(self.files("alone")), alone[1])
        with self.founded_with(self.restore("both", "--until", both[0])) as target:
            self.assertEqual(contents(target), both[1])
        self.assertEqual(self.restore("newest"), [f"{self.folder}/newest.rdb"])
        self.assertEqual(self.imported(self.files("newest"), shards=2), self.data)

    def test_a_backup_in_the_middle_of_a_rebalance_fills_any_number_of_shards(self):
        self.start(2)
        self.sharded.add(3)
        self.cli("backup", "--to", self.archive)
        self.sharded.change("rebalance")
        self.cli("backup", "--to", self.archive)
        handoffs = sorted(map(int, re.findall(r"slots \d+ \d+ 3 \d+ (\d+)", shard_state(self.shards[3])["record"])))
        # The first move is done, and the keys of the second are at both of its shards.
        time = datetime.datetime.fromtimestamp(handoffs[1] / 1000 - 0.0005, datetime.UTC)
        files = self.restore("dump", "--until", time.isoformat())
        with self.founded_with(files) as target:
            self.assertEqual(contents(target), self.data)
            self.assertEqual(target.listing()[2]["slot_count"], 8192)
            self.assertGreater(target.listing()[3]["keys"], 0)
        for shards in (1, 2, 4):
            self.assertEqual(self.imported(files, shards), self.data)

    def test_each_time_around_a_handoff_has_each_key_once_or_names_times_that_do(self):
        self.start(2)
        self.follow()
        self.wait_archived(1, 2)
        self.sharded.change("move", "0-4000", "--to", 2)
        handoff_ms = int(re.search(r"slots 0 4000 2 \d+ (\d+)", shard_state(self.shards[2])["record"])[1])
        self.wait_archived(1, 2)

        def restore(name, time):
            return json.loads(offline("restore", self.archive, "--out", f"{self.folder}/{name}.rdb", "--until", time, "--json").stdout)

        def keys(result):
            return [one["keys"] for one in result["shards"]]

        def at(ms):
            return (datetime.datetime.fromtimestamp(0, datetime.timezone.utc) + datetime.timedelta(milliseconds=ms)).isoformat()

        # The target has all keys of the slots at the first time, and the source still has them at the last.
        before = keys(restore("before", at(handoff_ms - 1)))
        self.assertEqual(sum(before), len(self.data))
        for ms in range(20):
            result = restore(f"at{ms}", at(handoff_ms + ms))
            if result["ok"]:
                self.assertEqual(sum(keys(result)), len(self.data))
                continue
            earlier, later = re.findall(r"--until '(.*?)'", result["error"])
            self.assertEqual(keys(restore(f"earlier{ms}", earlier)), before)
            after = keys(restore(f"later{ms}", later))
            self.assertEqual((sum(after), after[1] > before[1]), (len(self.data), True))
            break
        self.assertEqual(self.imported(self.files("before")), self.data)

    def test_of_two_archives_with_a_slot_the_higher_epoch_wins(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.cli("export", "--shard=1", "--out", f"{self.folder}/old.rdb")
        moved = set(self.shards[1].call("KEYS", "*"))
        self.sharded.change("move", "0-4000", "--to", 2)
        moved &= set(self.shards[2].call("KEYS", "*"))
        self.write(dict.fromkeys(moved))
        self.cli("backup", "--to", self.archive, "--shard=2")
        self.cli("export", "--shard=2", "--out", f"{self.folder}/new.rdb")
        with self.founded_with(self.restore("dump")) as target:
            self.assertEqual(contents(target), self.data)
        self.assertEqual(self.imported(self.files("old") + self.files("new")), self.data)

    def test_hidden_keys_of_an_export_do_not_return(self):
        self.start(2)
        source, target = self.shards[1], self.shards[2]
        stale = self.sharded.key_of(1, "stale")
        epoch = source.call("RAFT.SHARD", "FENCE", "0-8191")
        self.assertEqual(target.call("RAFT.SHARD", "LEARN", shard_state(source)["record"].split("\n", 1)[1]), "OK")
        self.assertEqual(target.call("RAFT.SHARD", "IMPORT", "token", "0-8191", epoch), "OK")
        batch = f"*3\r\n$3\r\nSET\r\n${len(stale)}\r\n{stale}\r\n$1\r\nv\r\n"
        self.assertNotIsInstance(target.call("RAFT.IMPORT", "APPLY", "token", 1, "copying", batch), ErrorReply)
        done = self.sharded.run_cli("export", "--out", f"{self.folder}/dump.rdb")
        self.assertIn("1 stale key from", done.stderr)
        self.assertEqual(self.imported(self.files("dump")), self.data)
        with self.founded_with(self.files("dump")) as restored:
            self.assertEqual(contents(restored), self.data)

    def test_a_target_whose_archive_lacks_a_handoff_is_not_restored_without_its_slots(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.cli("backup", "--to", self.archive)  # so that the archives surely have a time in common
        self.sharded.change("move", "0-4000", "--to", 2)
        self.cli("backup", "--to", self.archive, "--shard=1")
        self.assertIn("has received 4001 slots since it was last backed up", offline("backup", "list", self.archive).stdout)
        error = offline("restore", self.archive, "--out", f"{self.folder}/dump.rdb").stderr
        self.assertIn("a handoff of 4001 slots to shard 2 was in progress", error)
        (time,) = re.findall(r"--until '(.*?)'", error)
        self.assertEqual(self.imported(self.restore("dump", "--until", time)), self.data)
        verified = self.sharded.run_cli("backup", "verify", self.archive, "--digest_wait_s=0")
        self.assertIn("has received slots since it was last backed up", verified.stdout + verified.stderr)
        self.assertEqual(verified.returncode, 1)
        self.cli("backup", "--to", self.archive)
        self.cli("backup", "verify", self.archive)

    def test_exports_backups_and_exactly_once_writes_while_slots_move_back_and_forth(self):
        self.start(2)
        rounds = 0
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            moves = pool.submit(lambda: [self.sharded.change("move", "0-4000", "--to", to) for to in (2, 1, 2, 1)])

            def count():
                writes = 0
                while writes == 0 or not moves.done():
                    result = self.cli("bench", "--type=counter", "--once", "--keyspace=50", "--n=2000", "--clients=4", "--pipeline=5")
                    self.assertEqual((result["writes"], result["errors"], result["unknown"]), (2000, 0, 0))
                    writes += 2000
                return writes

            writes = pool.submit(count)
            while rounds == 0 or (rounds < 2 and not moves.done()):
                self.cli("export", "--out", f"{self.folder}/exported{rounds}.rdb")
                self.cli("backup", "--to", self.archive)
                self.restore(f"restored{rounds}")
                rounds += 1
        moves.result()
        counters = [int(self.sharded.call("GET", "bench:counter:%012d" % i)) for i in range(50)]
        self.assertEqual(sum(counters), writes.result())
        for name in (f"{kind}{number}" for kind in ("exported", "restored") for number in range(rounds)):
            found = self.imported(self.files(name))
            self.assertEqual({key: value for key, value in found.items() if key.startswith(b"key:")}, self.data)
