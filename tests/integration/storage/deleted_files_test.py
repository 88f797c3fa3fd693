"""Files are deleted under running nodes, as by a wrong clean-up job. Such a node must stop acknowledging writes, and must
keep running, so that its data can be exported."""

import os
import resource
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.cluster import ONE_LEADER, TIME_FACTOR, Cluster, patience, until
from tests.harness.pages import blocks_of
from tests.harness.wire import ErrorReply
from tests.integration.storage.recovery_test import flip

REFUSAL = "MISCONF writes are refused because files were deleted from this node's data directory"


def delete(node, pattern):
    paths = list(Path(node.data_dir).glob(pattern))
    assert paths, f"{node} has no {pattern}"
    for path in paths:
        path.unlink()


def delete_directory(path):
    """Moves it away first, because a running process may create a file in it at any time."""
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as trash:
        os.rename(path, f"{trash}/deleted")


def wait_noticed(node):
    until(lambda: node.raft()["raft_disk_full"] == "1", 5, f"{node} notices the loss")


def doctor_says(cluster, text):
    def said():
        report = cluster.run_cli("doctor")
        return report.returncode != 0 and text in (words := " ".join(report.stdout.split())) and words

    return until(said, 10, f"the doctor says '{text}'", 0.1)


class DeletedFiles(unittest.TestCase):
    def assert_has_the_key(self, dump, value):
        with Cluster(1, [f"--import_rdb={dump}"]) as restored:
            self.assertEqual(restored.call("GET", "key"), value)

    def test_the_loss_of_any_file_that_a_restart_needs_is_noticed(self):
        def replace_log_by_a_copy(node):
            shutil.copytree(log := node.data_dir + "/log", log + ".copy", ignore=shutil.ignore_patterns("*.spare", "*.worn"))
            os.rename(log, log + ".original")
            os.rename(log + ".copy", log)

        for lost in ("IDENTITY", "log/*.log", "log/*.sst", "log/MANIFEST-*", "log/CURRENT", replace_log_by_a_copy):
            with self.subTest(lost), Cluster(1) as cluster:
                node = cluster.nodes[0]
                if lost == "log/*.sst":  # a start writes a table file
                    node.kill()
                    cluster.start()
                self.assertEqual(node.call("SET", "key", "kept"), "OK")
                lost(node) if callable(lost) else delete(node, lost)
                wait_noticed(node)
                self.assertIn(REFUSAL, node.call("SET", "key", "refused"))
                self.assertEqual(node.call("GET", "key"), b"kept")

    def test_the_data_can_be_exported_after_all_nodes_have_lost_their_directories(self):
        with Cluster(3, ONE_LEADER) as cluster:
            leader = cluster.wait_leader()
            self.assertEqual(leader.call("SET", "key", "kept"), "OK")
            self.assertEqual(leader.call("SAVE"), "OK")  # the export must not rely on this snapshot
            for node in cluster.nodes:
                delete_directory(node.data_dir)
            for node in cluster.nodes:
                wait_noticed(node)
            self.assertFalse(os.path.exists(leader.data_dir), "nothing is written there unless somebody asks")
            self.assertIn(REFUSAL, leader.call("SET", "key", "refused"))
            self.assertIn("Do not restart the node", doctor_says(cluster, f"Files in n{leader.id}'s data directory were deleted"))

            until(lambda: leader.raft()["raft_snapshot_index"] == "0", 5, "the leader misses its snapshot")
            (command,) = blocks_of("recovery.md", "When files were deleted")
            dump = os.path.join(cluster.home, "dump.rdb")
            exported = cluster.run_cli(*command.replace("dump.rdb", dump).split()[1:])
            self.assertEqual(exported.returncode, 0, exported)
            self.assert_has_the_key(dump, b"kept")
            self.assertEqual(os.stat(leader.data_dir).st_mode & 0o777, 0o700)

            delete_directory(leader.data_dir)
            until(lambda: leader.raft()["raft_snapshot_index"] == "0", 5, "the leader misses the new snapshot, too")
            os.remove(dump)
            subprocess.run(["redis-cli", "-p", str(leader.port), "--rdb", dump], capture_output=True, timeout=patience(60), check=True)
            self.assert_has_the_key(dump, b"kept")
            self.assertEqual(leader.terminate(), 0)

    @pytest.mark.timing
    def test_a_write_that_fails_because_of_the_loss_does_not_end_the_node(self):
        with Cluster(1, [f"--disk_stall_ms={int(1000 * TIME_FACTOR)}"]) as cluster:
            node = cluster.nodes[0]
            # This fills the memtable, so the next write makes RocksDB create a file.
            self.assertEqual(node.call("SET", "key", value := b"x" * (33 << 20), timeout=60), "OK")
            delete_directory(node.data_dir)
            until(lambda: isinstance(node.call("SET", "other", value, timeout=60), ErrorReply), 5, "a write is not acknowledged")
            doctor_says(cluster, "Files in n1's data directory were deleted")
            dump = os.path.join(cluster.home, "dump.rdb")
            cluster.run_cli("export", "--node", "1", "--out", dump)  # reports the write in flight as missing
            self.assert_has_the_key(dump, value)

    def test_a_node_without_files_neither_leads_nor_counts_for_the_quorum(self):
        with Cluster(3) as cluster:
            lost = cluster.wait_leader(agreed=True)
            delete_directory(lost.data_dir)
            wait_noticed(lost)
            until(lambda: cluster.wait_leader() is not lost, 10, "another node leads")

            def has_stopped_storing():
                with cluster.wait_leader().connect() as leader:
                    return leader.pipeline([("SET", "key", "value"), ("WAIT", 2, 500)]) == ["OK", 1]

            until(has_stopped_storing, 5, f"{lost} acknowledges no more writes")
            self.assertNotIn("network", doctor_says(cluster, f"Files in n{lost.id}'s data directory were deleted"))

    def test_a_deleted_snapshot_is_taken_again(self):
        with Cluster(1, ["--log_tail_bytes=0"]) as cluster:
            node = cluster.nodes[0]
            for value in ("first", "second"):
                self.assertEqual(node.call("SET", "key", value), "OK")
                self.assertEqual(node.call("SAVE"), "OK")
                delete_directory(snapshots := Path(node.data_dir, "snapshots"))
                until(lambda snapshots=snapshots: list(snapshots.glob("*.rdb")), 5, "another snapshot")
                until(lambda: node.raft()["raft_disk_full"] == "0", 5, "writes are accepted again")
            node.kill()
            cluster.start()
            self.assertEqual(node.call("GET", "key"), b"second")

    def test_writes_are_refused_until_the_only_snapshot_is_replaced(self):
        with Cluster(1, ["--log_tail_bytes=0", "--snapshot_write_bytes=64KiB"]) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(node.call("SET", "large", os.urandom(4 << 20)), "OK")  # a minute at that rate
            self.assertEqual(node.call("SAVE"), "OK")
            (file,) = Path(node.data_dir).glob("snapshots/*.rdb")
            (obstacle := file.with_suffix(".rdb.tmp")).mkdir()  # so that the file can't be replaced
            file.unlink()
            wait_noticed(node)
            self.assertIn(REFUSAL, node.call("SET", "key", "refused"))
            self.assertIn(REFUSAL, node.call("ACL", "SETUSER", "refused"))
            doctor_says(cluster, "Files in n1's data directory were deleted")

            obstacle.rmdir()
            node.call("BGSAVE")  # spares the wait for the next attempt
            until(lambda: node.call("SET", "key", "kept") == "OK", 15, "an unthrottled snapshot ends the refusal")
            until(lambda: cluster.run_cli("doctor").returncode == 0, 10, "the doctor finds nothing", 0.1)
            node.kill()
            cluster.start()
            self.assertEqual(node.call("GET", "key"), b"kept")

    def test_an_older_snapshot_keeps_writes_going_only_if_the_log_continues_it(self):
        for flags, continues in (([], True), (["--log_tail_entries=0"], False)):
            with self.subTest(flags), Cluster(1, flags) as cluster:
                node = cluster.nodes[0]
                for command in [("SET", "key", 1), ("SET", "key", 2), ("SET", "key", 3), ("SAVE",)] * 2:
                    self.assertEqual(node.call(*command), "OK")
                (newest,) = Path(node.data_dir).glob(f"snapshots/snapshot-{node.raft()['raft_snapshot_index']}-*.rdb")
                (obstacle := newest.with_suffix(".rdb.tmp")).mkdir()  # so that the file can't be replaced
                newest.unlink()
                until(lambda node=node: node.raft()["raft_snapshot_index"] == "0", 5, "the node misses its snapshot")
                if not continues:
                    self.assertIn(REFUSAL, node.call("SET", "key", "refused"))
                    continue
                self.assertEqual(node.call("SET", "key", "kept"), "OK")
                node.kill()
                obstacle.rmdir()
                cluster.start()
                self.assertEqual(node.call("GET", "key"), b"kept")

    def test_no_undo_of_a_flush_is_offered_once_its_files_are_gone(self):
        def offers_undo(cluster):
            return "--before_index" in cluster.run_cli("doctor").stdout

        for lost in ("flushes/*/*", "flushes/*/*.rdb", "flushes/*/*.log", "log/*.log"):
            with self.subTest(lost), Cluster(1, ["--log_tail_bytes=0"]) as cluster:
                node = cluster.nodes[0]
                for command in (("SET", "key", "value"), ("SAVE",), ("FLUSHALL",)):
                    self.assertEqual(node.call(*command), "OK")
                if lost.startswith("flushes"):
                    self.assertEqual(node.call("SAVE"), "OK")  # archives the state before the flush
                until(lambda: offers_undo(cluster), 10, "the doctor offers the undo", 0.1)
                delete(node, lost)
                until(lambda: not offers_undo(cluster), 10, "the doctor no longer offers the undo", 0.1)

    def test_the_table_files_of_the_log_may_use_all_descriptors_that_clients_leave(self):
        _, hard = before = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, before)
        resource.setrlimit(resource.RLIMIT_NOFILE, (512, hard))
        with Cluster(1, ["--maxclients=100"]) as cluster:
            self.assertEqual(resource.prlimit(cluster.nodes[0].process.pid, resource.RLIMIT_NOFILE), (hard, hard))

    def test_the_data_can_be_exported_after_every_file_was_emptied(self):
        with Cluster(1, ONE_LEADER) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(node.call("SET", "key", "kept"), "OK")
            for name in ("applying", "IDENTITY", "log/CURRENT", "log/MANIFEST-*", "log/*.log"):
                os.truncate(max(Path(node.data_dir).glob(name)), 0)
            wait_noticed(node)
            exported = cluster.run_cli("export", "--out", dump := os.path.join(cluster.home, "dump.rdb"))
            self.assertEqual(exported.returncode, 0, exported)
            self.assert_has_the_key(dump, b"kept")


class DamagedSnapshot(unittest.TestCase):
    def save(self, node):
        self.assertEqual(node.call("SET", "key", os.urandom(100_000)), "OK")
        self.assertEqual(node.call("SAVE"), "OK")
        (file,) = Path(node.data_dir).glob("snapshots/*.rdb")
        return file

    def wait_doctor_names(self, cluster, node):
        until(lambda: f"A snapshot on n{node.id} was damaged" in cluster.run_cli("doctor").stdout, 10, "the doctor names the node", 0.1)

    def test_it_is_replaced_instead_of_being_sent(self):
        with Cluster(1, ["--log_tail_entries=0", *ONE_LEADER], spare=1) as cluster:
            leader = cluster.nodes[0]
            flip(self.save(leader), 50_000)
            joining = cluster.new_node(2)
            until(joining.answers, 20, f"{joining} answers")
            delete_directory(joining.data_dir + "/snapshots")  # must not make the transfer fail either
            added = cluster.run_cli("members", "add", "--id", "2", "--client", f"{joining.host}:{joining.port}", "--peer", f"{joining.host}:{joining.peer_port}")
            self.assertEqual(added.returncode, 0, added)
            self.assertEqual(joining.log_tail(1000).count("receiving a snapshot at"), 1)
            self.wait_doctor_names(cluster, leader)

    def test_it_is_replaced_after_a_truncation_or_a_download(self):
        with Cluster(1, ["--log_tail_entries=0", *ONE_LEADER]) as cluster:
            node = cluster.nodes[0]
            file, dump = self.save(node), os.path.join(cluster.home, "dump.rdb")
            damaged = file.with_suffix(".rdb.damaged")
            for reveal in (
                lambda: os.truncate(file, 60_000),
                lambda: cluster.run_cli("export", "--out", dump),
                lambda: subprocess.run(["redis-cli", "-p", str(node.port), "--rdb", dump], capture_output=True, timeout=patience(60)),
            ):
                flip(file, 50_000)
                reveal()
                until(lambda: damaged.exists() and file.exists() and node.raft()["raft_disk_full"] == "0", 10, "another snapshot")
                self.wait_doctor_names(cluster, node)
                damaged.unlink()
            node.kill()
            cluster.start()
            self.assertEqual(node.call("STRLEN", "key"), 100_000)
