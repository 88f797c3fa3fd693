"""Subscriptions and watches behind real sidecar proxies."""

import contextlib
import pathlib
import tempfile
import unittest

import pytest

from scripts.bench.sidecar import Crowd, crash, raise_file_limit, transfer
from tests.harness.certificates import Authority
from tests.harness.cluster import SANITIZED, Cluster, patience, until
from tests.harness.sidecar import Sidecar
from tests.harness.wire import ConnectionLost
from tests.integration.cluster.slow_disks_test import faulty_cluster


def subscribe(test, connection):
    test.enterContext(connection)
    test.assertEqual(connection.call("SUBSCRIBE", "c"), [b"subscribe", b"c", 1])
    return connection


class Resumption(unittest.TestCase):
    def test_proxies_run_through_an_upgrade_and_then_hide_a_crash(self):
        cluster = self.enterContext(Cluster(3, ["--max_cluster_version=3"]))
        near, far, unlogged = (self.enterContext(Sidecar(cluster, *flags)) for flags in ((), (), ("--unlogged_pubsub",)))
        publisher, watcher = self.enterContext(near.connect()), self.enterContext(unlogged.connect())
        early = subscribe(self, far.connect())
        cluster.flags.remove("--max_cluster_version=3")
        for node in (*cluster.followers(), cluster.wait_leader()):
            node.terminate()
            node.start()
            cluster.wait_all()
        self.assertTrue(early.closed_within(patience(10)))

        subscriber, opted_out = subscribe(self, far.connect()), subscribe(self, unlogged.connect())
        self.assertEqual(publisher.call("PUBLISH", "c", "old"), 2)
        until(lambda: "--unlogged_pubsub" in cluster.run_cli("upgrade", "finish").stdout, 30, "the upgrade is announced", pause=0.2)
        self.assertEqual(publisher.call("PUBLISH", "c", "new"), 2)
        for connection in (subscriber, opted_out):
            self.assertEqual([connection.read()[2] for _ in range(2)], [b"old", b"new"])
        self.assertEqual(watcher.call("WATCH", "k"), "OK")

        cluster.wait_leader().kill()
        self.assertEqual(publisher.pipeline([("PUBSUB", "NUMSUB", "c"), ("PUBLISH", "c", "last")]), [[b"c", 1], 1])
        self.assertEqual(subscriber.read()[2], b"last")
        self.assertTrue(opted_out.closed_within(patience(10)))
        until(lambda: "whose state, such as a subscription, could not be restored" in unlogged.output(), 10, "the proxy logs the disconnect")
        self.assertEqual(watcher.pipeline([("MULTI",), ("INCR", "k"), ("EXEC",)])[-1], [1])

    def connect_to_starting_proxy(self, cluster, write_pause_ms, *flags):
        def connect():
            with contextlib.suppress(ConnectionRefusedError):
                return proxy.connect()

        proxy = self.enterContext(Sidecar(cluster, "--timeout_ms=60000", *flags))
        proxy.kill()
        self.assertEqual(cluster.call("CLIENT", "PAUSE", write_pause_ms, "WRITE"), "OK")
        proxy.spawn()
        return until(connect, 20, "the proxy listens")

    @pytest.mark.timing
    def test_a_read_does_not_time_out_while_the_proxy_waits_for_its_first_session(self):
        cluster = self.enterContext(Cluster(1))
        with self.connect_to_starting_proxy(cluster, 60000, "--outcome_timeout_ms=4000") as reader:
            self.assertIsNone(reader.call("GET", "k"))

    def test_a_watch_that_is_sent_while_the_proxy_starts_waits_for_its_session(self):
        cluster = self.enterContext(Cluster(1))
        with self.connect_to_starting_proxy(cluster, 1500) as watcher:
            self.assertEqual(watcher.call("WATCH", "k"), "OK")
            cluster.nodes[0].kill()
            cluster.nodes[0].start()
            self.assertEqual(watcher.pipeline([("MULTI",), ("INCR", "k"), ("EXEC",)])[-1], [1])

    def test_a_restarted_node_resumes_subscribers_and_repeats_nothing(self):
        cluster = self.enterContext(Cluster(1))
        (node,) = cluster.nodes
        proxy = self.enterContext(Sidecar(cluster))
        publisher, subscriber = self.enterContext(proxy.connect()), subscribe(self, proxy.connect())
        self.assertEqual(node.call("SAVE"), "OK")
        self.assertEqual(publisher.call("PUBLISH", "c", "before"), 1)
        self.assertEqual(subscriber.read()[2], b"before")
        node.kill()
        node.start()
        self.assertEqual(publisher.call("PUBLISH", "c", "after"), 1)
        self.assertEqual(subscriber.read()[2], b"after")

    def test_a_subscriber_that_loses_its_permission_is_disconnected(self):
        cluster = self.enterContext(Cluster(1))
        proxy = self.enterContext(Sidecar(cluster))
        admin = self.enterContext(proxy.connect())
        for listen, publish in (("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")):
            with self.subTest(listen), proxy.connect() as subscriber:
                self.assertEqual(admin.call("ACL", "SETUSER", "u", "on", ">p", "&c", "+@all"), "OK")
                self.assertEqual(subscriber.pipeline([("AUTH", "u", "p"), (listen, "c")]), ["OK", [listen.lower().encode(), b"c", 1]])
                self.assertEqual(admin.call("ACL", "SETUSER", "u", "resetchannels"), "OK")
                self.assertEqual(admin.call(publish, "c", "secret"), 0)
                self.assertRaises(ConnectionLost, subscriber.read)

    def test_subscribers_survive_a_crash_just_after_the_proxy_s_password_was_revoked(self):
        password = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "password")
        password.write_text("old")
        cluster = self.enterContext(Cluster(3))
        cluster.call("ACL", "SETUSER", "proxy", "on", ">old", "+@all")
        proxy = self.enterContext(Sidecar(cluster, "--user=proxy", "--password_file", password))
        publisher, subscribers = self.enterContext(proxy.connect()), [subscribe(self, proxy.connect()) for _ in range(50)]
        password.write_text("new")
        cluster.call("ACL", "SETUSER", "proxy", "<old", ">new")
        cluster.wait_leader().kill()
        self.assertEqual(publisher.call("PUBLISH", "c", "m"), len(subscribers))

    def test_a_follower_learns_of_a_committed_message_without_a_heartbeat(self):
        cluster = self.enterContext(Cluster(3))
        publisher = self.enterContext(self.enterContext(Sidecar(cluster)).connect())
        leader, subscribers = cluster.wait_leader(), [subscribe(self, node.connect()) for node in cluster.followers()]
        followers, term = cluster.followers(), leader.raft()["raft_term"]
        for number in range(5):
            publisher.call("PUBLISH", "c", number)
            leader.pause()
            # The election that follows the pause would deliver the message, too.
            self.assertEqual([subscriber.read()[2] for subscriber in subscribers], [b"%d" % number] * 2)
            self.assertEqual([node.raft()["raft_term"] for node in followers], [term] * 2)
            leader.resume()

    def test_a_follower_delivers_only_what_was_published_since_its_start(self):
        cluster = self.enterContext(Cluster(3))
        publisher = self.enterContext(self.enterContext(Sidecar(cluster)).connect())
        leader, follower = cluster.wait_leader(), cluster.followers()[0]
        subscriber = subscribe(self, follower.connect())
        publisher.call("PUBLISH", "c", "before")
        self.assertEqual(subscriber.read()[2], b"before")
        follower.kill()
        leader.pause()  # so that the follower replays the message only after the next subscription
        follower.start()
        until(follower.answers, 20, "the follower has restarted")
        subscriber = subscribe(self, follower.connect())
        leader.resume()
        cluster.wait_caught_up(follower)
        publisher.call("PUBLISH", "c", "after")
        self.assertEqual(subscriber.read()[2], b"after")


@pytest.mark.timing
class PlannedEvents(unittest.TestCase):
    """The graceful form of each fault. A crash keeps subscriptions and watches, so these must keep them, too."""

    def survive(self, cluster, *events):
        proxy = self.enterContext(Sidecar(cluster))
        publisher, watcher, subscriber = self.enterContext(proxy.connect()), self.enterContext(proxy.connect()), subscribe(self, proxy.connect())
        for event in events:
            self.assertEqual(watcher.call("WATCH", "k"), "OK")
            publisher.pipeline([("INCR", "other")] * 10)  # the log grows beyond the last checkpoints
            event(cluster)
            self.assertEqual(publisher.call("PUBLISH", "c", event.__name__), 1, event.__name__)
            self.assertEqual(subscriber.read()[2].decode(), event.__name__)
            self.assertIsNotNone(watcher.pipeline([("MULTI",), ("INCR", "k"), ("EXEC",)])[-1], event.__name__)
            cluster.wait_all()

    @staticmethod
    def restart_leader(cluster):
        leader = cluster.wait_leader()
        assert leader.terminate() == 0
        leader.start()

    @staticmethod
    def shut_down_leader(cluster):
        leader = cluster.wait_leader()
        leader.expected_to_end = True
        with contextlib.suppress(ConnectionLost):
            leader.call("SHUTDOWN")
        assert leader.process.wait(patience(10)) == 0
        leader.start()

    @staticmethod
    def save_and_restart_all(cluster):
        for node in cluster.nodes:
            assert node.call("SAVE") == "OK"
        for node in cluster.nodes:
            node.expected_to_end = True
            node.process.terminate()
        for node in cluster.nodes:
            assert node.process.wait(patience(20)) == 0
        for node in cluster.nodes:
            node.start()

    @staticmethod
    def restart_in_turn(cluster):
        for node in cluster.nodes:
            assert node.terminate() == 0
            node.start()
            cluster.wait_all()

    @staticmethod
    def pause_clients(cluster):
        assert cluster.call("CLIENT", "PAUSE", 1200) == "OK"

    @staticmethod
    def remove_leader(cluster):
        leader = cluster.wait_leader()
        removal = cluster.run_cli("members", "remove", "--id", str(leader.id))
        assert removal.returncode == 0, removal.stderr
        cluster.wait_leader(besides=leader)
        leader.kill()
        cluster.nodes.remove(leader)

    def test_on_one_node(self):
        self.survive(self.enterContext(Cluster(1)), self.restart_leader, self.shut_down_leader, self.save_and_restart_all, self.pause_clients)

    def test_on_three_nodes(self):
        events = (transfer, self.restart_leader, self.shut_down_leader, self.save_and_restart_all, self.restart_in_turn, self.pause_clients)
        self.survive(self.enterContext(Cluster(3)), *events, self.remove_leader)


@pytest.mark.timing
@unittest.skipIf(SANITIZED, "not applicable: sanitized handshakes take longer than the grace period allows")
class ManySubscribers(unittest.TestCase):
    def test_a_throttled_proxy_keeps_them_and_serves_other_clients_meanwhile(self):
        count = 800
        crowd = Crowd(self.enterContext(contextlib.ExitStack()), [], count)
        for event in (transfer, crash):
            kept, _, *waits = crowd.change_leader(event, share=0.2)
            self.assertEqual(kept, count, event.__name__)
            self.assertLess(max(waits), 2, event.__name__)

    def test_they_survive_stalled_commits(self):
        raise_file_limit()
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        tls = [*authority.server_flags(authority.issue("node"), "allow"), "--tls_auth_clients=no"]
        cluster = self.enterContext(faulty_cluster(3, [*tls, "--disk_stall_ms=500"]))
        proxy = self.enterContext(Sidecar(cluster, *authority.cli_flags()))
        subscribers = [subscribe(self, proxy.connect()) for _ in range(800)]
        publisher = self.enterContext(proxy.connect())
        for node in cluster.followers():
            node.delay_syncs(3600)
        for command in (("SET", "k", "v"), ("PUBLISH", "c", "m"), ("GET", "k")):  # only a waiting read causes a rollback
            publisher.send(*command)
        until(lambda: proxy.metric("lost_links_total") > 0, 20, "the leader rolls back its writes", pause=0.02)
        for node in cluster.nodes:
            node.delay_syncs(0)
        self.assertEqual([publisher.read() for _ in range(3)], ["OK", len(subscribers), b"v"])
        self.assertEqual(publisher.call("PUBLISH", "c", "m"), len(subscribers))
