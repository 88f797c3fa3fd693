"""Deletes, empties, halves and corrupts every file and directory in a data directory, on a stopped and on a running node.
The node must repair itself, or refuse to serve and say what to do. It must never lose an acknowledged write silently.

RAFTKV_FILES=PATTERN limits the test to some paths, such as 'log/*.log'."""

import fnmatch
import os
import re
import shutil
import time
import unittest
from pathlib import Path

import pytest

from tests.formats.write_files import log_digest, run, write_every_type, write_other_state
from tests.harness.cluster import TIME_FACTOR, LONG_TIMEOUTS, Cluster, Node, patience, until
from tests.harness.mixed_cluster import FLAGS, Writer
from tests.harness.wire import ConnectionLost

pytestmark = pytest.mark.long

ADVICE = "members replace|--force_new_cluster|from a backup|delete the file|Remove the file"
# A running node must notice the loss of these files. It needs no other file to keep its promises, except for a snapshot.
ESSENTIAL = re.compile(r"IDENTITY|log|log/(CURRENT|MANIFEST-\d+|\d+\.log|\d+\.sst)")
DETECTION_S = 3


def delete(path):
    shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)


def used_bytes(path):
    """Leaves out the zeros at the end of a preallocated file, where damage would be harmless."""
    with open(path, "rb") as file:
        return len(file.read(1 << 20).rstrip(b"\0")) or path.stat().st_size


def empty(path):
    if not path.is_dir():
        return os.truncate(path, 0)
    for child in list(path.iterdir()):
        delete(child)


def halve(path):
    os.truncate(path, used_bytes(path) // 2)


def corrupt(path):
    with open(path, "r+b") as file:
        at = used_bytes(path) // 2
        os.pwrite(file.fileno(), bytes(byte ^ 0x10 for byte in os.pread(file.fileno(), 1, at)), at)


def paths_of(node):
    """All paths, by a name that is the same after each start, although the numbers in file names may differ."""
    paths = {}
    for path in sorted(Path(node.data_dir).rglob("*")):
        if path.suffix != ".worn":  # a spare file that is still being written
            kind = re.sub(r"\d+", "N", str(path.relative_to(node.data_dir)))
            paths[kind, sum(kind == other for other, _ in paths)] = path
    return paths


def copy_directory(source, target):
    """Makes sparse copies of the preallocated files, of which this test uses less than 1 MiB."""

    def copy(original, duplicate):
        with open(original, "rb") as file:
            Path(duplicate).write_bytes(file.read(1 << 20))
        os.truncate(duplicate, os.path.getsize(original))

    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, copy_function=copy)


class EveryFile(unittest.TestCase):
    def increment(self):
        for _ in range(3):
            self.counter += 1
            self.assertEqual(self.cluster.call("INCR", "counter"), self.counter)
        self.cluster.wait_caught_up(self.victim)

    def stop_all(self):
        self.cluster.kill_all()
        for node in self.cluster.nodes:
            node.expected_to_end = True

    def prepare(self):
        """Spreads writes over two snapshots, table files and the write-ahead log. One of three nodes misses the last ones."""
        cluster, self.counter = self.cluster, 0
        for command in (("ACL", "SETUSER", "app"), ("SET", "flushed", 1), ("FLUSHALL",)):
            self.assertEqual(cluster.call(*command), "OK")
        for _ in range(2):
            self.increment()
            self.assertEqual(self.victim.call("SAVE"), "OK")
        self.increment()
        self.stop_all()
        cluster.start()
        for node in cluster.nodes:
            until(lambda node=node: len(list(Path(node.data_dir).glob("log/*.spare"))) == 2, 60, "the log has all its files")
        for node in self.behind:
            node.kill()
        self.increment()
        self.stop_all()
        self.saved_counter = self.counter
        for node in cluster.nodes:
            copy_directory(node.data_dir, node.data_dir + ".saved")

    def reset(self, running):
        self.stop_all()
        self.counter = self.saved_counter
        for node in self.cluster.nodes:
            copy_directory(node.data_dir + ".saved", node.data_dir)
        if running:
            for node in (self.victim, *self.complete):
                node.start()
            self.increment()

    def check_running(self, path, damage):
        node = self.victim
        name = str(path.relative_to(node.data_dir))
        if damage is not corrupt and ESSENTIAL.fullmatch(name) and (name, damage) != ("IDENTITY", halve):  # it has two copies
            until(lambda: node.raft()["raft_disk_full"] == "1", DETECTION_S, "the node stops accepting writes")
            until(lambda: "Do not restart the node" in node.log_tail(), DETECTION_S, "the node says what to do")
        elif damage is not corrupt and path in (self.newest, self.newest.parent):
            until(lambda: "was deleted or damaged" in node.log_tail(), DETECTION_S, "the node misses its snapshot")
            until(lambda: node.raft()["raft_snapshot_index"] != "0" and node.raft()["raft_disk_full"] == "0", 10, "a new snapshot")
            self.increment()
        else:
            self.increment()
        self.assertTrue(node.alive())

    def has_loaded_or_exited(self):
        try:
            return not self.victim.alive() or "raft_repairing:1" in str(self.victim.call("INFO", "raft")) or self.cluster.wait_leader(0)
        except (OSError, ConnectionLost):  # includes TimeoutError
            return False

    def check_start(self):
        """Only the victim's log and vote keep the node that is behind from becoming the leader."""
        cluster, node = self.cluster, self.victim
        os.truncate(node.log_path, 0)
        for each in (node, *self.behind):
            each.start()
        outcome = until(self.has_loaded_or_exited, 20, "the node serves, waits for a repair, or exits")
        if not node.alive():
            self.assertEqual(node.process.returncode, 1, node.log_tail())
            self.assertRegex(node.log_tail(3), ADVICE)
            if not self.complete:
                return
        elif outcome is True:
            time.sleep(1 * TIME_FACTOR)  # long enough for an election, which must not succeed
        if outcome is True:
            self.complete[0].start()
        self.assertEqual(cluster.call("GET", "counter"), b"%d" % self.counter)
        if node.alive():
            until(node.answers, 20, "the node serves clients")
            self.increment()

    def damage_each(self, nodes, running):
        with Cluster(nodes, ["--log_tail_entries=0"]) as self.cluster:
            self.victim, self.behind, self.complete = self.cluster.nodes[0], self.cluster.nodes[1:2], self.cluster.nodes[2:]
            self.prepare()
            self.reset(running)
            paths = {key: path.is_dir() for key, path in paths_of(self.victim).items() if key != ("log/N.spare", 1)}
            self.assertLessEqual({"log/N.log", "log/N.sst", "snapshots/snapshot-N-N.rdb", "flushes", "users"}, {kind for kind, _ in paths})
            for key, is_directory in paths.items():
                if not fnmatch.fnmatch(key[0], os.environ.get("RAFTKV_FILES", "*")):
                    continue
                for damage in (delete, empty) if is_directory else (delete, empty, halve, corrupt):
                    with self.subTest(path=key, damage=damage.__name__):
                        self.damage_one(key, damage, running)
            self.stop_all()

    def damage_one(self, key, damage, running):
        os.truncate(self.victim.log_path, 0)
        self.reset(running)
        self.newest = max(Path(self.victim.data_dir).glob("snapshots/*.rdb"), key=lambda file: int(file.name.split("-")[1]))
        damage(path := paths_of(self.victim)[key])
        if running:
            self.check_running(path, damage)
            self.stop_all()
        self.check_start()

    def test_on_a_stopped_single_node(self):
        self.damage_each(1, running=False)

    def test_on_a_running_single_node(self):
        self.damage_each(1, running=True)

    def test_on_a_stopped_node_of_three(self):
        self.damage_each(3, running=False)

    def test_on_a_running_node_of_three(self):
        self.damage_each(3, running=True)


@unittest.skipUnless("RAFTKV_OLD_SERVER" in os.environ, "needs the previous release in RAFTKV_OLD_SERVER")
class Rollback(unittest.TestCase):
    def begin_with_old_release(self, cluster):
        """Returns the cluster's node. `runs_old` selects its release at each start."""
        node, self.runs_old = cluster.nodes[0], True
        node.arguments = lambda: [os.environ["RAFTKV_OLD_SERVER"], *Node.arguments(node)[1:]] if self.runs_old else Node.arguments(node)
        return node

    def test_each_release_loads_the_snapshot_of_the_other(self):
        cluster = Cluster(1, [*LONG_TIMEOUTS, *FLAGS, "--digest_interval_s=0"])
        node = self.begin_with_old_release(cluster)
        with cluster:
            writer = Writer(cluster, seed=1, first_database=1)
            for release in "old", "new":
                write_every_type(cluster, release)
                write_other_state(cluster, release)
                writer.round(node)
                run(node, "SAVE")
                snapshot, check = node.raft()["raft_snapshot_index"], log_digest(cluster)
                node.kill()
                self.runs_old = not self.runs_old
                cluster.start()
                until(lambda check=check: int(node.raft()["raft_digest_last_ok_index"]) == check, 30, "the logged digest is verified")
                self.assertEqual(node.raft()["raft_snapshot_index"], snapshot)
                self.assertEqual(node.raft()["raft_digest_mismatches"], "0")

    def test_changing_between_releases_is_not_mistaken_for_damage(self):
        cluster = Cluster(1, LONG_TIMEOUTS)  # in release 1.2, a single node steps down if its disk is slow
        node = self.begin_with_old_release(cluster)
        with cluster:
            for count, stop in enumerate([node.kill] * 4 + [node.terminate] * 3, 1):
                self.assertEqual(cluster.call("SET", "large", bytes(33 << 20)), "OK")  # begins another write-ahead log file
                self.assertEqual(cluster.call("INCR", "counter"), count)
                stop()
                self.runs_old = not self.runs_old
                cluster.start()
            self.assertEqual(cluster.call("INCR", "counter"), 8)
            node.kill()
            empty(max(Path(node.data_dir).glob("log/*.log")))
            self.assertEqual(node.start().process.wait(patience(20)), 1, "real damage is still detected")
            node.expected_to_end = True
