"""A client meets the same limits whether the main thread, an I/O thread or a follower's proxy serves it."""

import concurrent.futures
import os
import select
import socket
import tempfile
import time
import unittest

from tests.harness.certificates import Authority
from tests.harness.cluster import ALWAYS_IO_THREADS, ONE_LEADER, SANITIZED, TIME_FACTOR, Cluster, patience, until
from tests.harness.wire import Connection, encode

LIMIT = 32 << 20
PASSWORD = "password-of-the-paths"
VALUE = os.urandom(2_000_000)


class AnyPath:
    """Node 1 has I/O threads, and node 2 has none. `LEADER` leads, and the clients connect to `ENTRY`."""

    @classmethod
    def setUpClass(cls):
        cls.authority = Authority(cls.enterClassContext(tempfile.TemporaryDirectory()))
        tls = cls.authority.server_flags(cls.authority.issue("node"), "allow")
        flags = [*ONE_LEADER, *tls, "--tls_auth_clients=no", "--enable_debug_command=yes", f"--maxmemory_clients={LIMIT}"]
        cluster = cls.enterClassContext(Cluster(2, flags, password=PASSWORD, single=True))
        cls.leader, cls.entry = cluster.nodes[cls.LEADER - 1], cluster.nodes[cls.ENTRY - 1]
        if cluster.wait_leader() is not cls.leader:
            assert cluster.call("RAFT.TRANSFER", cls.leader.id) == "OK"
        assert cluster.call("SET", "value", VALUE) == "OK"

    def connect_as_stranger(self, tls=None):
        return self.enterContext(Connection((self.entry.host, self.entry.single_port), patience(20), tls))

    def connect(self, tls=None, receive_buffer=64 << 10):
        client = self.connect_as_stranger(tls)
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.assertEqual(client.call("AUTH", PASSWORD), "OK")
        for _ in range(4):  # a client moves to an I/O thread after a few commands
            self.assertEqual(client.call("PING"), "PONG")
        return client

    def test_a_stranger_may_not_send_a_large_request(self):
        former_user = self.connect()
        self.assertEqual(former_user.call("RESET"), "RESET")
        for stranger in (self.connect_as_stranger(), self.connect_as_stranger(self.authority.context()), former_user):
            stranger.send_raw(b"*2\r\n$4\r\nECHO\r\n$100000\r\n")
            self.assertEqual(stranger.read(), "ERR Protocol error: unauthenticated bulk length")
            self.assertTrue(stranger.closed_within(5 * TIME_FACTOR))

    def test_a_protocol_error_follows_the_replies_and_ends_the_connection(self):
        client = self.connect()
        client.send_raw(encode("GET", "value") + b"*1\r\n?\r\n" + encode("PING"))
        self.assertEqual(client.read(), VALUE)
        self.assertEqual(client.read(), "ERR Protocol error: expected '$', got '?'")
        self.assertTrue(client.closed_within(5 * TIME_FACTOR))

    def test_large_replies_pass_in_few_turns(self):
        """Counts turns by the slow commands of another client, because a rate would depend on the machine."""
        readers = [self.connect(receive_buffer=4 << 20) for _ in range(10)]
        busy = self.enterContext(self.leader.connect(20 * TIME_FACTOR))
        slow_command = encode("DEBUG", "BLOCK", 0.03 * TIME_FACTOR) + encode("INCR", "turns")
        total, ahead = 150, 20

        def keep_busy():
            """Sends only a few commands ahead, so that few turns pass while this process or a follower stalls."""
            for number in range(total):
                busy.read()
                busy.read()
                if number + ahead < total:
                    busy.send_raw(slow_command)

        with concurrent.futures.ThreadPoolExecutor(len(readers) + 1) as pool:
            busy.send_raw(slow_command * ahead)
            load = pool.submit(keep_busy)
            before = int(readers[0].call("GET", "turns") or 0)
            for reader in readers:
                reader.send("GET", "value")
            self.assertEqual(set(pool.map(Connection.read, readers)), {VALUE})
            self.assertLess(int(readers[0].call("GET", "turns")) - before, 90)
            load.result()

    def test_a_subscriber_that_reads_at_once_keeps_up_with_many_publishers(self):
        """One thread serves all sockets, and the subscriber first. So the subscriber is never the slower side."""
        subscriber = self.connect(receive_buffer=4 << 20)
        subscriber.call("SUBSCRIBE", "news")
        text, times = bytes(500_000), 40
        publishers = {self.connect().socket: times for _ in range(6)}
        missing = len(publishers) * times * len(encode("message", "news", text))
        ready, buffer = list(publishers), bytearray(4 << 20)
        while missing:
            for publisher in ready:
                if publishers[publisher]:
                    publishers[publisher] -= 1
                    publisher.sendall(encode("PUBLISH", "news", text))
            ready, _, _ = select.select([subscriber.socket, *publishers], [], [], 20 * TIME_FACTOR)
            self.assertTrue(ready, "nothing arrives")
            while select.select([subscriber.socket], [], [], 0)[0]:
                received = subscriber.socket.recv_into(buffer)
                self.assertNotEqual(received, 0, "the subscriber was disconnected")
                missing -= received
            ready = [publisher for publisher in ready if publisher in publishers and publisher.recv(100)]

    def test_a_command_that_registers_too_many_names_is_refused(self):
        names = range(250_000)
        prefixes = [word for name in range(150_000) for word in ("PREFIX", f"{name}:")]
        for words in (["SUBSCRIBE", *names], ["CLIENT", "TRACKING", "ON", "BCAST", *prefixes]):
            client = self.connect()
            self.assertIn("'maxmemory-clients'", str(client.call(*words))[:200], words[0])
            self.assertTrue(client.closed_within(5 * TIME_FACTOR))
        client = self.connect()
        for words in (["BLPOP", *names, 0], ["WATCH", *range(400_000)]):
            self.assertIn("'maxmemory-clients'", str(client.call(*words))[:200], words[0])
        self.assertEqual(client.call("WATCH", *range(10_000)), "OK")

    def test_a_short_request_for_a_huge_reply_is_refused(self):
        client = self.connect()
        self.assertIn("'maxmemory-clients'", str(client.call("COMMAND", "DOCS", *["client"] * 10_000))[:200])
        self.assertEqual(client.call("PING"), "PONG")

    @unittest.skipIf(SANITIZED, "not applicable: only jemalloc tells what OpenSSL allocates")
    def test_an_incomplete_tls_record_is_counted(self):
        def counted():
            return int(self.leader.info("memory")["mem_clients_normal"])

        clients = [self.connect(self.authority.context()) for _ in range(100)]
        for client in clients:
            os.write(client.socket.fileno(), b"\x17\x03\x03\x40\x00" + bytes(16_000))
        until(lambda: counted() > len(clients) * 16_000, 10, "the records are counted")
        for client in clients:
            client.close()
        until(lambda: counted() < len(clients) * 16_000, 10, "they are freed")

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
        if not SANITIZED:  # sanitizers keep freed memory
            self.assertLess(self.entry.resident_bytes() - before, 3 * LIMIT)

    def test_a_slow_client_gets_its_last_reply_after_quit(self):
        client = self.connect()
        client.socket.sendall(encode("GET", "value") * 3 + encode("QUIT"))
        received = 0
        while data := client.socket.recv(64 << 10):
            received += len(data)
            time.sleep(0.02)
        self.assertEqual(received, 3 * len(b"$2000000\r\n" + VALUE + b"\r\n") + len(b"+OK\r\n"))

    def test_a_client_that_pauses_after_a_half_close_gets_all_replies(self):
        silent, quitting = self.connect(), self.connect()
        for client, last in ((silent, b""), (quitting, encode("QUIT"))):
            client.socket.sendall(encode("GET", "value") * 5 + last)
            client.socket.shutdown(socket.SHUT_WR)
        time.sleep(3)  # longer than a client without pending replies may stay
        for client, last in ((silent, b""), (quitting, b"+OK\r\n")):
            received = 0
            while data := client.socket.recv(1 << 20):
                received += len(data)
            self.assertEqual(received, 5 * len(b"$2000000\r\n" + VALUE + b"\r\n") + len(last))


@unittest.skipIf(ALWAYS_IO_THREADS in os.environ, "not applicable: all nodes have I/O threads")
class MainThread(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 2, 2


class IoThread(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 1, 1


class Proxy(AnyPath, unittest.TestCase):
    LEADER, ENTRY = 2, 1
