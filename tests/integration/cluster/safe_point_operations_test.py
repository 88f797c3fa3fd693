"""The planned operations that safe_point_test.py leaves out also close connections at a safe point."""

import pytest

from tests.harness.cluster import TIME_FACTOR, until
from tests.harness.safe_point import SafePointCase

pytestmark = pytest.mark.long


class OtherOperations(SafePointCase):
    def test_a_transfer_without_io_threads(self):
        self.start(leader=2)
        self.assertEqual(self.check_everywhere(self.transfer), "OK")

    def test_a_return_to_the_preferred_leader(self):
        self.start(flags=[f"--election_timeout_ms={round(300 * TIME_FACTOR)}"])
        self.check_everywhere(lambda: self.follower.call("CONFIG", "SET", "leader_priority", 100))
        self.assertIs(self.cluster.wait_leader(), self.follower)

    @pytest.mark.ci
    def test_the_leader_stops(self):
        self.start()
        self.assertEqual(self.check_everywhere(self.leader.terminate), 0)

    def test_a_failed_transfer_releases_the_clients(self):
        self.start()
        client = self.connect(self.leader.single_port)
        self.follower.pause()
        result = self.pool.submit(self.leader.call, "RAFT.TRANSFER", self.follower.id)
        until(lambda: client.call("INCR", "n") and result.done(), 20, "the transfer is abandoned")
        self.assertIn("this node remains the leader", result.result())
        self.assertEqual(client.call("PING"), "PONG")

    def test_a_single_node_stops(self):
        self.start(nodes=1)
        self.assertEqual(self.check([self.leader.single_port, self.leader.port], self.leader.terminate), 0)

    @pytest.mark.ci
    def test_the_leader_is_removed(self):
        self.start()
        self.assertEqual(self.check_everywhere(lambda: self.cluster.call("RAFT.MEMBERS", "REMOVE", self.leader.id)), "OK")

    def test_a_follower_is_removed(self):
        self.start()
        remove = ("RAFT.MEMBERS", "REMOVE", self.follower.id)
        self.assertEqual(self.check([self.follower.single_port], lambda: self.leader.call(*remove)), "OK")
