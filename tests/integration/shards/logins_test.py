"""A shard that is behind, or has not joined, may accept a revoked password. That login ends when it catches up."""

import unittest

from tests.harness.cluster import patience, until
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection, ConnectionLost

ALL = ("~*", "&*", "+@all")


def is_closed(connection):
    try:
        connection.call("PING")
    except (ConnectionLost, ConnectionError):
        return True
    return False


class Logins(unittest.TestCase):
    def connect(self, node):
        return self.enterContext(Connection(node.address, patience(10)))

    def log_in(self, node, password):
        connection = self.connect(node)
        self.assertEqual(connection.call("AUTH", "admin", password), "OK")
        return connection

    def test_a_shard_that_starts_alone_serves_an_old_password_until_it_catches_up(self):
        sharded = self.enterContext(ShardedCluster(1, nodes=1))
        first, second = sharded.shards[1], sharded.start_shard(2, nodes=3)
        sharded.create()
        key = sharded.key_of(2)
        self.assertEqual(first.call("ACL", "SETUSER", "admin", "on", ">old", ">kept", *ALL), "OK")
        second.kill_all()
        self.assertEqual(first.nodes[0].call("ACL", "SETUSER", "admin", "<old").code, "UNKNOWN")
        first.kill_all()
        second.start()
        leader = second.wait_leader(agreed=True)
        for node in second.followers():
            second.wait_caught_up(node)
        revoked = {node: self.log_in(node, "old") for node in second.nodes}
        entitled = {node: self.log_in(node, "kept") for node in second.nodes}
        self.assertEqual(revoked[leader].call("SET", key, 1), "OK")

        first.start()
        for node, connection in revoked.items():
            until(lambda c=connection: is_closed(c), 20, f"{node} closes the connection")
        self.assertFalse(any(map(is_closed, entitled.values())))
        self.assertEqual(entitled[leader].call("ACL", "SETUSER", "admin", "resetpass", ">new"), "OK")
        self.assertFalse(is_closed(entitled[leader]))

    def test_a_client_without_the_password_is_closed_when_its_cluster_joins(self):
        sharded = self.enterContext(ShardedCluster(1, nodes=1))
        first, second = sharded.shards[1], sharded.start_shard(2)
        stranger = self.connect(second.nodes[0])
        self.assertEqual(stranger.call("PING"), "PONG")
        address = sharded.address_of(2)
        self.assertEqual(first.call("CONFIG", "SET", "requirepass", "secret"), "OK")
        first.password = "secret"
        sharded.change("add", address, "--force")
        until(lambda: is_closed(stranger), 20, "the new shard closes the connection")
