"""A rolling upgrade of real nodes under writes: forward, back, forward, finish.

The old release is this build, or the program that RAFTKV_OLD_SERVER names. The new one is raftkv-server-next."""

import glob
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from tests.harness.cluster import NEXT_SERVER, ROOT, SERVER, Cluster, Node, newest_cluster_version, patience, until
from tests.harness.load import Load, check_writes

OLD_SERVER = os.environ.get("RAFTKV_OLD_SERVER", SERVER)
NEW_COMMAND = ("NEXT.INCR", "number")


class NodeWithRelease(Node):
    old = True

    def arguments(self):
        return [OLD_SERVER if self.old else NEXT_SERVER, *super().arguments()[1:]]


def cluster_of(nodes, old, flags=()):
    cluster = Cluster(nodes, flags=["--digest_interval_s=1", *flags], spare=1)
    cluster.nodes = [NodeWithRelease(cluster, node.id, node.port, node.home) for node in cluster.nodes]
    for node in cluster.nodes:
        node.old = old
    return cluster


def roll(cluster, nodes, old):
    """Restarts the nodes with the other release. Each one starts from a snapshot of the release before."""
    for node in nodes:
        assert node.call("SAVE", timeout=60) == "OK"
        node.terminate()
        node.old = old
        node.start()
        cluster.wait_caught_up(node)


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=patience(60))


class Upgrade(unittest.TestCase):
    def assert_refuses_new_command(self, cluster):
        for command in NEW_COMMAND, ("EVAL", "return redis.call(unpack(ARGV))", 0, *NEW_COMMAND):
            self.assertRegex(cluster.call(*command), "requires a cluster version newer|unknown command|Unknown Redis command")

    def assert_ends_as_too_old(self, node):
        node.expected_to_end = True
        until(lambda: not node.alive(), 30, f"{node} ends")
        self.assertGreater(node.process.returncode, 0)
        self.assertRegex(node.log_tail(), "version (is )?[0-9]+, but this (node|release) supports only")

    def test_nodes_go_forward_and_back_until_the_upgrade_is_finished(self):
        with cluster_of(3, old=True) as cluster:
            first, *others = cluster.nodes
            self.assertEqual(cluster.call("SET", "number", 6), "OK")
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
                self.assertEqual(cluster.call(*NEW_COMMAND), 7)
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

    def test_a_backup_that_spans_the_upgrade_needs_the_new_release(self):
        with cluster_of(1, old=True) as cluster, tempfile.TemporaryDirectory() as home:
            self.assertEqual(cluster.run_cli("backup", "--to", f"{home}/archive").returncode, 0)
            roll(cluster, cluster.nodes, old=False)
            until(lambda: cluster.run_cli("upgrade", "finish").returncode == 0, 30, "the end of the upgrade")
            self.assertEqual(cluster.call(*NEW_COMMAND), 1)
            # This raftkv-cli is of the old release. It archives the log, so a restore has to replay the upgrade.
            refusal = f"supports only versions up to {newest_cluster_version()}; use a newer release"
            self.assertIn(refusal, cluster.run_cli("backup", "--to", f"{home}/archive").stderr)
            restore = ("--restore", f"from={home}/archive", f"out={home}/out.rdb", "json=true")
            self.assertIn("a newer release is required to replay the log", json.loads(run(SERVER, *restore).stdout)["error"])
            self.assertEqual(json.loads(run(NEXT_SERVER, *restore).stdout)["keys"], 1)

    def test_a_node_that_is_too_old_does_not_become_a_voter(self):
        with cluster_of(1, old=False) as cluster:
            new = NodeWithRelease(cluster, 2, cluster.spare_ports[0], os.path.join(cluster.home, "n2"), join=True)
            self.addCleanup(new.start().kill)
            addresses = [f"{new.host}:{port}" for port in (new.port, new.peer_port)]
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", 2, *addresses), "OK")
            self.assert_ends_as_too_old(new)
            self.assertEqual(cluster.call("SET", "key", "value"), "OK")
            self.assertEqual(cluster.nodes[0].raft()["raft_voters"], "1")

    def test_a_new_release_can_found_a_cluster_that_can_roll_back(self):
        with cluster_of(1, old=False, flags=[f"--max_cluster_version={newest_cluster_version(OLD_SERVER)}"]) as cluster:
            self.assert_refuses_new_command(cluster)
            self.assertEqual(cluster.call("SET", "key", "value"), "OK")
            roll(cluster, cluster.nodes, old=True)
            self.assertEqual(cluster.call("GET", "key"), b"value")


class BuildsBeforeTheFirstRelease(unittest.TestCase):
    """Commands had other effects in them, so their logs are never replayed. Such a build has written the fixtures."""

    FIXTURES = os.path.join(ROOT, "tests", "fixtures", "unreleased")

    def assert_refused(self, result, way_out):
        self.assertNotEqual(result.returncode, 0)
        self.assertRegex(result.stderr, f"pre-release build.*{way_out}.*--import_rdb")

    def test_a_data_directory_is_refused_with_the_way_out(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            node.terminate()
            shutil.copy(os.path.join(self.FIXTURES, "IDENTITY"), node.data_dir)
            node.start().expected_to_end = True
            until(lambda: not node.alive(), 30, "the node ends")
            self.assertRegex(node.log_tail(), "pre-release build.*raftkv-cli export.*--import_rdb")
            out = os.path.join(cluster.home, "out.rdb")
            self.assert_refused(run(SERVER, "--restore", f"from={node.data_dir}", f"out={out}"), "raftkv-cli export")
            self.assert_refused(run(*node.arguments(), "--force_new_cluster"), "raftkv-cli export")

    def test_an_archive_is_refused_with_the_way_out(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        archive = shutil.copytree(os.path.join(self.FIXTURES, "archive"), os.path.join(home, "archive"))
        self.assert_refused(run(SERVER, "--restore", f"from={archive}", f"out={home}/out.rdb"), "raftkv-cli restore")
        self.assert_refused(run(SERVER, "--restore", f"from={archive}", "list=true"), "raftkv-cli restore")

    def test_a_snapshot_is_imported_with_its_users_and_settings(self):
        (snapshot,) = glob.glob(os.path.join(self.FIXTURES, "archive", "*.rdb"))
        with Cluster(1, [f"--import_rdb={snapshot}"]) as cluster:
            self.assertEqual(cluster.call("GET", "key"), b"value")
            self.assertEqual(cluster.call("HEXPIRETIME", "hash", "FIELDS", 1, "field"), [4102444800])
            self.assertEqual(cluster.call("ACL", "DRYRUN", "reader", "GET", "key"), "OK")
            self.assertEqual(cluster.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
