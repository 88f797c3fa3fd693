"""A restart after a clean stop replays no long log, and an idle node does not throttle its snapshots."""

import os
import unittest

import pytest

from tests.harness.cluster import TIME_FACTOR, Cluster, until
from tests.harness.wire import ConnectionLost

MIB = 1 << 20


class CleanStop(unittest.TestCase):
    def snapshot_index_after_restart(self, mib_written, stop):
        with Cluster(nodes=1) as cluster:
            node = cluster.wait_leader()
            for _ in range(mib_written):
                self.assertEqual(node.call("SET", "key", "x" * MIB), "OK")
            stop(node)
            node.start()
            until(lambda: node.answers() and cluster.call("STRLEN", "key") == MIB, 20, "the key is back")
            return int(node.raft()["raft_snapshot_index"])

    @pytest.mark.timing
    def test_a_long_log_is_replaced_by_a_snapshot(self):
        self.assertGreater(self.snapshot_index_after_restart(70, lambda node: node.terminate(20)), 70)

    def test_a_short_log_stays(self):
        self.assertEqual(self.snapshot_index_after_restart(2, lambda node: node.terminate()), 0)

    def test_shutdown_nosave_takes_no_snapshot(self):
        def shut_down(node):
            with self.assertRaises(ConnectionLost):
                node.call("SHUTDOWN", "NOSAVE")
            until(lambda: not node.alive(), 20, "the node has exited")

        self.assertEqual(self.snapshot_index_after_restart(70, shut_down), 0)

    @pytest.mark.timing
    def test_a_snapshot_in_progress_is_finished(self):
        with Cluster(nodes=1, flags=["--snapshot_write_bytes=65536"]) as cluster:
            node = cluster.wait_leader()
            for i in range(70):
                self.assertEqual(node.call("SET", f"key:{i % 8}", os.urandom(MIB)), "OK")
            node.call("BGSAVE")  # two minutes at that rate
            until(lambda: int(node.info("persistence")["rdb_bgsave_in_progress"]), 20, "the snapshot has begun")
            node.terminate(20)
            node.start()
            until(lambda: node.answers() and cluster.call("STRLEN", "key:0") == MIB, 20, "the key is back")
            self.assertGreater(int(node.raft()["raft_snapshot_index"]), 70)

    def test_save_on_an_idle_node_ignores_the_rate_limit(self):
        with Cluster(nodes=1, flags=["--snapshot_write_bytes=65536"]) as cluster:
            node = cluster.wait_leader()
            for i in range(16):  # four minutes at that rate
                self.assertEqual(node.call("SET", f"key:{i}", os.urandom(MIB)), "OK")
            self.assertEqual(node.call("SAVE", timeout=30 * TIME_FACTOR), "OK")

    @pytest.mark.timing
    def test_an_idle_node_has_no_rate_limit_by_default(self):
        with Cluster(nodes=1) as cluster:
            node = cluster.wait_leader()
            for i in range(128):  # eight seconds at the default rate
                self.assertEqual(node.call("SETRANGE", f"key:{i}", MIB - 1, "x"), MIB)
            node.call("BGSAVE")
            until(lambda: int(node.raft()["raft_snapshot_index"]) > 128, 4, "the snapshot is written")
