"""Recovery after large losses: of the quorum, of a directory, or of some bytes in a file."""

import glob
import os
import re
import shutil
import signal
import subprocess
import time
import unittest

from tests.harness.cluster import HOST, SERVER, TIME_FACTOR, Cluster, patience, until
from tests.harness.load import Load, check_writes
from tests.harness.wire import ErrorReply

SNAPSHOTS = ["--snapshot_entries=50", "--log_tail_entries=10"]


def write(test, cluster, name, count):
    """Makes an entry for each write. Returns the acknowledged ones. On a busy machine the leader may change. Then a
    write with an unknown outcome is sent again, which does no harm."""
    written = {}
    for i in range(count):
        key, value = f"{name}:{i}", f"{name}-{i}"
        until(lambda key=key, value=value: cluster.call("SET", key, value) == "OK", 20, f"{key} is written")
        written[key] = value.encode()
    return written


def check_at(test, node, written):
    """Reads from `node` itself, which may not have applied everything."""
    with node.connect() as connection:
        connection.call("READONLY")
        keys = list(written)
        for start in range(0, len(keys), 1000):
            part = keys[start : start + 1000]
            replies = connection.pipeline([("GET", key) for key in part])
            test.assertEqual(len(replies), len(part))
            for key, reply in zip(part, replies):
                test.assertEqual(reply, written[key], f"{key} at {node}")


def check_everywhere(test, cluster, written):
    for node in cluster.nodes:
        cluster.wait_caught_up(node)
        check_at(test, node, written)


def flip(path, at):
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)
        file.seek(at)
        file.write(bytes([byte[0] ^ 0x40]))


def snapshots(node):
    files = glob.glob(os.path.join(node.data_dir, "snapshots", "snapshot-*.rdb"))
    return sorted(files, key=lambda path: [int(n) for n in re.findall(r"\d+", os.path.basename(path))])


def has_snapshot(node):
    return int(node.raft()["raft_snapshot_index"]) > 0 and snapshots(node)


def save(cluster, node):
    """Returns the snapshot that the next start of the node will load. The newest file alone would not tell: a file
    exists some time before the log names it."""
    cluster.wait_caught_up(node)
    with node.connect(20 * TIME_FACTOR) as connection:
        assert connection.call("SAVE") == "OK"
    return snapshots(node)[-1]


def log_files(node, pattern):
    """The files of RocksDB in the node's log. The largest one is last."""
    return sorted(glob.glob(os.path.join(node.data_dir, "log", pattern)), key=os.path.getsize)


def make_table_files(node):
    """A start writes the contents of the write-ahead log to table files: one with the entries, which is the larger
    one, and one with the vote and the position."""
    node.kill()
    node.start()
    until(node.answers, 20, f"{node} answers")
    until(lambda: len(log_files(node, "*.sst")) >= 2, 5, f"{node} has table files")


def entries_file(node):
    """The table file with the entries, and the offset of its middle."""
    path = log_files(node, "*.sst")[-1]
    return path, os.path.getsize(path) // 2


def force(node, *flags):
    return subprocess.run(
        [SERVER, "--force_new_cluster", f"--node_id={node.id}", f"--data_dir={node.data_dir}", *flags],
        capture_output=True,
        text=True,
        timeout=patience(30),
    )


class Recovery(unittest.TestCase):
    def lose_the_majority(self, flags):
        with Cluster(3, flags, spare=2) as cluster:
            written = write(self, cluster, "before", 120)
            last = cluster.nodes[0]
            cluster.wait_caught_up(last)
            refusal = force(last)
            self.assertNotEqual(refusal.returncode, 0)
            self.assertIn("is in use by process", refusal.stderr)
            old_id = cluster.shard_id()
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes[1:]:
                shutil.rmtree(node.data_dir)
            listen = (f"--listen={HOST}:{last.port}", f"--peer_listen={HOST}:{last.peer_port}")
            reported = force(last, *listen)
            self.assertEqual(reported.returncode, 0, reported)
            self.assertIn("Nothing was changed", reported.stdout)
            self.assertIn(old_id, reported.stdout)
            done = force(last, *listen, "--yes_i_accept_data_loss")
            self.assertEqual(done.returncode, 0, done)
            self.assertIn("Start the node with its usual settings", done.stdout)
            new_id = re.search(r"new shard ID +([0-9a-f]{40})", done.stdout).group(1)
            self.assertNotEqual(new_id, old_id)
            cluster.known_shard_id = new_id
            cluster.nodes = [last]
            last.start()
            cluster.wait_all()
            check_at(self, last, written)
            written |= write(self, cluster, "alone", 20)
            for node_id in (4, 5):
                node = cluster.new_node(node_id)
                until(node.answers, 20, f"{node} answers")
                added = cluster.run_cli(
                    "members", "add", "--id", str(node_id),
                    "--client", f"{HOST}:{node.port}", "--peer", f"{HOST}:{node.peer_port}",
                )  # fmt: skip
                self.assertEqual(added.returncode, 0, added)
            written |= write(self, cluster, "three", 20)
            check_everywhere(self, cluster, written)
            last.kill()
            cluster.nodes.remove(last)
            cluster.call("SET", "without", "it")

    def test_a_lost_quorum_is_recovered_from_the_log(self):
        self.lose_the_majority([])

    def test_a_lost_quorum_is_recovered_from_a_snapshot(self):
        self.lose_the_majority(SNAPSHOTS)

    def test_force_new_cluster_refuses_a_directory_without_data(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            node.terminate()
            for refused in (force(node, "--node_id=2"), force(node, f"--data_dir={node.home}")):
                self.assertNotEqual(refused.returncode, 0)
                self.assertRegex(refused.stderr, "belongs to node 1|is not a data directory")

    def test_five_nodes_that_are_killed_at_once_come_back_with_all(self):
        with Cluster(5, SNAPSHOTS) as cluster:
            written = write(self, cluster, "a", 230)
            for node in cluster.nodes:
                node.expected_to_end = True
            cluster.kill_all()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all()
            check_everywhere(self, cluster, written)

    def test_a_wiped_directory_is_refused(self):
        with Cluster(3, SNAPSHOTS) as cluster:
            write(self, cluster, "a", 120)
            wiped = cluster.followers()[0]
            others = [node for node in cluster.nodes if node is not wiped]
            wiped.kill()
            shutil.rmtree(wiped.data_dir)
            wiped.start()
            until(lambda: "its data directory was replaced" in wiped.log_text(), 15, "the refusal")
            self.assertIn("raftkv-cli members replace --id", wiped.log_text())
            until(lambda: any("its data directory was replaced" in node.log_text() for node in others), 10, "a peer logs it")
            self.assertEqual(int(wiped.raft()["raft_applied_index"]), 0)
            self.assertEqual(cluster.call("SET", "goes", "on"), "OK")

    def test_a_damaged_snapshot_is_detected_and_repaired(self):
        with Cluster(3, SNAPSHOTS) as cluster:
            written = write(self, cluster, "a", 230)
            node = cluster.followers()[0]
            newest = save(cluster, node)
            node.kill()
            flip(newest, os.path.getsize(newest) // 2)
            written |= write(self, cluster, "b", 30)
            node.start()
            until(node.answers, 20, f"{node} answers")
            check_everywhere(self, cluster, written)
            self.assertTrue(glob.glob(newest + ".damaged"))
            told = cluster.run_cli("events").stdout
            self.assertRegex(told, f"n{node.id}.* restarted itself because the snapshot .* could not be loaded")

    def test_a_damaged_write_ahead_log_is_refused_with_the_instruction(self):
        with Cluster(3) as cluster:
            written = write(self, cluster, "a", 200)
            node = cluster.followers()[0]
            cluster.wait_caught_up(node)
            node.kill()
            wals = sorted(glob.glob(os.path.join(node.data_dir, "log", "*.log")), key=os.path.getsize)
            with open(wals[-1], "rb") as file:
                at = file.read().index(b"a-100")
            flip(wals[-1], at)
            node.start()
            node.expected_to_end = True
            self.assertEqual(node.process.wait(timeout=patience(20)), 1)
            self.assertIn("this node's vote and log cannot be trusted", node.log_text())
            self.assertIn("raftkv-cli members replace", node.log_text())
            check_at(self, cluster.wait_leader(), written)

    def test_a_follower_behind_the_compacted_log_gets_a_snapshot(self):
        with Cluster(3, [*SNAPSHOTS, "--snapshot_log_bytes=65536", "--log_tail_bytes=1000"]) as cluster:
            node = cluster.followers()[0]
            node.kill()
            # More than the leader keeps for a follower that may return.
            for value in (*["x" * 1_000_000] * 4, "small"):
                cluster.call("SET", "large", value)
            written = write(self, cluster, "a", 300)
            leader = cluster.wait_leader()
            until(lambda: int(leader.raft()["raft_first_index"]) > 100, 10, "the log was cut")
            node.start()
            until(node.answers, 20, f"{node} answers")
            check_everywhere(self, cluster, written)
            self.assertGreater(int(node.raft()["raft_snapshot_index"]), 100)


class DamagedLog(unittest.TestCase):
    """Damages bytes of the log's table files, and of the files that name them."""

    def check_all_agree(self, cluster, written):
        """Reads from each node itself, and compares the digests of all data."""
        check_everywhere(self, cluster, written)
        cluster.wait_compared(10)
        for node in cluster.nodes:
            self.assertEqual(node.raft()["raft_digest_mismatches"], "0")

    def read_until_repaired(self, node, written):
        """Until the repair has ended, the node must return the written values, or say that it does not have them
        yet."""
        answers = 0
        end = time.monotonic() + patience(20)
        while True:
            repaired = node.raft()["raft_repairing"] == "0"
            with node.connect() as connection:
                connection.call("READONLY")
                replies = connection.pipeline([("GET", key) for key in written])
            for (key, value), reply in zip(written.items(), replies):
                if not isinstance(reply, ErrorReply):
                    self.assertEqual(reply, value, f"{key} at {node}")
                    answers += 1
            if repaired and answers > 0:
                return
            self.assertLess(time.monotonic(), end, f"{node} is not repaired")

    def test_a_flipped_byte_among_the_entries_is_repaired_under_load(self):
        with Cluster(3, ["--digest_interval_s=1"]) as cluster:
            written = write(self, cluster, "before", 200)
            node = cluster.followers()[0]
            with Load(cluster, writers=2, depth=4) as load:
                load.wait_acknowledged_after(time.monotonic(), 10)
                cluster.wait_caught_up(node)
                make_table_files(node)
                load.wait_acknowledged_after(time.monotonic(), 10)
                node.kill()
                flip(*entries_file(node))
                load.wait_acknowledged_after(time.monotonic(), 10)
                node.start()
                until(node.answers, 20, f"{node} answers")
                self.read_until_repaired(node, written)
                load.wait_acknowledged_after(time.monotonic(), 10)
                records = load.finish()
            check_writes(self, cluster, records)
            written |= {key: value.encode() for record in records for key, value, _, _ in record.acknowledged}
            self.check_all_agree(cluster, written)
            text = node.log_text()
            self.assertIn("block checksum mismatch", text)
            self.assertIn("this node cannot become the leader until it has resynced", text)
            # The repair is durable, so the next start finds nothing to repair.
            node.kill()
            node.start()
            until(node.answers, 20, f"{node} answers")
            self.check_all_agree(cluster, written)
            self.assertEqual(node.log_text().count("cannot become the leader until it has resynced"), 1)

    def test_a_leader_that_reads_a_damaged_entry_exits_and_is_repaired_at_its_next_start(self):
        # Entries are read from the disk only if they are needed and no longer in memory.
        with Cluster(3, ["--log_cache_bytes=1048576", "--digest_interval_s=1"]) as cluster:
            behind = cluster.followers()[0]
            behind.kill()
            written = {}
            with cluster.wait_leader().connect() as connection:
                for i in range(300):
                    key, value = f"big:{i}", f"{i}-" + "x" * 20_000
                    self.assertEqual(connection.call("SET", key, value), "OK", key)
                    written[key] = value.encode()
            for node in cluster.nodes:
                if node is not behind:
                    make_table_files(node)
            leader = cluster.wait_leader()
            cluster.wait_caught_up(leader)
            flip(*entries_file(leader))
            leader.expected_to_end = True
            behind.start()
            self.assertEqual(leader.process.wait(timeout=patience(20)), -signal.SIGABRT)
            self.assertRegex(
                leader.log_text(),
                "raftkv: fatal: could not read log entry [0-9]+ in .*: Corruption: block checksum mismatch.*"
                "; restart this node to recover its log from the other voters",
            )
            # The two other nodes go on without this one, and the node that was behind catches up.
            self.assertEqual(cluster.call("SET", "goes", "on"), "OK")
            cluster.wait_caught_up(behind)
            check_at(self, behind, written)
            leader.start()
            until(leader.answers, 20, f"{leader} answers")
            self.read_until_repaired(leader, written)
            self.check_all_agree(cluster, written)
            self.assertIn("this node cannot become the leader until it has resynced", leader.log_text())

    def check_refused(self, node, fault):
        """The node ends with an instruction. It must do so again, because a supervisor may restart it many
        times."""
        for _ in range(2):
            before = len(node.log_text())
            node.start()
            node.expected_to_end = True
            self.assertEqual(node.process.wait(timeout=patience(20)), 1, fault)
            self.assertIn("this node's vote and log cannot be trusted", node.log_text()[before:], fault)
            self.assertIn("raftkv-cli members replace", node.log_text()[before:], fault)

    def test_a_node_without_its_vote_or_manifest_is_refused(self):
        with Cluster(3) as cluster:
            written = write(self, cluster, "a", 100)
            node = cluster.followers()[0]
            cluster.wait_caught_up(node)
            make_table_files(node)
            written |= write(self, cluster, "b", 20)
            cluster.wait_caught_up(node)
            node.kill()
            log = os.path.join(node.data_dir, "log")
            vote = log_files(node, "*.sst")[0]
            with open(vote, "rb") as file:
                self.assertNotIn(b"a-50", file.read())
            manifest = log_files(node, "MANIFEST-*")[-1]
            current = os.path.join(log, "CURRENT")
            faults = {
                "a flipped byte beside the vote": lambda: flip(vote, 30),
                "a flipped byte in the manifest": lambda: flip(manifest, os.path.getsize(manifest) // 2),
                "a manifest that is empty": lambda: os.truncate(manifest, 0),
                "no manifest": lambda: os.remove(manifest),
                "a flipped byte in CURRENT": lambda: flip(current, 3),
                "a CURRENT that is empty": lambda: os.truncate(current, 0),
                "no CURRENT": lambda: os.remove(current),
                "no log": lambda: shutil.rmtree(log),
                "an empty log": lambda: [os.remove(file) for file in glob.glob(os.path.join(log, "*"))],
            }
            whole = log + ".whole"
            os.rename(log, whole)
            for fault, inflict in faults.items():
                shutil.rmtree(log, ignore_errors=True)
                shutil.copytree(whole, log)
                inflict()
                self.check_refused(node, fault)
                if not os.path.exists(current):
                    # The node must not start a new cluster as if no file were missing.
                    forced = force(node, f"--listen={HOST}:{node.port}", f"--peer_listen={HOST}:{node.peer_port}")
                    text = forced.stdout + forced.stderr
                    left = bool(log_files(node, "*.sst"))
                    empty = os.path.exists(log) and not left
                    refusal = "contains no log" if empty else "this node's vote and log cannot be trusted"
                    self.assertIn(refusal, text, fault)
                    self.assertEqual(forced.returncode, 0 if left else 1, fault)
                self.assertEqual(cluster.call("SET", "goes", "on"), "OK")
            # Without this fault the node can use its data again.
            shutil.rmtree(log)
            os.rename(whole, log)
            node.start()
            until(node.answers, 20, f"{node} answers")
            check_everywhere(self, cluster, written)

    def test_a_truncated_manifest_does_not_bring_back_an_older_state(self):
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            written = write(self, cluster, "early", 100)
            cluster.wait_caught_up(node)
            make_table_files(node)
            written |= write(self, cluster, "late", 100)
            cluster.wait_caught_up(node)
            # The other nodes are stopped, so only the table files say where the log ended.
            for other in cluster.nodes:
                if other is not node:
                    other.kill()
            make_table_files(node)
            node.kill()
            log = os.path.join(node.data_dir, "log")
            whole = log + ".whole"
            os.rename(log, whole)
            listen = (f"--listen={HOST}:{node.port}", f"--peer_listen={HOST}:{node.peer_port}")
            shutil.copytree(whole, log)
            last = re.search("last log index.*", force(node, *listen).stdout).group()
            seen = set()
            size = os.path.getsize(glob.glob(os.path.join(whole, "MANIFEST-*"))[0])
            for end in range(size // 2, size, size // 16):
                shutil.rmtree(log, ignore_errors=True)
                shutil.copytree(whole, log)
                os.truncate(glob.glob(os.path.join(log, "MANIFEST-*"))[0], end)
                result = force(node, *listen)
                text = result.stdout + result.stderr
                if "this node's vote and log cannot be trusted" in text:
                    seen.add("refused")
                elif "Use another node's data directory" in text:
                    seen.add("to be repaired")
                elif "LOST TO DAMAGE: entries 102 to 201" in text:
                    seen.add("told")
                else:
                    self.assertIn(last, text, f"{end} of {size} bytes are left")
            self.assertTrue(seen, "no loss was noticed")
            shutil.rmtree(log)
            os.rename(whole, log)
            for each in cluster.nodes:
                each.start()
            cluster.wait_all()
            check_everywhere(self, cluster, written)
