"""Clients that are in the middle of a transaction or pipeline when planned work begins."""

import concurrent.futures
import contextlib
import select
import time
import unittest

from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, patience, until
from tests.harness.wire import Connection, ConnectionLost, encode

TIMEOUT_S = 5  # so that a test which is descheduled for a moment does not count as silent


class SafePointCase(unittest.TestCase):
    def start(self, nodes=3, timeout_s=TIMEOUT_S, flags=(), tls=None, leader=1):
        """Node 1 has I/O threads, and node 2 has none."""
        flags = [f"--election_timeout_ms={round(1000 * TIME_FACTOR)}", f"--safe_point_timeout_ms={round(timeout_s * 1000)}", *flags]
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(16))
        self.cluster = self.enterContext(Cluster(nodes, flags, sentinel=True, tls=tls))
        until(lambda: self.cluster.call("RAFT.TRANSFER", leader) == "OK", 20, f"node {leader} leads")
        self.leader = self.cluster.wait_all()
        self.follower = self.cluster.nodes[-1]

    def connect(self, port):
        client = self.enterContext(Connection((HOST, port), patience(20), self.cluster.tls))
        for _ in range(4):  # moves the connection to an I/O thread
            self.assertEqual(client.call("PING"), "PONG")
        return client

    @staticmethod
    def send_pipelines(client, key):
        """Sends each pipeline in pieces, as redis-py does. Returns the number of replies before the connection was closed."""
        replies = 0
        with contextlib.suppress(ConnectionLost, OSError):
            while True:
                for _ in range(10):
                    client.send("INCR", key)
                    time.sleep(0.002)
                for _ in range(10):
                    replies = client.read()
        return replies

    @staticmethod
    def await_safe_point_search(client):
        """Returns when a reply is withheld, or the connection is held or closed."""

        def is_delayed():
            client.send("UNWATCH")  # a held connection would still answer PING
            return not select.select([client.socket], [], [], TIMEOUT_S / 20)[0] or client.read() != "OK"

        with contextlib.suppress(ConnectionLost):
            until(is_delayed, 60, "the planned work begins")

    def check(self, ports, work):
        """Runs `work` while clients at each port are in the middle of something. Returns its result."""
        unfinished = []
        for port in ports:
            watching, queueing, sending = (self.connect(port) for _ in range(3))
            self.assertEqual(watching.call("WATCH", f"watched:{port}"), "OK")
            self.assertEqual(queueing.call("MULTI"), "OK")
            sending.send_raw(encode("SET", "split", 1)[:-3])
            unfinished.append((port, watching, queueing, sending))
        pipelines = {port: self.pool.submit(self.send_pipelines, self.connect(port), port) for port in ports}
        probe, reader, writer = (self.connect(ports[0]) for _ in range(3))
        result = self.pool.submit(work)
        self.await_safe_point_search(probe)
        time.sleep(TIMEOUT_S / 10)  # the applications are silent for longer than the end of a pipeline takes to detect
        # A transaction may depend on reads on another connection. A pipeline with a write must not begin.
        self.assertEqual(reader.pipeline([("PING",), ("GET", "late")]), ["PONG", None])
        writer.send_raw(encode("GET", "late") + encode("SET", "late", 1))
        self.assertEqual(reader.call("EXISTS", "late"), 0)
        for port, watching, queueing, sending in unfinished:
            self.assertIsInstance(watching.call("DBSIZE"), int)
            self.assertEqual(watching.call("MULTI"), "OK")
            for client in (watching, queueing):
                self.assertEqual(client.call("SET", "committed", port), "QUEUED")
                client.send("EXEC")
            sending.send_raw(b"1\r\n")
        for _, *clients in unfinished:
            self.assertEqual([client.read() for client in clients], [["OK"], ["OK"], "OK"])
        for _, *clients in unfinished:
            for client in clients:
                with client, self.assertRaises((ConnectionLost, OSError)):
                    client.call("SET", "late", 1)
        with reader, writer, self.assertRaises((ConnectionLost, OSError)):
            writer.read()
        outcome = result.result()
        if not any(node.alive() for node in self.cluster.nodes):
            self.cluster.start()
        self.assertIsNone(self.cluster.call("GET", "late"))
        for port, replies in pipelines.items():
            self.assertEqual(replies.result() % 10, 0, "a pipeline was cut")
            self.assertEqual(int(self.cluster.call("GET", port) or 0), replies.result())
        return outcome

    def check_everywhere(self, work):
        return self.check([self.leader.single_port, self.follower.single_port], work)

    def transfer(self):
        return self.leader.call("RAFT.TRANSFER")
