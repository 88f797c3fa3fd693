"""A node that does not answer in time must not pass for an unsharded cluster."""

import contextlib
import socket
import subprocess
import tempfile
import threading
import unittest

from tests.harness.cluster import CLI, HOST
from tests.harness.firewall import copy, shut_down
from tests.harness.shards import ShardedCluster


def relay_only_the_archiver(listener, node):
    """Closes the connections that ask for the shards: the first one, and those after the backup."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
        listener.accept()[0].close()
        while True:
            near = sockets.enter_context(listener.accept()[0])
            if int(node.raft()["raft_backup_age_seconds"]) >= 0:
                near.close()
                continue
            far = sockets.enter_context(socket.create_connection(node.address))
            for ends in (near, far), (far, near):
                threading.Thread(target=copy, args=ends, daemon=True).start()


class Discovery(unittest.TestCase):
    def test_a_backup_fails_if_the_shards_were_never_listed(self):
        sharded = self.enterContext(ShardedCluster(2, nodes=1))
        archive = self.enterContext(tempfile.TemporaryDirectory())
        listener = self.enterContext(socket.create_server((HOST, 0)))
        self.addCleanup(shut_down, listener)
        threading.Thread(target=relay_only_the_archiver, args=(listener, sharded.shards[1].nodes[0]), daemon=True).start()
        command = [CLI, "backup", "--to", archive, "--nodes", "%s:%d" % listener.getsockname(), "--timeout_ms=30000"]
        done = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done)
        self.assertGreaterEqual(int(sharded.shards[1].nodes[0].raft()["raft_backup_age_seconds"]), 0, "shard 1 was archived")
