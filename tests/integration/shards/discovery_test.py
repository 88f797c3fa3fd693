"""A node that does not answer in time must not pass for an unsharded cluster."""

import contextlib
import itertools
import json
import socket
import subprocess
import tempfile
import threading
import unittest

from tests.harness.cluster import CLI, HOST
from tests.harness.firewall import copy, shut_down
from tests.harness.shards import ShardedCluster


def relay(listener, node, failures):
    with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
        for _ in failures:
            listener.accept()[0].close()
        while True:
            near = sockets.enter_context(listener.accept()[0])
            far = sockets.enter_context(socket.create_connection(node.address))
            for ends in (near, far), (far, near):
                threading.Thread(target=copy, args=ends, daemon=True).start()


class Discovery(unittest.TestCase):
    def setUp(self):
        self.sharded = self.enterContext(ShardedCluster(2, nodes=1))
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def run_cli(self, *args, failures=range(3), timeout_ms=60_000):
        """Runs the CLI against shard 2, whose first connections fail."""
        listener = self.enterContext(socket.create_server((HOST, 0)))
        self.addCleanup(shut_down, listener)
        threading.Thread(target=relay, args=(listener, self.sharded.shards[2].nodes[0], failures), daemon=True).start()
        command = [CLI, *args, "--json", "--nodes=%s:%d" % listener.getsockname(), f"--timeout_ms={timeout_ms}"]
        return subprocess.run(command, capture_output=True, text=True)

    def commands_for_all_shards(self):
        archive = f"{self.folder}/archive"
        yield "upgrade", "status"
        yield "upgrade", "finish"
        yield "export", "--out", f"{self.folder}/dump.rdb"
        yield "backup", "--to", archive, "--dry_run"
        yield "backup", "expect", "--to", archive
        yield "backup", "--to", archive
        yield "backup", "verify", "--from", archive
        yield "backup", "end", "--to", archive

    def test_each_command_waits_until_the_shards_are_listed(self):
        for command in self.commands_for_all_shards():
            done = self.run_cli(*command)
            self.assertEqual(done.returncode, 0, done)
            self.assertCountEqual([shard["shard"] for shard in json.loads(done.stdout).get("shards", [])], [1, 2], done)
        self.assertEqual(self.run_cli("members", "list", "--shard=1").returncode, 0)
        self.assertIn("on shard 1 last", self.run_cli("upgrade", "finish", "--shard=1").stdout)

    def test_an_import_reaches_the_other_shard(self):
        key, dump = self.sharded.key_of(1), f"{self.folder}/dump.rdb"
        self.assertEqual(self.sharded.call("SET", key, "v"), "OK")
        self.assertEqual(self.run_cli("export", "--shard=1", "--out", dump).returncode, 0)
        self.assertEqual(self.sharded.call("DEL", key), 1)
        done = self.run_cli("import", dump)
        self.assertEqual((done.returncode, self.sharded.call("GET", key)), (0, b"v"), done)

    def test_each_command_fails_if_the_shards_are_never_listed(self):
        for command in self.commands_for_all_shards():
            done = self.run_cli(*command, failures=itertools.count(), timeout_ms=300)
            self.assertEqual(done.returncode, 1, done)
            self.assertIn("no node is reachable", done.stdout)
