"""Planned work closes a connection only between two transactions or pipelines, and Sentinel names the successor."""

import tempfile
import time

import pytest

from tests.harness.certificates import Authority
from tests.harness.cluster import until
from tests.harness.safe_point import TIMEOUT_S, SafePointCase
from tests.harness.sidecar import Sidecar


class PlannedWork(SafePointCase):
    def test_a_transfer_with_io_threads_and_tls(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.issue("node")
        self.start(flags=authority.server_flags(pair), tls=authority.context(pair))
        self.assertEqual(self.check_everywhere(self.transfer), "OK")

    def test_a_follower_stops(self):
        self.start()
        bystander = self.connect(self.cluster.nodes[1].single_port)
        self.assertEqual(self.check([self.follower.single_port], self.follower.terminate), 0)
        self.assertEqual(bystander.call("PING"), "PONG")

    @pytest.mark.timing
    def test_idle_blocked_and_subscribed_clients_are_not_waited_for(self):
        self.start()
        idle, blocked, subscribed, operator = (self.connect(self.follower.single_port) for _ in range(4))
        blocked.send("BLPOP", "queue", 0)
        subscribed.call("SUBSCRIBE", "news")
        began = time.monotonic()
        self.assertEqual(operator.call("RAFT.TRANSFER"), "OK")
        self.assertLess(time.monotonic() - began, TIMEOUT_S / 2)
        self.assertTrue(all(client.closed_within(10) for client in (idle, blocked, subscribed)))

    def test_clients_of_a_sidecar_proxy_are_neither_held_nor_waited_for(self):
        self.start()
        with Sidecar(self.cluster) as proxy, proxy.connect() as watching, proxy.connect() as writing:
            direct, probe = (self.connect(self.leader.single_port) for _ in range(2))
            self.assertEqual([watching.call("WATCH", "key"), direct.call("MULTI")], ["OK", "OK"])
            result = self.pool.submit(self.transfer)
            self.await_safe_point_search(probe)
            self.assertEqual([writing.call("INCR", "key") for _ in range(2)], [1, 2])
            self.assertEqual(direct.call("DISCARD"), "OK")
            self.assertEqual(result.result(), "OK")
            self.assertNotIn("did not finish its transaction", self.leader.log_tail(100))
            self.assertEqual(watching.pipeline([("MULTI",), ("SET", "key", 0), ("EXEC",)]), ["OK", "QUEUED", None])

    def test_an_abandoned_transaction_is_waited_for_only_until_the_timeout(self):
        self.start(timeout_s=0.2)
        for node, work, outcome in ((self.follower, self.follower.terminate, 0), (self.leader, self.transfer, "OK")):
            client = self.connect(node.single_port)
            self.assertEqual(client.call("WATCH", "key"), "OK")
            self.assertEqual(work(), outcome)
            self.assertTrue(client.closed_within(10))
        until(lambda: "did not finish its transaction" in self.leader.log_tail(100), 10, "the leader logs a warning")

    def test_each_sentinel_names_the_successor_to_a_client_that_was_just_disconnected(self):
        self.start(timeout_s=0.2)
        sentinels = [self.connect(node.sentinel_address[1]) for node in self.cluster.nodes]
        for successor in self.cluster.nodes[::-1] * 2:
            client = self.connect(self.cluster.wait_all().single_port)
            result = self.pool.submit(self.cluster.call, "RAFT.TRANSFER", successor.id)
            self.assertTrue(client.closed_within(10))
            for sentinel in sentinels:
                sentinel.send("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            self.assertEqual([int(sentinel.read()[1]) for sentinel in sentinels], [successor.single_port] * 3)
            self.assertEqual(result.result(), "OK")
