"""The three common recoveries, run as the manual writes them, on the setup of production.md with TLS and two shards.
No command may fail."""

import contextlib
import json
import re
import unittest

import pytest

from tests.harness.archiver import time_between_writes
from tests.harness.cluster import CLI, HOST, SERVER, Cluster, Node, timeout_flags, until
from tests.harness.pages import blocks_of, filled
from tests.harness.shards import ShardedCluster
from tests.integration.operations import recovery_pages_test

pytestmark = pytest.mark.long


class BackupService(Node):
    def __init__(self, site):
        super().__init__(site.cluster, 0, 0, site.home / "backup-host")
        self.site = site

    def arguments(self):
        login = ["env", "RAFTKV_USER=backup", "RAFTKV_PASSWORD=backup", f"RAFTKV_CONFIG={self.cluster.nodes[0].settings}"]
        return [*login, CLI, "backup", "--follow", "--to", self.site.archive]

    def with_io_threads(self, arguments):
        return arguments, None


class TwoShards(recovery_pages_test.Site):
    """Each machine also runs raftkv@2."""

    def __init__(self, stack):
        super().__init__(stack)
        self.second = Cluster(3, password="admin", tls=self.cluster.tls)
        self.second.user = "admin"
        self.second.probe = self.cluster.probe = ("RAFT.SHARD", "STATE")
        users = self.home / "first-users.acl"
        users.write_bytes(b"\n".join(self.cluster.call("ACL", "LIST")) + b"\n")
        for first, node in zip(self.cluster.nodes, self.second.nodes):
            node.settings = first.home / "shard-2.conf"
            node.arguments = lambda node=node: [SERVER, f"--config={node.settings}", *timeout_flags()]
            node.settings.write_text(first.settings.read_text().replace(f"{first.port}.sock", f"{node.port}.sock"))
            self.set(node, f"shard = 2\naclfile = {users}\ncluster = {self.second.members}\ndata_dir = {node.data_dir}\n", without=["standalone_listen"])
        stack.enter_context(self.second)
        self.sharded = ShardedCluster(0)
        self.sharded.shards = {1: self.cluster, 2: self.second}
        self.run("raftkv-cli shards add 10.0.0.1:7002\nraftkv-cli shards rebalance\n")
        for node in self.cluster.nodes:
            self.set(node, "wait_to_join = true\n")
        self.service = BackupService(self).start()
        stack.callback(self.service.kill)

    def node_of(self, machine, unit):
        if unit == "raftkv-backup":
            return self.service
        first = self.machines[machine]
        return self.second.nodes[first.id - 1] if unit == "raftkv@2" else first

    def listens(self, node):
        return isinstance(node, BackupService) or super().listens(node)

    def run(self, commands):
        """Runs them on the first machine."""
        second = self.second.nodes[0]
        examples = {"10.0.0.1:7002": f"{HOST}:{second.port}", "/var/lib/raftkv-shard-2": second.data_dir,
                    "/var/lib/raftkv-backup": self.archive, "/mnt/backups/raftkv": f"{self.home}/$host/copy"}
        return self.shell(self.cluster.nodes[0], commands, examples)

    def wait_archived(self):
        goals = {raft["raft_shard_id"]: int(raft["raft_applied_index"]) for raft in (one.wait_leader().raft() for one in (self.cluster, self.second))}

        def reached():
            listed = json.loads(self.run("raftkv-cli backup list /var/lib/raftkv-backup --json 2>/dev/null || true"))
            ends = {one["shard_id"]: one["periods"][-1]["last"]["index"] for one in listed.get("shards", []) if one.get("periods")}
            return all(ends.get(shard_id, 0) >= index for shard_id, index in goals.items())

        until(reached, 60, "the archive has all writes", 0.5)

    def lose_and_recover(self, nodes, heading):
        self.wait_archived()
        self.lose(*nodes)
        (copy,) = blocks_of("recovery.md", "Copy the archive")
        restore, join = blocks_of("recovery.md", heading)

        def imports(node):
            with open(node.log_path) as log:
                return len(re.findall(r"imported \d+ keys", log.read()))

        before = {node: imports(node) for node in nodes}
        self.run(copy + restore)
        until(lambda: all(imports(node) > before[node] for node in nodes), 60, "the nodes have imported the data", 0.5)
        self.run(join)


class ShardedPages(unittest.TestCase):
    def test_deleted_keys_a_lost_shard_and_two_total_losses(self):
        site = TwoShards(self.enterContext(contextlib.ExitStack()))
        expected = {}

        def write(prefix, value):
            for key in (f"{prefix}:{i}" for i in range(8)):
                self.assertIn(site.sharded.call(*(("SET", key, value) if value else ("DEL", key))), ("OK", 1))
                expected[key] = value

        def check():
            self.assertEqual({key: site.sharded.call("GET", key) for key in expected}, expected)

        write("product", b"first")
        products = dict(expected)
        write("session", b"open")
        moment = time_between_writes(site.cluster)
        write("product", None)
        write("session", None)
        (undo,) = blocks_of("deleted-by-mistake.md", "With shards")
        site.run(filled(undo, {"2026-12-26 14:02:00": moment}))
        expected |= products
        check()

        site.lose_and_recover(site.second.nodes, "When a shard is lost")
        check()
        site.run("raftkv-cli shards --nodes 10.0.0.1:7002")  # with the TLS settings of shard-2.conf
        for value in (b"second", b"third"):
            write("product", value)
            site.lose_and_recover(site.sharded.nodes, "Restoring all shards")
            check()
