"""No reply leaves the leader before a quorum has synced the write, or confirmed the leadership for a read."""

import select
import unittest

import pytest

from tests.harness.cluster import Cluster, until
from tests.harness.wire import ErrorReply
from tests.integration.cluster.slow_disks_test import faulty_cluster

pytestmark = pytest.mark.quick

FOREVER_S = 3600


class Quorum(unittest.TestCase):
    def assert_write_waits_for_a_sync(self, cluster, stalled):
        """The write must be acknowledged as soon as one of the `stalled` nodes syncs again, and no sooner."""
        leader = cluster.wait_leader()
        self.assertEqual(leader.call("SET", "k", "old"), "OK")
        for node in stalled:
            cluster.wait_caught_up(node)
        index = int(leader.raft()["raft_last_index"])
        for node in stalled:
            node.delay_syncs(FOREVER_S)
        with leader.connect() as writer, leader.connect() as reader:
            writer.send("SET", "k", "new")
            until(lambda: "calls=2," in leader.info("commandstats")["cmdstat_set"], 10, "the leader has executed the write")
            until(lambda: int(stalled[0].raft()["raft_last_index"]) > index, 10, "the entry has arrived")
            reader.send("GET", "k")
            self.assertEqual(select.select([writer.socket, reader.socket], [], [], 1)[0], [], "a reply preceded the sync")
            stalled[0].delay_syncs(0)
            self.assertEqual((writer.read(), reader.read()), ("OK", b"new"))

    def test_a_single_node_replies_only_after_its_fsync(self):
        with faulty_cluster(1) as cluster:
            self.assert_write_waits_for_a_sync(cluster, cluster.nodes)

    def test_the_fsync_of_the_leader_alone_is_not_enough(self):
        with faulty_cluster() as cluster:
            self.assert_write_waits_for_a_sync(cluster, cluster.followers())

    def test_the_leader_counts_only_after_its_own_fsync(self):
        with faulty_cluster() as cluster:
            self.assert_write_waits_for_a_sync(cluster, [cluster.wait_leader(), cluster.followers()[0]])

    def test_a_leader_that_may_have_been_deposed_answers_no_read(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_leader()
            self.assertEqual(leader.call("SET", "k", "v"), "OK")
            for node in cluster.followers():
                node.pause()
            reply = leader.call("GET", "k")
            self.assertIsInstance(reply, ErrorReply)
            self.assertTrue(reply.definite, reply)
