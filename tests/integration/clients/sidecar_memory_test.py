"""The sidecar proxy stays within --max_memory without closing connections."""

import concurrent.futures
import tempfile
import unittest

from tests.harness.certificates import Authority
from tests.harness.cluster import ONE_LEADER, Cluster, until
from tests.harness.sidecar import Sidecar
from tests.harness.wire import encode


class Throttling(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, ONE_LEADER))
        self.proxy = self.enterContext(Sidecar(self.cluster, "--max_memory", "8MiB"))
        self.clients = [self.enterContext(self.proxy.connect()) for _ in range(8)]

    def wait_until_throttled(self):
        sizes = []

        def settled():
            sizes.append(self.proxy.metric("buffer_bytes"))
            return sizes[-1] > 500_000 and sizes[-3:] == [sizes[-1]] * 3

        until(lambda: settled() or self.proxy.metric("evicted_connections_total"), 60, "the buffers stop growing", pause=0.1)

    def test_slow_readers_get_all_replies(self):
        value = b"v" * 100_000
        self.cluster.call("SET", "k", value)
        for client in self.clients:
            client.send_raw(encode("GET", "k") * 150)
        self.wait_until_throttled()
        self.assertTrue(all(client.read() == value for client in self.clients for _ in range(150)))

    def test_fast_writers_wait_for_the_leader(self):
        self.cluster.call("CLIENT", "PAUSE", 600_000, "WRITE")
        with concurrent.futures.ThreadPoolExecutor(len(self.clients)) as threads:
            replies = threads.map(lambda client: client.pipeline([("SET", "k", b"v" * 10_000, "XX")] * 300), self.clients)
            self.wait_until_throttled()
            self.cluster.call("CLIENT", "UNPAUSE")
            self.assertEqual([each.count(None) for each in replies], [300] * len(self.clients))


class UnreadReplies(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, ["--maxmemory=256mb"]))
        self.cluster.call("SETRANGE", "big", 6_999_999, "x")

    def test_a_pipeline_above_the_limit_may_be_sent_before_a_reply_is_read(self):
        with Sidecar(self.cluster, "--max_memory", "64MiB") as proxy, proxy.connect() as client:
            client.send("GET", "big")
            for _ in range(8000):
                client.send("SET", "missing", b"v" * 10_000, "XX")
            self.assertEqual(len(client.read()), 7_000_000)
            self.assertEqual({client.read() for _ in range(8000)}, {None})

    def test_their_receipts_do_not_hold_up_the_writes_of_other_clients(self):
        proxy = self.enterContext(Sidecar(self.cluster))
        for seconds in (10_000, 20_000, 30_000):
            self.enterContext(proxy.connect()).send_raw(encode("GET", "big") + encode("GETEX", "big", "EX", seconds))
            until(lambda: self.cluster.call("TTL", "big") > seconds - 5000, 20, "the write is executed")
        self.assertEqual(len(self.enterContext(proxy.connect()).call("GETEX", "big", "PERSIST")), 7_000_000)


class TlsLinks(unittest.TestCase):
    def test_a_client_whose_link_would_not_fit_is_refused(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.issue("node")
        cluster = self.enterContext(Cluster(1, [*ONE_LEADER, *authority.server_flags(pair)], tls=authority.context(pair)))
        proxy = self.enterContext(Sidecar(cluster, "--max_memory", "1MiB", *authority.cli_flags(pair)))
        for _ in range(20):
            self.assertEqual(self.enterContext(proxy.connect()).call("EXISTS", "k" * 20_000), 0)
        self.assertGreater(proxy.metric("buffer_bytes"), 20 * 40_000)
        self.assertEqual(self.enterContext(proxy.connect()).read(), "ERR max number of clients reached")
        self.assertEqual(proxy.metric("evicted_connections_total"), 0)
