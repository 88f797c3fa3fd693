"""A client meets the same limits whether the main thread, an I/O thread or a follower's proxy serves it."""

import os
import socket
import time
import unittest

from tests.harness.cluster import ALWAYS_IO_THREADS, ONE_LEADER, TIME_FACTOR, Cluster, main, until
from tests.harness.wire import Connection, encode

LIMIT = 32 << 20
VALUE = os.urandom(2_000_000)


class AnyPath:
    """Node 1 has I/O threads, and node 2 has none. `LEADER` leads, and the clients connect to `ENTRY`."""

    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(2, [*ONE_LEADER, f"--maxmemory_clients={LIMIT}"], single=True))
        cls.leader, cls.entry = cluster.nodes[cls.LEADER - 1], cluster.nodes[cls.ENTRY - 1]
        if cluster.wait_leader() is not cls.leader:
            assert cluster.call("RAFT.TRANSFER", cls.leader.id) == "OK"
        assert cluster.call("SET", "value", VALUE) == "OK"

    def connect(self):
        client = self.enterContext(Connection((self.entry.host, self.entry.single_port), 20 * TIME_FACTOR))
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        for _ in range(4):  # a client moves to an I/O thread after a few commands
            self.assertEqual(client.call("PING"), "PONG")
        return client

    def test_a_command_that_registers_too_many_names_is_refused(self):
        names = range(150_000)
        prefixes = [word for name in range(75_000) for word in ("PREFIX", f"{name}:")]
        client = self.connect()
        for words in (["SUBSCRIBE", *names], ["BLPOP", *names, 0], ["WATCH", *names], ["CLIENT", "TRACKING", "ON", "BCAST", *prefixes]):
            self.assertIn("'maxmemory-clients'", str(client.call(*words))[:200], words[0])
        self.assertEqual(client.call("WATCH", *range(10_000)), "OK")

    def test_unread_replies_are_counted_or_shared(self):
        clients = [self.connect() for _ in range(200)]
        before = self.entry.resident_bytes()
        for client in clients:
            client.socket.sendall(encode("GET", "value") * 6)

        sent_mib = [None]

        def has_stalled():
            sent_mib.append(int(self.leader.info("stats")["total_net_output_bytes"]) >> 20)
            return sent_mib[-1] == sent_mib[-2]

        until(has_stalled, 60, "no more replies are sent", pause=0.5)
        if TIME_FACTOR == 1:  # sanitizers keep freed memory
            self.assertLess(self.entry.resident_bytes() - before, 3 * LIMIT)

    def test_a_slow_client_gets_its_last_reply_after_quit(self):
        client = self.connect()
        client.socket.sendall(encode("GET", "value") * 3 + encode("QUIT"))
        received = 0
        while data := client.socket.recv(64 << 10):
            received += len(data)
            time.sleep(0.02)
        self.assertEqual(received, 3 * len(b"$2000000\r\n" + VALUE + b"\r\n") + len(b"+OK\r\n"))


@unittest.skipIf(ALWAYS_IO_THREADS in os.environ, "all nodes have I/O threads")
class MainThread(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 2, 2


class IoThread(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 1, 1


class Proxy(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 2, 1


if __name__ == "__main__":
    main()
