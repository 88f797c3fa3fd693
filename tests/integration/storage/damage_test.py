"""What a node does if its log on the disk is damaged. The state after a power failure must not count as
damage.

RAFTKV_POWER_CUTS=200 simulates 200 power failures in each case: first with each single page missing, then with
random subsets of the pages."""

import os
import random
import re
import shutil
import unittest
from pathlib import Path

from tests.harness.cluster import HOST, Cluster, Node, patience, until
from tests.harness.rdb_payloads import crc64
from tests.integration.storage.recovery_test import SNAPSHOTS, check_everywhere, flip, force, log_files, make_table_files, save, snapshots, write

PAGE = 4096
LARGE_BYTES = 300_000
PAGES_MAX = LARGE_BYTES // PAGE + 2
# Numbers below PAGES_MAX stand for single pages, the others for random subsets.
CUTS = range(int(os.environ.get("RAFTKV_POWER_CUTS", "0"))) or range(PAGES_MAX - 1, PAGES_MAX + 2)
CUTS_OF_A_CLUSTER = 10


def write_ahead_log(node):
    """The path and the bytes of the file to which the node writes. There are zeros after the last write."""
    path = max(log_files(node, "*.log"))
    with open(path, "rb") as file:
        return path, file.read()


def tear(path, before, chance, cut):
    """Undoes some pages of what was written since `before`. Before a sync the kernel may write pages in any
    order. Returns how many pages that write has."""
    with open(path, "r+b") as file:
        after = file.read()
        written = [at for at in range(0, len(after), PAGE) if after[at : at + PAGE] != before[at : at + PAGE]]
        subset = chance.sample(written, chance.randint(1, len(written)))
        for at in [written[cut % len(written)]] if cut < PAGES_MAX else subset:
            file.seek(at)
            file.write(before[at : at + PAGE])
    return len(written)


class TornWrite(unittest.TestCase):
    def lose_power_while_writing(self, nodes, torn, others_are_done=False):
        """All nodes lose power at once, like those of one rack, `torn` of them in the middle of a write. The others
        have written it, or have not begun. If no majority has written it, it was not acknowledged, and is dropped.
        Nothing else may be missing, and no node may call its log damaged."""
        chance = random.Random(10 * nodes + torn)
        for first in range(0, len(CUTS), CUTS_OF_A_CLUSTER):
            self.cut_power(nodes, torn, others_are_done, chance, CUTS[first : first + CUTS_OF_A_CLUSTER])

    def cut_power(self, nodes, torn, others_are_done, chance, cuts):
        with Cluster(nodes) as cluster:
            written = write(self, cluster, "a", 100)
            for cut in cuts:
                for node in cluster.nodes:
                    cluster.wait_caught_up(node)
                # In this order, because a node may probe its disk at any time, and the record must not be ahead of the log.
                records = {node: Path(node.data_dir, "log", "LAST_WRITE") for node in cluster.nodes}
                synced = {node: record.read_bytes() for node, record in records.items()}
                before = {node: write_ahead_log(node) for node in cluster.nodes}
                large = os.urandom(LARGE_BYTES)
                self.assertEqual(cluster.call("SET", "large", large), "OK")
                for node in cluster.nodes:
                    cluster.wait_caught_up(node)
                    node.expected_to_end = True
                cluster.kill_all()
                interrupted = chance.sample(cluster.nodes, torn)
                for node, (path, bytes_before) in before.items():
                    records[node].write_bytes(synced[node])
                    if node in interrupted:
                        self.assertGreater(tear(path, bytes_before, chance, cut), 70, f"{node}: the write is not there")
                    elif not others_are_done:
                        with open(path, "wb") as file:
                            file.write(bytes_before)
                for node in cluster.nodes:
                    node.start()
                cluster.wait_all()
                check_everywhere(self, cluster, written)
                self.assertEqual(cluster.call("GETDEL", "large"), large if others_are_done else None)
                written |= write(self, cluster, f"after:{cut}", 20)

    def test_of_a_node_alone_costs_nothing_but_the_write(self):
        self.lose_power_while_writing(1, 1)

    def test_of_one_of_three_nodes_costs_nothing_that_was_acknowledged(self):
        self.lose_power_while_writing(3, 1, others_are_done=True)
        self.lose_power_while_writing(3, 1)

    def test_of_two_of_three_nodes_costs_nothing_but_the_write(self):
        self.lose_power_while_writing(3, 2)

    def test_of_all_three_nodes_costs_nothing_but_the_write(self):
        self.lose_power_while_writing(3, 3)


class LostLog(unittest.TestCase):
    def test_a_node_that_lost_its_log_does_not_vote_as_if_it_were_new(self):
        """The node still has its identity, so the others would count its vote. It could elect a leader that
        lacks entries which the node had acknowledged."""
        with Cluster(3) as cluster:
            cluster.call("SET", "x", "old")
            leader = cluster.wait_leader()
            behind, wiped = cluster.followers()
            cluster.wait_caught_up(behind)
            behind.kill()
            self.assertEqual(cluster.call("SET", "x", "new"), "OK")
            wiped.kill()
            shutil.rmtree(os.path.join(wiped.data_dir, "log"))
            shutil.rmtree(os.path.join(wiped.data_dir, "snapshots"))
            leader.kill()
            behind.start()
            wiped.start()
            wiped.expected_to_end = True
            self.assertEqual(wiped.process.wait(timeout=patience(20)), 1)
            self.assertIn("/log is missing", wiped.log_text())
            leader.start()
            self.assertEqual(cluster.call("GET", "x"), b"new")


def flip_where(node, mark):
    """Flips a bit of the entry that contains `mark`, in one of the log's table files. Returns the file and the
    place of the bit."""
    for path in log_files(node, "*.sst"):
        with open(path, "rb") as file:
            at = file.read().find(mark)
        if at >= 0:
            flip(path, at)
            return path, at
    raise AssertionError(f"{mark} is in no table file of {node}")


class OnlyCopy(unittest.TestCase):
    """No other node has the data of this one."""

    def damage_one_entry(self, cluster, node):
        """Damages the entry of a key that was overwritten later. Returns what was written, and where the damage
        is."""
        mark = b"MARK" * 500
        cluster.call("SET", "old", mark)
        cluster.call("SET", "old", "new")
        written = write(self, cluster, "a", 300) | {"old": b"new"}
        cluster.wait_caught_up(node)
        make_table_files(node)
        node.kill()
        return written, *flip_where(node, mark)

    def test_a_node_alone_keeps_its_log_when_a_bit_flips(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            written, path, at = self.damage_one_entry(cluster, node)
            size = os.path.getsize(path)
            for _ in range(2):
                before = len(node.log_text())
                node.start()
                node.expected_to_end = True
                self.assertEqual(node.process.wait(timeout=patience(20)), 1)
                self.assertRegex(node.log_text()[before:], "; could not recover entry [0-9]+; this node is the only voter")
                self.assertEqual(os.path.getsize(path), size)
            flip(path, at)  # the data can be read again without this damage
            node.start()
            cluster.wait_all()
            check_everywhere(self, cluster, written)

    def test_a_log_that_the_others_do_not_repair_is_kept(self):
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            _, path, _ = self.damage_one_entry(cluster, node)
            size = os.path.getsize(path)
            cluster.kill_all()
            for other in cluster.nodes:
                other.expected_to_end = other is not node
            node.start()
            until(lambda: "cannot become the leader until it has resynced" in node.log_text(), 20, "the notice")
            until(node.answers, 20, f"{node} answers")
            kept = os.path.join(node.data_dir, "log.damaged")
            self.assertEqual(os.path.getsize(os.path.join(kept, os.path.basename(path))), size)
            node.kill()
            for each in cluster.nodes:
                each.start()
            cluster.wait_all()
            cluster.wait_caught_up(node)
            until(lambda: not os.path.exists(kept), 10, "it is repaired")

    def begin_anew(self, cluster, node, written, report="LOST TO DAMAGE: entry [0-9]+; "):
        """Starts a new cluster with the data that are left on this node."""
        listen = (f"--listen={HOST}:{node.port}", f"--peer_listen={HOST}:{node.peer_port}")
        reported = force(node, *listen)
        self.assertEqual(reported.returncode, 0, reported)
        self.assertRegex(reported.stdout, report)
        self.assertIn("Nothing was changed", reported.stdout)
        self.assertEqual(force(node, *listen).stdout, reported.stdout)
        done = force(node, *listen, "--yes_i_accept_data_loss")
        self.assertEqual(done.returncode, 0, done)
        cluster.known_shard_id = re.search(r"new shard ID +([0-9a-f]{40})", done.stdout).group(1)
        cluster.nodes = [node]
        node.join = True  # it starts without --cluster and --shard_id from now on
        node.arguments = lambda: [one for one in Node.arguments(node) if one != "--join"]
        for _ in range(2):
            node.start()
            cluster.wait_all()
            check_everywhere(self, cluster, written)
            written |= write(self, cluster, "later", 10)
            node.kill()

    def test_a_node_alone_goes_on_with_what_is_left(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            written, _, _ = self.damage_one_entry(cluster, node)
            self.begin_anew(cluster, node, written)

    def test_a_salvaged_log_continues_after_the_newest_intact_snapshot(self):
        with Cluster(1, ["--log_tail_entries=8"]) as cluster:
            node = cluster.nodes[0]
            written = {}
            for name in "xyz":
                written |= write(self, cluster, name, 5)
                newest = save(cluster, node)
            written |= self.damage_one_entry(cluster, node)[0]
            flip(newest, os.path.getsize(newest) // 2)
            self.begin_anew(cluster, node, written)

    def test_a_new_cluster_needs_one_intact_snapshot(self):
        with Cluster(1, ["--log_tail_entries=8"]) as cluster:
            node = cluster.nodes[0]
            written, files = {}, []
            for name in "xyz":
                written |= write(self, cluster, name, 5)
                files.append(save(cluster, node))
            node.kill()
            for path in files[1:]:
                flip(path, os.path.getsize(path) // 2)
            refused = force(node, "--yes_i_accept_data_loss")
            self.assertEqual(refused.returncode, 1, refused)
            self.assertIn("requires a snapshot", refused.stderr)
            flip(files[1], os.path.getsize(files[1]) // 2)
            self.begin_anew(cluster, node, written, "last log index")

    def test_a_node_that_waits_for_a_lost_snapshot_becomes_no_cluster(self):
        with Cluster(3, ["--log_tail_entries=8"]) as cluster:
            node = cluster.followers()[0]
            for name in "xyz":
                write(self, cluster, name, 20)
                save(cluster, node)
            cluster.kill_all()
            for each in cluster.nodes:
                each.expected_to_end = True
            for path in snapshots(node):
                flip(path, os.path.getsize(path) // 2)
            node.start()
            until(lambda: node.raft_if_up().get("raft_repairing") == "1", 20, "it has given up its log")
            node.kill()
            refused = force(node, "--yes_i_accept_data_loss")
            self.assertEqual(refused.returncode, 1, refused)
            self.assertIn("requires a snapshot", refused.stderr)

    def test_a_log_that_was_never_compacted_needs_no_snapshot(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            written = write(self, cluster, "a", 20)
            path = save(cluster, node)
            node.kill()
            flip(path, os.path.getsize(path) // 2)
            self.begin_anew(cluster, node, written, "LOST TO DAMAGE: nothing")

    def test_a_salvage_does_not_reuse_the_log_of_one_that_has_crashed(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            written = write(self, cluster, "a", 20)
            node.kill()
            log = os.path.join(node.data_dir, "log")
            shutil.copytree(log, log + ".rebuilt")
            os.remove(os.path.join(log, "CURRENT"))
            self.begin_anew(cluster, node, written, "DAMAGED")

    def test_the_last_of_three_salvages_its_discarded_log(self):
        with Cluster(3) as cluster:
            node = cluster.followers()[0]
            written, _, _ = self.damage_one_entry(cluster, node)
            cluster.kill_all()
            for each in cluster.nodes:
                each.expected_to_end = True
            node.start()
            until(node.answers, 20, f"{node} answers")
            node.kill()
            self.begin_anew(cluster, node, written)


class SnapshotOfAnotherRelease(unittest.TestCase):
    def test_it_is_not_taken_for_damaged(self):
        with Cluster(1, SNAPSHOTS) as cluster:
            node = cluster.nodes[0]
            written = write(self, cluster, "a", 230)
            newest = save(cluster, node)
            node.kill()
            with open(newest, "rb") as file:
                whole = file.read()
            self.assertEqual(crc64(whole[:-8]).to_bytes(8, "little"), whole[-8:])
            self.assertTrue(whole.startswith(b"REDIS00"))
            other = b"REDIS0099" + b"\xf2" + whole[9:-8]  # a record that this release does not know
            with open(newest, "wb") as file:
                file.write(other + crc64(other).to_bytes(8, "little"))
            for _ in range(2):
                node.start()
                node.expected_to_end = True
                self.assertEqual(node.process.wait(timeout=patience(20)), 1)
                self.assertIn("Run the RaftKV release that wrote the file", node.log_text())
                self.assertTrue(os.path.exists(newest))
            with open(newest, "wb") as file:
                file.write(whole)
            node.start()
            cluster.wait_all()
            check_everywhere(self, cluster, written)
