"""A quorum with slow disks can elect a leader and transfer leadership."""

import contextlib
import tempfile
import threading
import unittest

import pytest

from tests.chaos.chaos_cluster import ChaosCluster, Proxy
from tests.harness.cluster import TIME_FACTOR, until
from tests.harness.wire import ConnectionLost


@contextlib.contextmanager
def faulty_cluster(nodes=3, flags=(), own_disks=False):
    with tempfile.TemporaryDirectory() as home, ChaosCluster(nodes, flags, home, Proxy(1), own_disks) as cluster:
        yield cluster
        for node in cluster.nodes:
            assert not node.sanitizer_report(), node.sanitizer_report()
            assert node.alive() or node.expected_to_end, node.log_tail()


@contextlib.contextmanager
def repeating(action, pause):
    """Calls `action` again and again in another thread."""
    stop = threading.Event()

    def run():
        while not stop.wait(pause):
            action()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def serves(cluster):
    """Whether some node completes a write and a read."""
    for node in cluster.nodes:
        with contextlib.suppress(OSError, ConnectionLost):
            if node.call("SET", "k", "v") == "OK" and node.call("GET", "k") == b"v":
                return True
    return False


@pytest.mark.timing  # the syncs must exceed the election timeout, but a stall that long would abort the transfer
class SlowDisks(unittest.TestCase):
    def test_the_clients_of_a_sole_voter_wait_for_its_disk(self):
        with faulty_cluster(1, ["--disk_stall_ms=100", "--election_timeout_ms=400"]) as cluster:
            node = cluster.wait_leader()
            self.assertEqual(cluster.call("SET", "n", 0), "OK")
            term = node.raft()["raft_term"]
            node.delay_syncs(2)
            with node.connect() as writer, node.connect() as reader:
                writer.send("INCR", "n")
                while (seen := reader.call("GET", "n")) == b"0":
                    pass
                self.assertEqual([seen, writer.read()], [b"1", 1])
            node.delay_syncs(0)
            self.assertEqual(node.raft()["raft_term"], term)

    def test_leadership_moves_on_request_and_after_a_crash(self):
        with faulty_cluster() as cluster, repeating(lambda: serves(cluster), 0.02):
            leader, (target, _) = cluster.wait_leader(), cluster.followers()
            for node in cluster.followers():
                node.delay_syncs(0.9 * TIME_FACTOR)
            self.assertEqual(leader.call("SET", "before", 1), "OK")
            self.assertEqual(leader.call("RAFT.TRANSFER", target.id), "OK")
            self.assertEqual(target.raft()["raft_role"], "leader")
            target.kill()
            until(lambda: serves(cluster), 20, "the survivors serve")
            self.assertEqual(cluster.call("GET", "before"), b"1")
