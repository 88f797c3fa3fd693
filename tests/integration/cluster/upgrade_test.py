"""A rolling upgrade of real nodes under writes: forward, back, forward, finish.

The old release is this build with --max_cluster_version=1, or the program that RAFTKV_OLD_SERVER names."""

import json
import os
import unittest

from tests.harness.cluster import Cluster, Node, main, until
from tests.harness.load import Load, check_writes

OLD_SERVER = os.environ.get("RAFTKV_OLD_SERVER")
NEW_COMMAND = ("HGETDEL", "hash", "FIELDS", 1, "field")


class NodeWithRelease(Node):
    old = True

    def arguments(self):
        program, *flags = super().arguments()
        if not self.old:
            return [program, *flags]
        return [OLD_SERVER, *flags] if OLD_SERVER else [program, *flags, "--max_cluster_version=1"]


def old_cluster():
    cluster = Cluster(3, flags=["--digest_interval=1"], spare=1)
    cluster.nodes = [NodeWithRelease(cluster, node.id, node.port, node.home) for node in cluster.nodes]
    return cluster


def roll(cluster, nodes, old):
    """Restarts the nodes with the other release. Each one starts from a snapshot of the release before."""
    for node in nodes:
        assert node.call("SAVE", timeout=60) == "OK"
        node.terminate()
        node.old = old
        node.start()
        cluster.wait_caught_up(node)


class Upgrade(unittest.TestCase):
    def assert_refuses_new_command(self, cluster):
        self.assertRegex(cluster.call(*NEW_COMMAND), "needs a newer cluster version|unknown command")

    def assert_ends_as_too_old(self, node):
        node.expected_to_end = True
        until(lambda: not node.alive(), 30, f"{node} ends")
        self.assertGreater(node.process.returncode, 0)
        self.assertRegex(node.log_tail(), "version [0-9]+, but this (node|release) supports only")

    def test_nodes_go_forward_and_back_until_the_upgrade_is_finished(self):
        with old_cluster() as cluster:
            first, *others = cluster.nodes
            self.assertEqual(cluster.call("HSET", "hash", "field", "value"), 1)
            with Load(cluster, writers=1, depth=1) as load:
                roll(cluster, others, old=False)
                self.assert_refuses_new_command(cluster)
                until(lambda: "node 1 supports only" in cluster.run_cli("upgrade", "finish").stderr, 30, "a refusal")
                roll(cluster, others[:1], old=True)
                roll(cluster, [first, others[0]], old=False)
                self.assert_refuses_new_command(cluster)
                for command in "doctor", "status":
                    until(lambda: "upgrade is unfinished" in cluster.run_cli(command).stdout, 30, command)
                until(lambda: cluster.run_cli("upgrade", "finish").returncode == 0, 30, "the end of the upgrade")
                self.assertEqual(cluster.call(*NEW_COMMAND), [b"value"])
                records = load.finish()
            check_writes(self, cluster, records)
            self.assertEqual(cluster.call("SET", "after", "the upgrade"), "OK")
            cluster.wait_compared(30)
            self.assertFalse(json.loads(cluster.run_cli("upgrade", "status", "--json").stdout)["unfinished"])
            self.assertNotIn("unfinished", cluster.run_cli("doctor").stdout)

            first.terminate()
            first.old = True
            self.assert_ends_as_too_old(first.start())
            first.old = False
            cluster.wait_caught_up(first.start())
            fields = first.raft()
            self.assertEqual(fields["raft_cluster_version"], fields["raft_cluster_version_supported"])

    def test_a_node_that_is_too_old_does_not_become_a_voter(self):
        with Cluster(1, spare=1) as cluster:
            new = NodeWithRelease(cluster, 2, cluster.spare_ports[0], os.path.join(cluster.home, "n2"), join=True)
            self.addCleanup(new.start().kill)
            addresses = [f"{new.host}:{port}" for port in (new.port, new.peer_port)]
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", 2, *addresses), "OK")
            self.assert_ends_as_too_old(new)
            self.assertEqual(cluster.call("SET", "key", "value"), "OK")
            self.assertEqual(cluster.nodes[0].raft()["raft_voters"], "1")

    def test_a_data_directory_from_before_the_first_release_is_refused_with_instructions(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            node.terminate()
            with open(os.path.join(node.data_dir, "IDENTITY"), "r+") as file:
                file.write("raftkv data directory 1")
            node.start().expected_to_end = True
            until(lambda: not node.alive(), 30, "the node ends")
            self.assertIn("raftkv-cli export", node.log_tail())


if __name__ == "__main__":
    main()
