"""Disks that fill up. Writes are refused with a clear error, and reads go on. When there is room again, no
acknowledged write may be missing. Each node has a small file system of its own, so this needs root."""

import glob
import itertools
import os
import re
import shutil
import subprocess
import threading
import unittest

from tests.harness.archiver import offline
from tests.harness.cluster import ONE_LEADER, Cluster, patience, until
from tests.harness.load import read_all
from tests.harness.wire import ConnectionLost, ErrorReply

# A node refuses writes while less than 352 MiB are free, and accepts them again from 384 MiB on.
DISK_BYTES = 640 << 20
# The last bytes of a complete table file of RocksDB.
TABLE_FILE_END = (0x88E241B785F4CFF7).to_bytes(8, "little")


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=patience(20))
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(command)} (root is needed): {result.stderr.strip()}")


class SmallDisks(Cluster):
    def __init__(self, nodes, flags=(), disk_bytes=DISK_BYTES):
        super().__init__(nodes, flags)
        self.disk_bytes = disk_bytes
        self.mounted = []

    def start(self):
        for node in self.nodes:
            disk = os.path.join(node.home, "disk")
            os.makedirs(disk)
            run("mount", "-t", "tmpfs", "-o", f"size={self.disk_bytes}", "tmpfs", disk)
            self.mounted.append(disk)
            node.data_dir = os.path.join(disk, "data")
        return super().start()

    def close(self, keep=False):
        self.kill_all()
        while self.mounted:
            run("umount", "--lazy", self.mounted.pop())
        super().close(keep)


def ballast(node):
    return os.path.join(os.path.dirname(node.data_dir), "ballast")


def fill(node):
    """Fills the disk to its last block."""
    with open(ballast(node), "ab", buffering=0) as file:
        size = 1 << 20
        while size >= 4096:
            try:
                if file.write(bytes(size)) < size:
                    size //= 2
            except OSError:
                size //= 2


def resize(node, size):
    """Returns whether this worked: a tmpfs can't become smaller than its contents."""
    command = ("mount", "-o", f"remount,size={size}", "tmpfs", os.path.dirname(node.data_dir))
    return subprocess.run(command, capture_output=True, timeout=patience(20)).returncode == 0


def take_the_room(node, leave=0):
    """Takes all free space but `leave` bytes at once, even while files are being written."""
    for spare in range(leave, leave + (64 << 20), 32 << 10):
        disk = os.statvfs(os.path.dirname(node.data_dir))
        if resize(node, (disk.f_blocks - disk.f_bfree) * disk.f_frsize + spare):
            return
    raise AssertionError(f"the disk of {node} can't be made smaller")


def free_bytes(node):
    return shutil.disk_usage(node.data_dir).free


def table_files(node):
    return set(glob.glob(os.path.join(node.data_dir, "log", "*.sst")))


def rocksdb_met_the_end(node):
    with open(node.log_path, errors="replace") as log:
        return re.search("RocksDB: .*No space left on device", log.read()) is not None


class BigWriter(threading.Thread):
    """Writes values of 30 KB, so that table files are written all the time."""

    DEPTH = 8

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.prefix = name
        self.ending = threading.Event()
        self.acknowledged, self.refused = [], []

    @staticmethod
    def value(key):
        return f"{key}-" + "x" * 30_000

    def run(self):
        serial = 0
        while not self.ending.is_set():
            try:
                with self.cluster.wait_leader().connect() as leader:
                    whole = True
                    while whole and not self.ending.is_set():
                        keys = [f"{self.prefix}:{serial + i}" for i in range(self.DEPTH)]
                        serial += self.DEPTH
                        replies = leader.pipeline([("SET", key, self.value(key)) for key in keys])
                        for key, reply in zip(keys, replies):
                            if reply == "OK":
                                self.acknowledged.append(key)
                            elif reply.definite or reply.code == "MISCONF":
                                self.refused.append(key)
                        whole = replies[-1:] == ["OK"]
            except (OSError, ConnectionLost):
                pass
            self.ending.wait(0.05)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.join(patience(30))


def says_full(node):
    return node.info("persistence")["aof_last_write_status"] == "err"


def overwrite(node, mebibytes):
    """Makes the log grow, but not the data."""
    value = os.urandom(1 << 20)
    with node.connect() as connection:
        for _ in range(mebibytes):
            reply = connection.call("SET", "overwritten", value)
            assert reply == "OK", reply


def doctor(cluster):
    return " ".join(cluster.run_cli("doctor").stdout.split())


class FreeingSpace(unittest.TestCase):
    def test_a_node_frees_its_log_and_its_older_snapshot_before_it_refuses_writes(self):
        with SmallDisks(1, ONE_LEADER, disk_bytes=2 << 30) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(node.call("SAVE"), "OK")
            overwrite(node, 130)
            last = int(node.raft()["raft_last_index"])
            take_the_room(node, leave=600 << 20)
            until(lambda: not 0 < int(node.raft()["raft_first_index"]) <= last, 10, "the whole log is compacted")
            until(lambda: len(os.listdir(node.data_dir + "/snapshots")) == 1, 10, "the older snapshot is deleted")
            self.assertNotIn("writes are refused", node.log_tail(1000))

    def test_a_node_whose_own_log_has_filled_the_disk_resumes_by_itself(self):
        with SmallDisks(1, ONE_LEADER, disk_bytes=2 << 30) as cluster:
            node = cluster.nodes[0]
            overwrite(node, 200)
            take_the_room(node, leave=345 << 20)
            until(lambda: int(node.raft()["raft_snapshot_index"]) != 0, 10, "a snapshot")
            until(lambda: free_bytes(node) >= 384 << 20 and node.call("SET", "key", "value") == "OK", 20, "writes go on")

    def test_a_follower_compacts_its_log_while_appends_wait_for_space(self):
        with SmallDisks(3, ["--snapshot_write_bytes=64KiB", *ONE_LEADER], disk_bytes=2 << 30) as cluster:
            leader, full = cluster.wait_leader(), cluster.followers()[0]
            self.assertEqual(leader.call("SET", "large", os.urandom(8 << 20)), "OK")  # two minutes, if the snapshot is throttled
            overwrite(leader, 130)
            cluster.wait_caught_up(full)
            full.pause()
            take_the_room(full, leave=60 << 20)
            overwrite(leader, 4)
            full.resume()
            until(lambda: free_bytes(full) > 110 << 20, 30, "the log is freed")
            self.assertEqual(full.call("SAVE"), "OK")
            self.assertLess(int(full.raft()["raft_durable_index"]), int(full.raft()["raft_last_index"]), "the appends still wait")
            until(lambda: f"The disk on n{full.id} is full" in doctor(cluster), 10, "the doctor names the disk", 0.1)
            self.assertRegex(full.log_tail(100), r"writes are refused until 384.00M is free \(currently \d")
            full.kill()
            self.assertTrue(resize(full, cluster.disk_bytes))
            cluster.wait_caught_up(full.start())
            self.assertNotIn("resynced", full.log_tail(100))

    def test_a_follower_refuses_a_snapshot_that_does_not_fit(self):
        with SmallDisks(3, ["--log_tail_entries=0", *ONE_LEADER], disk_bytes=2 << 30) as cluster:
            leader, full = cluster.wait_leader(), cluster.followers()[0]
            until(lambda: len(glob.glob(full.data_dir + "/log/*.spare")) == 2, 20, "the log has all its files")
            full.kill()
            self.assertEqual(leader.call("SET", "large", os.urandom(30 << 20)), "OK")
            self.assertEqual(leader.call("SAVE"), "OK")
            take_the_room(leader, leave=420 << 20)  # so that it does not keep its log for the follower
            until(lambda: not 0 < int(leader.raft()["raft_first_index"]) < 3, 30, "the log is compacted")
            take_the_room(full, leave=20 << 20)
            full.start()
            until(lambda: "has no room for a snapshot of 30" in doctor(cluster), 30, "the doctor names the cause", 0.2)
            self.assertRegex(doctor(cluster), f"The disk on n{full.id} is full.* once 414")
            self.assertNotIn("receiving a snapshot", full.log_tail(100))
            self.assertTrue(resize(full, cluster.disk_bytes))
            cluster.wait_caught_up(full)
            until(lambda: not says_full(full), 10, "the follower has room")

    def test_the_state_before_a_flush_is_not_given_up_for_space(self):
        with SmallDisks(1, ONE_LEADER, disk_bytes=2 << 30) as cluster:
            node = cluster.nodes[0]
            overwrite(node, 60)
            self.assertEqual(node.call("FLUSHALL"), "OK")
            flush = node.raft()["raft_last_index"]
            take_the_room(node, leave=20 << 20)
            until(lambda: "writes are refused. Disk usage:" in doctor(cluster), 10, "the doctor says what fills the disk", 0.1)
            self.assertRegex(doctor(cluster), r"Disk usage: [\d.]+M in log.* once 384.00M of disk space is free.* 'CONFIG SET flush_keep_s 0")
            self.assertIn("not enough disk space to keep the data needed to undo a flush", node.call("SAVE"))

            self.assertTrue(resize(node, cluster.disk_bytes))
            until(lambda: node.call("SAVE") == "OK", 10, "a snapshot")
            undo = os.path.join(cluster.home, "undo.rdb")
            self.assertEqual(offline("restore", node.data_dir, "--before_index", flush, "--out", undo)["keys"], 1)


class DiskFull(unittest.TestCase):
    def check(self, reader, written):
        for key, value in written.items():
            self.assertEqual(reader.call("GET", key), value.encode(), key)

    def write(self, cluster, written, name, count=50):
        for i in range(count):
            key, value = f"{name}:{i}", f"{name}-{i}"
            self.assertEqual(cluster.call("SET", key, value), "OK", key)
            written[key] = value

    def test_all_disks_fill_and_are_emptied(self):
        # With full disks no vote can be stored. So the leader must stay, and must find no node with room.
        with SmallDisks(3, flags=ONE_LEADER) as cluster:
            written = {}
            self.write(cluster, written, "before")
            leader = cluster.wait_leader(agreed=True)
            for node in [*cluster.followers(), leader]:
                fill(node)
                until(lambda node=node: says_full(node), 10, f"{node} notices that its disk is full")
            pids = [node.process.pid for node in cluster.nodes]
            refusal = cluster.call("SET", "before:0", "full")
            self.assertIsInstance(refusal, ErrorReply)
            self.assertTrue(refusal.startswith("MISCONF this node's disk is full"), refusal)
            self.check(cluster, written)
            for node in cluster.nodes:
                os.remove(ballast(node))
            for node in cluster.nodes:
                until(lambda node=node: not says_full(node), 10, f"{node} notices that there is room")
            self.write(cluster, written, "after")
            self.check(cluster, written)
            self.assertEqual(pids, [node.process.pid for node in cluster.nodes])
            self.assertTrue(all(node.alive() for node in cluster.nodes))
            for node in cluster.nodes:
                node.expected_to_end = True
            cluster.kill_all()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all()
            self.check(cluster, written)

    def test_a_start_on_a_full_disk_fails_temporarily(self):
        with SmallDisks(1, flags=ONE_LEADER) as cluster:
            node, written = cluster.nodes[0], {}
            self.write(cluster, written, "before")
            node.kill()
            in_use, failed = node.data_dir, 0
            # Each amount of free space makes another step fail. A node that can reuse its own files may still start.
            for kib, new in itertools.product((0, 8, 16, 64, 2048), (True, False)):
                node.data_dir = f"{in_use}-{kib}" if new else in_use
                take_the_room(node, kib << 10)
                node.start()
                until(lambda: node.answers() or not node.alive(), 60, "the node starts or exits")
                if node.alive():
                    node.kill()
                else:
                    self.assertEqual(node.process.returncode, os.EX_TEMPFAIL, node.log_tail())
                    failed += 1
            self.assertGreater(failed, 1)
            self.assertTrue(resize(node, cluster.disk_bytes))
            node.start()
            cluster.wait_all()
            self.check(cluster, written)

    def test_a_new_node_starts_only_if_it_has_room_for_writes(self):
        with SmallDisks(1, flags=ONE_LEADER) as cluster:
            node = cluster.nodes[0]
            node.kill()
            node.data_dir += "-new"
            take_the_room(node, 384 << 20)
            self.assertEqual(node.start().process.wait(patience(20)), os.EX_TEMPFAIL)
            self.assertRegex(node.log_tail(), r"has 38[\d.]+M of free space, but a new node needs at least 480.00M")
            take_the_room(node, 481 << 20)
            node.start()
            until(lambda: len(glob.glob(node.data_dir + "/log/*.spare")) == 2, 20, "the log has all its files")
            self.assertGreater(free_bytes(node), 352 << 20)
            self.assertEqual(cluster.call("SET", "key", "value"), "OK")

    def test_an_import_that_does_not_fit_fails_temporarily(self):
        with SmallDisks(1, flags=ONE_LEADER) as cluster:
            node, written = cluster.nodes[0], {}
            self.write(cluster, written, "before")
            for i in range(32):
                self.assertEqual(cluster.call("SET", f"large{i}", os.urandom(1 << 20)), "OK")
            dump = os.path.join(cluster.home, "dump.rdb")
            exported = cluster.run_cli("export", "--out", dump)
            self.assertEqual(exported.returncode, 0, exported)
            node.kill()
            take_the_room(node, 300 << 20)  # enough for the import, but not for any write after it
            node.data_dir += "-imported"
            node.flags.append(f"--import_rdb={dump}")
            node.start()
            until(lambda: not node.alive(), 60, "the node exits")
            self.assertRegex(node.log_tail(), "a new node needs at least 520")
            self.assertEqual(node.process.returncode, os.EX_TEMPFAIL, node.log_tail())
            take_the_room(node, 528 << 20)
            node.start()
            cluster.wait_all()
            self.check(cluster, written)

    def test_an_export_needs_only_the_room_for_its_snapshot(self):
        with SmallDisks(1, flags=ONE_LEADER) as cluster:
            node, written = cluster.nodes[0], {}
            self.write(cluster, written, "before")
            take_the_room(node, leave=100 << 20)  # too little for a vote or an entry
            until(lambda: says_full(node), 10, f"{node} notices that its disk is full")
            self.assertEqual(node.call("ACL", "SETUSER", "other").code, "MISCONF")
            dump = os.path.join(cluster.home, "dump.rdb")
            exported = cluster.run_cli("export", "--out", dump)
            self.assertEqual(exported.returncode, 0, exported)
            self.assertTrue(says_full(node))
            self.check(node, written)
            with Cluster(1, [f"--import_rdb={dump}", *ONE_LEADER]) as restored:
                self.check(restored, written)

    def test_a_user_can_be_revoked_in_all_shards_while_writes_are_refused(self):
        with SmallDisks(1, ["--shard=1", *ONE_LEADER]) as first:
            second = SmallDisks(1, ["--shard=2", *ONE_LEADER])
            second.probe = ("RAFT.SHARD", "STATE")
            shutil.copyfile(first.secret_file, second.secret_file)
            with second:
                created = first.run_cli("shards", "create", first.node_list, second.node_list)
                self.assertEqual(created.returncode, 0, created)
                nodes = first.nodes + second.nodes
                until(lambda: first.call("ACL", "SETUSER", "leaked", "on", ">secret") == "OK", 10, "the user exists")
                for node in nodes:
                    take_the_room(node, leave=300 << 20)
                    until(lambda node=node: says_full(node), 10, f"{node} notices that its disk is full")
                self.assertEqual(second.call("ACL", "DELUSER", "leaked"), 1)
                for node in nodes:
                    self.assertEqual(node.call("AUTH", "leaked", "secret").code, "WRONGPASS")

    def test_a_dry_run_predicts_that_the_source_of_a_move_has_no_room_for_its_snapshot(self):
        with SmallDisks(1, ["--shard=1", *ONE_LEADER]) as source:
            target = Cluster(1, ["--shard=2", *ONE_LEADER])
            target.probe = ("RAFT.SHARD", "STATE")
            shutil.copyfile(source.secret_file, target.secret_file)
            with target:
                created = source.run_cli("shards", "create", source.node_list, target.node_list)
                self.assertEqual(created.returncode, 0, created)
                self.assertEqual(source.call("SETRANGE", "{b}", 60 << 20, "x"), (60 << 20) + 1)
                move = ("shards", "move", "0-8191", "--to", "2")
                take_the_room(source.nodes[0], leave=(384 + 30) << 20)  # enough for writes
                until(lambda: source.run_cli(*move, "--dry_run").returncode != 0, 10, "the dry run is refused")
                for flags in (["--dry_run"], []):
                    refused = source.run_cli(*move, *flags)
                    self.assertRegex(refused.stderr, "shard 1 .* does not have enough free disk space for the snapshot")
                    self.assertNotIn("attempt 2", refused.stdout + refused.stderr)
                self.assertTrue(resize(source.nodes[0], 2 * DISK_BYTES))
                until(lambda: source.run_cli(*move, "--dry_run").returncode == 0, 10, "the dry run passes")
                self.assertEqual(source.run_cli(*move).returncode, 0)

    def test_one_full_disk_stops_nobody(self):
        with SmallDisks(3) as cluster:
            written = {}
            self.write(cluster, written, "before")
            full = cluster.wait_leader(agreed=True)
            fill(full)
            until(lambda: says_full(full), 10, f"{full} notices that its disk is full")

            def moved():
                try:
                    leader = cluster.wait_leader()
                    return leader is not full and leader.call("SET", "probe", "x") == "OK"
                except (OSError, ConnectionLost):
                    return False

            def diagnosed():
                report = cluster.run_cli("doctor").stdout
                return f"The disk on n{full.id} is full" in report and "network" not in report

            until(moved, 15, "another node leads and takes writes")
            self.write(cluster, written, "meanwhile", 100)
            self.check(cluster, written)
            self.assertTrue(full.alive())
            until(diagnosed, 20, "the doctor names the disk, and not the network")
            os.remove(ballast(full))
            until(lambda: not says_full(full), 10, f"{full} notices that there is room")
            cluster.wait_caught_up(full)
            self.write(cluster, written, "after")
            cluster.wait_caught_up(full)
            self.check(cluster, written)

    def check_big(self, node, writers):
        keys = [key for writer in writers for key in writer.acknowledged]
        self.assertGreater(len(keys), 0)
        for start in range(0, len(keys), 500):
            for key, value in read_all(node, keys[start : start + 500], batch=100).items():
                self.assertTrue(value == BigWriter.value(key), f"{key} is lost or wrong")
        refused = [key for writer in writers for key in writer.refused]
        self.assertEqual([key for key, value in read_all(node, refused).items() if value is not None], [])

    def agree(self, cluster):
        cluster.wait_compared(20)
        for node in cluster.nodes:
            self.assertEqual(node.raft()["raft_digest_mismatches"], "0")

    def stop_while_it_writes_a_table_file(self, followers):
        """Pauses a follower that has a part of a table file on its disk. (Not the leader: while all disks are full,
        no other node can replace it.)"""
        def in_the_middle(path):
            """A complete file has 32 MiB, but the first one of a node is smaller."""
            try:
                with open(path, "rb") as file:
                    if not 1 << 20 <= file.seek(0, os.SEEK_END) <= 24 << 20:
                        return False
                    file.seek(-len(TABLE_FILE_END), os.SEEK_END)
                    return file.read() != TABLE_FILE_END
            except FileNotFoundError:
                return False

        old = {path for node in followers for path in table_files(node)}

        def caught():
            for node in followers:
                for path in table_files(node) - old:
                    if in_the_middle(path):
                        node.pause()
                        if in_the_middle(path):
                            return node
                        node.resume()
            return None

        return until(caught, 30, "a node is caught while it writes a table file", pause=0.001)

    def take_the_room_while_a_table_file_is_written(self, leader, followers):
        """Returns the follower whose RocksDB has found the disk full, once all nodes report full disks."""
        caught = self.stop_while_it_writes_a_table_file(followers)
        take_the_room(caught)
        caught.resume()
        until(lambda: rocksdb_met_the_end(caught), 10, f"{caught} meets the end of its disk")
        # The leader is last, or it could transfer leadership to a node that then can't store its vote.
        for node in [*followers, leader]:
            take_the_room(node)
            until(lambda node=node: says_full(node), 10, f"{node} notices that its disk is full")
        return caught

    def give_room(self, cluster):
        for node in cluster.nodes:
            self.assertTrue(resize(node, cluster.disk_bytes))
        for node in cluster.nodes:
            until(lambda node=node: not says_full(node), 20, f"{node} notices that there is room")

    def test_a_disk_fills_up_in_the_middle_of_a_table_file(self):
        """RocksDB's flush fails after it has accepted the writes. From then on it refuses all writes."""
        no_snapshots = "--snapshot_log_bytes=0"  # they would free space
        with SmallDisks(3, ["--digest_interval_s=1", "--follower_reads=stale", no_snapshots, *ONE_LEADER], disk_bytes=1 << 30) as cluster:
            written = {}
            self.write(cluster, written, "before")
            pids = [node.process.pid for node in cluster.nodes]
            leader, followers = cluster.wait_leader(), cluster.followers()
            for node in followers:
                cluster.wait_caught_up(node)
            with BigWriter(cluster, "big-a") as a, BigWriter(cluster, "big-b") as b:
                caught = self.take_the_room_while_a_table_file_is_written(leader, followers)
                refusal = leader.call("SET", "before:0", "full")
                self.assertIsInstance(refusal, ErrorReply)
                self.assertTrue(refusal.startswith("MISCONF this node's disk is full"), refusal)
                # Not on the leader: there a read waits for --disk_stall_ms if the hash of its key collides with that
                # of a write in flight.
                with caught.connect() as reader:
                    self.assertEqual(reader.call("READONLY"), "OK")
                    self.check(reader, written)
                self.give_room(cluster)
                acknowledged = len(a.acknowledged) + len(b.acknowledged)
                until(lambda: len(a.acknowledged) + len(b.acknowledged) > acknowledged + 50, 20, "writes go on")
            self.assertEqual(pids, [node.process.pid for node in cluster.nodes])
            self.assertTrue(all(node.alive() for node in cluster.nodes))
            self.check(cluster, written)
            self.check_big(cluster.wait_leader(), (a, b))
            self.agree(cluster)
            for node in cluster.nodes:
                node.expected_to_end = True
            cluster.kill_all()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all()
            self.check(cluster, written)
            self.check_big(cluster.wait_leader(), (a, b))
            self.agree(cluster)
