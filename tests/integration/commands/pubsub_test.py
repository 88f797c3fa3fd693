"""Channels: a message that is published on any node must reach the subscribers of all nodes."""


import pytest
import redis
from tests.harness.cluster import HOST, MEMORY_FACTOR, ClusterTestCase, patience, until


def client(node, **options):
    return redis.Redis(host=HOST, port=node.port, decode_responses=True, **options)


class PubSub(ClusterTestCase):
    NODES = 3

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.followers = [node for node in self.cluster.nodes if node is not self.leader]

    def listen(self, node, *channels, patterns=(), **options):
        connection = client(node, **options)
        self.addCleanup(connection.close)
        listener = connection.pubsub()
        if channels:
            listener.subscribe(*channels)
        if patterns:
            listener.psubscribe(*patterns)
        for _ in (*channels, *patterns):
            confirmation = until(lambda: listener.get_message(timeout=0.05), 10, "the node confirms the subscription")
            self.assertIn(confirmation["type"], ("subscribe", "psubscribe"))
        return listener

    def messages(self, listener, count):
        found = []
        until(lambda: self.take(listener, found) >= count, 10, f"{count} messages, of which came {found}", pause=0)
        return found

    @staticmethod
    def take(listener, found):
        message = listener.get_message(timeout=0.05)
        if message:
            found.append((message["channel"], message["data"]))
        return len(found)

    @pytest.mark.quick
    def test_a_message_reaches_the_subscribers_of_all_nodes_in_its_order(self):
        listeners = [self.listen(node, "news") for node in self.cluster.nodes]
        listeners.append(self.listen(self.followers[0], patterns=["n?ws"]))
        publisher = client(self.followers[1])
        self.assertEqual(publisher.publish("news", "0"), 1)
        with publisher.pipeline(transaction=False) as pipeline:
            for number in range(1, 200):
                pipeline.publish("news", number)
            pipeline.execute()
        for listener in listeners:
            self.assertEqual(self.messages(listener, 200), [("news", str(number)) for number in range(200)])

    def test_a_burst_reaches_the_subscriber_of_a_follower(self):
        with self.followers[0].connect(timeout=30) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            script = "for i = 1, 1500 do redis.call('PUBLISH', 'news', i .. ARGV[1]) end"
            self.assertIsNone(self.cluster.call("EVAL", script, 0, "x" * 10_000))
            for number in range(1, 1501):
                self.assertEqual(subscriber.read()[2], b"%d" % number + b"x" * 10_000)

    def test_a_subscriber_is_disconnected_if_its_node_has_missed_messages(self):
        paused = self.followers[0]
        with paused.connect() as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            paused.pause()
            try:
                for _ in range(20):
                    self.assertEqual(self.leader.call("PUBLISH", "news", "x" * (1 << 20), timeout=30), 0)
            finally:
                paused.resume()
            self.assertTrue(subscriber.closed_within(30))
        self.assertRegex(paused.log_tail(200), r"so this node disconnected \d+ subscriber")

    def test_a_message_of_a_transaction_comes_after_its_effects(self):
        listener = self.listen(self.followers[0], "changed")
        leader = client(self.leader)
        for number in range(100):
            with leader.pipeline(transaction=True) as pipeline:
                pipeline.publish("changed", number)
                pipeline.set("k", number)
                pipeline.execute()
            self.assertEqual(self.messages(listener, 1), [("changed", str(number))])
            self.assertEqual(leader.get("k"), str(number))

    def test_a_discarded_transaction_publishes_nothing(self):
        listener = self.listen(self.leader, "c")
        leader = client(self.leader)
        with leader.pipeline(transaction=True) as pipeline:
            pipeline.watch("k")
            pipeline.multi()
            pipeline.publish("c", "lost")
            pipeline.set("k", 1)
            client(self.leader).set("k", 2)
            with self.assertRaises(redis.WatchError):
                pipeline.execute()
        leader.publish("c", "next")
        self.assertEqual(self.messages(listener, 1), [("c", "next")])

    def test_a_subscriber_that_never_reads_costs_a_bounded_amount_of_memory(self):
        import socket

        silent = socket.create_connection((HOST, self.leader.port))
        self.addCleanup(silent.close)
        silent.sendall(b"SUBSCRIBE flood\r\n")
        leader = client(self.leader)
        until(lambda: leader.pubsub_numsub("flood")[0][1] == 1, 5, "it listens")
        before = leader.info("memory")["used_memory_rss"]
        message = "x" * (1 << 20)
        for _ in range(200):
            leader.publish("flood", message)
        self.assertLess(leader.info("memory")["used_memory_rss"] - before, (100 << 20) * MEMORY_FACTOR)


class StoppedSender(ClusterTestCase):
    NODES = 3

    @pytest.mark.timing  # the sender waits only one second for the receiver
    def test_a_node_that_stops_delivers_its_backlog_first(self):
        self.cluster.wait_leader(agreed=True)
        receiver, sender = self.cluster.followers()
        with receiver.connect(timeout=30) as subscriber, sender.connect() as publisher:
            subscriber.call("SUBSCRIBE", "news")
            receiver.pause()
            try:
                for number in range(60):
                    publisher.call("PUBLISH", "news", b"%d" % number + b"x" * 65_000)
                sender.expected_to_end = True
                sender.process.terminate()
                self.assertTrue(publisher.closed_within(30))
            finally:
                receiver.resume()
            for number in range(60):
                self.assertEqual(subscriber.read()[2], b"%d" % number + b"x" * 65_000)
        self.assertEqual(sender.process.wait(patience(30)), 0)


class RemovedMember(ClusterTestCase):
    NODES = 3

    def test_a_removed_node_disconnects_its_subscribers_and_refuses_publishers(self):
        self.cluster.wait_leader(agreed=True)
        removed = self.cluster.followers()[0]
        with removed.connect() as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            self.assertEqual(self.cluster.call("RAFT.MEMBERS", "REMOVE", removed.id), "OK")
            self.assertTrue(subscriber.closed_within(30))
        self.assertIn("no longer a member", removed.call("PUBLISH", "news", "x"))


class Listeners(ClusterTestCase):
    NODES = 1

    def test_a_silent_subscriber_stays_until_it_has_too_much_unread(self):
        node = self.cluster.wait_leader()
        with node.connect() as subscriber:
            subscriber.call("SUBSCRIBE", "channel")
            with node.connect() as idle, node.connect() as admin:
                admin.pipeline([("HELLO", 3), ("SUBSCRIBE", "admin")])  # exempts it from the timeout
                self.assertEqual(admin.call("CONFIG", "SET", "timeout", 1), "OK")
                self.assertEqual(idle.socket.recv(1), b"")
                self.assertEqual(admin.call("CONFIG", "SET", "timeout", 0), "OK")
            self.assertEqual(node.call("PUBLISH", "channel", "x"), 1)
            counts = [node.call("PUBLISH", "channel", "x" * 1_000_000) for _ in range(60)]
            self.assertEqual(counts[-1], 0)

    def test_a_pattern_that_cannot_be_matched_in_linear_time_is_refused(self):
        self.assertIn("256 bytes", self.cluster.wait_leader().call("PSUBSCRIBE", "*" + "?" * 257 + "*"))
