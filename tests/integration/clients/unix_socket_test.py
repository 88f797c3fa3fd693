"""--unixsocket: the standalone port as a Unix socket, and the lifecycle of its file."""

import os
import stat
import subprocess
import tempfile
import unittest

import redis

from tests.harness.cluster import ONE_LEADER, TIME_FACTOR, Cluster, patience
from tests.harness.wire import Connection


class UnixSocket(unittest.TestCase):
    def setUp(self):
        # Not in the cluster's folder, whose path may be too long for a socket.
        folder = tempfile.TemporaryDirectory(dir="/tmp")
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def cluster(self, nodes, flags=()):
        cluster = Cluster(nodes, flags)
        for node in cluster.nodes:
            # As long as a path may be, so that it must also fit into the hello of a relayed client.
            node.path = os.path.join(self.folder, str(node.id)).ljust(107, "s")
            node.flags.append(f"--unixsocket={node.path}")
        return cluster

    def test_each_node_acts_as_a_standalone_redis_also_after_a_leader_change(self):
        with self.cluster(2, ["--unixsocketperm=640", *ONE_LEADER]) as cluster:
            for count, node in enumerate(cluster.nodes, 1):
                client = redis.Redis(unix_socket_path=node.path)
                self.assertEqual(client.incr("n"), count)
                self.assertEqual(client.info("server")["redis_mode"], "standalone")
                own = client.client_info()
                self.assertEqual((own["addr"], own["laddr"], own["flags"]), (f"{node.path}:0", f"{node.path}:0", "U"))
                self.assertEqual(stat.S_IMODE(os.stat(node.path).st_mode), 0o640)
                self.assertEqual(node.call("CONFIG", "GET", "unixsocketperm"), [b"unixsocketperm", b"640"])
                self.assertEqual(node.call("CONFIG", "GET", "unixsocket")[1].decode(), node.path)
            leader = cluster.wait_leader()
            with Connection(leader.path) as before:
                self.assertEqual(before.call("GET", "n"), b"2")
                self.assertEqual(leader.call("RAFT.TRANSFER"), "OK")
                self.assertTrue(before.closed_within(20 * TIME_FACTOR))
            self.assertEqual(redis.Redis(unix_socket_path=leader.path).get("n"), b"2")

    def test_only_a_stale_socket_is_replaced_and_a_clean_shutdown_removes_the_file(self):
        with self.cluster(1) as cluster:
            node = cluster.nodes[0]

            def error_of_second_node(path):
                other = Cluster(1, [f"--unixsocket={path}"])
                self.addCleanup(other.close)
                ended = subprocess.run(other.nodes[0].arguments(), capture_output=True, text=True, timeout=patience(60))
                self.assertEqual(ended.returncode, 1)
                return ended.stderr

            self.assertIn("another process is listening on this path", error_of_second_node(node.path))
            self.assertIn("longer than 107 bytes", error_of_second_node(node.path + "s"))
            precious = os.path.join(self.folder, "precious")
            open(precious, "w").close()
            self.assertIn("not a socket", error_of_second_node(precious))
            self.assertTrue(os.path.isfile(precious))

            node.kill()
            self.assertTrue(os.path.exists(node.path))
            node.start()
            cluster.wait_all()
            self.assertTrue(redis.Redis(unix_socket_path=node.path).ping())
            self.assertEqual(node.terminate(), 0)
            self.assertFalse(os.path.exists(node.path))
