"""I/O threads. All other tests with several nodes run with them on some of the nodes."""

import os
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import ALWAYS_IO_THREADS, ONE_LEADER, Cluster, until
from tests.harness.wire import Connection, ConnectionLost

CLIENTS = 16


def writes_by_thread(node):
    """The number of system calls with which each I/O thread has written, by thread id."""
    counts = {}
    for task in Path(f"/proc/{node.process.pid}/task").iterdir():
        try:
            name, counters = (task / "comm").read_text().strip(), (task / "io").read_text()
        except (FileNotFoundError, ProcessLookupError):  # a thread that has ended
            continue
        if name.startswith("io-"):
            counts[int(task.name)] = int(dict(line.split(": ") for line in counters.splitlines())["syscw"])
    return counts


class IoThreads(unittest.TestCase):
    @unittest.skipIf(ALWAYS_IO_THREADS in os.environ, "not applicable: all nodes have I/O threads")
    def test_a_default_test_cluster_has_nodes_with_and_without_io_threads_and_each_can_lead(self):
        cluster = self.enterContext(Cluster(3, ONE_LEADER))
        self.assertEqual([node.info("server")["io_threads_active"] for node in cluster.nodes], ["1", "0", "1"])
        for count, node in enumerate(cluster.nodes, 1):
            if cluster.wait_leader() is not node:
                self.assertEqual(cluster.call("RAFT.TRANSFER", node.id), "OK")
            until(lambda node=node: cluster.wait_leader() is node, 10, f"{node} leads")
            self.assertEqual(node.call("INCR", "leaders"), count)

    @pytest.mark.quick
    def test_plain_and_tls_clients_are_served_by_all_threads_until_the_node_stops(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        flags = [*authority.server_flags(authority.issue("node"), "allow"), *ONE_LEADER, "--io_threads=3"]
        node = self.enterContext(Cluster(1, flags)).wait_leader()
        self.assertEqual(node.call("CONFIG", "GET", "io-threads"), [b"io-threads", b"3"])
        self.assertEqual(node.info("server")["io_threads_active"], "1")
        contexts = (None, authority.context(authority.issue("client")))
        address = (node.host, node.port)
        clients = [self.enterContext(Connection(address, 60, contexts[number % 2])) for number in range(CLIENTS)]

        # A message makes one turn serve all of them, and they move in the third such turn.
        for client in clients:
            self.assertEqual(client.call("SUBSCRIBE", "all"), [b"subscribe", b"all", 1])
        for _ in range(3):
            self.assertEqual(node.call("PUBLISH", "all", "go"), CLIENTS)
            self.assertEqual([client.read() for client in clients], [[b"message", b"all", b"go"]] * CLIENTS)
        for client in clients:
            self.assertEqual(client.call("RESET"), "RESET")

        before = writes_by_thread(node)
        self.assertEqual(len(before), 2)
        value = os.urandom(1_500_000)
        for client in clients[:4]:
            self.assertTrue(client.call("SET", "large", value) == "OK" and client.call("GET", "large") == value)
        for number, client in enumerate(clients * 10):
            self.assertEqual(client.call("INCR", "n"), number + 1)
        until(lambda: all(writes_by_thread(node)[tid] >= count + 5 * CLIENTS for tid, count in before.items()), 10, "they wrote")
        if os.sched_getscheduler(0) == os.SCHED_OTHER:
            self.assertEqual([os.sched_getscheduler(thread) for thread in before], [os.SCHED_BATCH] * 2)

        self.assertEqual(node.terminate(), 0)
        for client in clients:
            with self.assertRaises(ConnectionLost):
                client.read()
