"""Nodes with host names. Each has a hosts file of its own, in its own mount namespace."""

import os
import subprocess
import unittest

from tests.harness.cluster import Cluster, patience, until

UNSHARE = ["unshare", "--map-root-user", "--mount"]


class OwnNameIsLoopback(unittest.TestCase):
    """As on a stock Debian, where the hosts file has the line "127.0.1.1 NAME"."""

    def setUp(self):
        if subprocess.run([*UNSHARE, "mount", "--bind", "/etc/hosts", "/etc/hosts"], capture_output=True).returncode:
            self.skipTest("this user can't make a mount namespace")

    def start_kv1(self, address_of_kv2):
        cluster = Cluster(2)
        self.addCleanup(cluster.close)
        cluster.members = ",".join(f"{n.id}@kv{n.id}:{n.port}@kv{n.id}:{n.peer_port}" for n in cluster.nodes)
        hosts = os.path.join(cluster.home, "hosts")
        with open(hosts, "w") as file:
            file.write(f"127.0.1.1 kv1\n{address_of_kv2} kv2\n")
        node = cluster.nodes[0]
        node.host = "kv1"
        server = node.arguments()
        node.arguments = lambda: [*UNSHARE, "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *server]
        return node.start()

    def test_it_is_refused_with_a_member_on_another_machine(self):
        node = self.start_kv1("198.51.100.2")
        self.assertEqual(node.process.wait(patience(20)), os.EX_CONFIG)
        for words in (f"127.0.1.1:{node.peer_port} (kv1)", "node 2 at kv2", "--peer_listen", "/etc/hosts"):
            self.assertIn(words, node.log_tail())
        self.assertFalse(os.path.exists(node.data_dir))

    def test_it_is_logged_with_all_members_on_this_machine(self):
        node = self.start_kv1("127.0.1.2")
        until(lambda: "kv1 resolves to the loopback address 127.0.1.1" in node.log_tail(100), 20, "the warning")
        self.assertIn(f"serves clients on 127.0.1.1:{node.port} (kv1)", node.log_tail(100))
