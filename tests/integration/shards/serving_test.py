"""Three shards with fixed slots: redirects, the state that they share, and published messages."""

import subprocess
import unittest

import pytest

from tests.harness.cluster import until
from tests.harness.ports import HOST, free_port_base
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import moved_to

LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"


class ThreeShards(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.sharded = cls.enterClassContext(ShardedCluster(3))
        cls.shards = cls.sharded.shards

    def leader(self, number):
        return self.shards[number].wait_leader()

    @pytest.mark.quick
    def test_each_node_redirects_to_the_new_leader_of_the_owner(self):
        key = self.sharded.key_of(2)
        self.assertEqual(self.sharded.call("SET", key, "v"), "OK")
        old = self.leader(2)
        old.kill()
        new = self.shards[2].wait_leader(besides=old)
        old.start()
        self.shards[2].wait_all()
        for node in self.sharded.nodes:
            if node is not new:
                until(lambda node=node: moved_to(node.call("GET", key)) == new.address, 10, f"{node} names {new}")
        self.assertEqual(new.call("GET", key), b"v")

    def test_the_sidecar_proxy_refuses_to_start(self):
        done = self.sharded.run_cli("proxy", "--listen", f"{HOST}:{free_port_base(1)}")
        self.assertEqual(done.returncode, 1)
        self.assertIn("does not support several shards", done.stderr)

    @pytest.mark.quick
    def test_redis_cli_finds_all_slots_and_follows_redirects(self):
        address = "%s:%d" % self.leader(3).address
        check = ["redis-cli", "--cluster", "check", address]
        until(lambda: subprocess.run(check, capture_output=True).returncode == 0, 10, "all nodes agree")
        self.assertIn("All 16384 slots covered", subprocess.run(check, capture_output=True, text=True).stdout)
        command = ["redis-cli", "-c", "-u", f"redis://{address}", "INCR", self.sharded.key_of(1, "count")]
        self.assertEqual(subprocess.run(command, capture_output=True, text=True).stdout, "1\n")

    def test_all_shards_have_a_change_when_it_is_answered(self):
        self.assertEqual(self.leader(2).call("ACL", "SETUSER", "reader", "on", ">secret", "+get", "~*"), "OK")
        self.assertEqual(self.leader(3).call("FUNCTION", "LOAD", LIBRARY), b"greetings")
        self.assertEqual(self.leader(1).call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"), "OK")
        for number in self.shards:
            leader = self.leader(number)
            self.assertEqual(leader.call("AUTH", "reader", "secret"), "OK")
            self.assertEqual(leader.call("FCALL", "greet", 0), b"hello")
            self.assertEqual(leader.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lfu")
            self.assertEqual(leader.call("FUNCTION", "LOAD", LIBRARY), b"greetings")
        self.assertEqual(self.leader(3).call("ACL", "DELUSER", "reader"), 1)
        for number in self.shards:
            self.assertEqual(self.leader(number).call("AUTH", "reader", "secret").code, "WRONGPASS")

    def test_concurrent_changes_at_all_shards_succeed(self):
        clients = [self.enterContext(self.leader(number).connect()) for number in list(self.shards) * 10]
        for command, reply in (("SETUSER", "OK"), ("DELUSER", 1)):
            for index, client in enumerate(clients):
                client.send("ACL", command, f"user{index}")
            self.assertEqual([client.read() for client in clients], [reply] * len(clients))

    def test_a_user_that_deletes_itself_gets_the_reply_and_nothing_more(self):
        for number in self.shards:
            with self.leader(number).connect() as client:
                self.assertEqual(client.call("ACL", "SETUSER", "leaver", "on", ">secret", "+@all"), "OK")
                self.assertEqual(client.call("AUTH", "leaver", "secret"), "OK")
                self.assertEqual(client.call("ACL", "DELUSER", "leaver"), 1)
                self.assertTrue(client.closed_within(10))

    def test_monitor_shows_a_change_once_at_the_node_of_its_client(self):
        monitors = {number: self.enterContext(self.leader(number).connect()) for number in self.shards}
        for monitor in monitors.values():
            monitor.call("MONITOR")
        for number in self.shards:
            self.assertEqual(self.leader(number).call("FUNCTION", "FLUSH"), "OK")
        for number, monitor in monitors.items():
            self.leader(number).call("ECHO", "end")
            shown = ""
            while '"ECHO"' not in shown:
                shown += monitor.read()
            self.assertEqual(shown.count('"FLUSH"'), 1, shown)

    def test_a_published_message_reaches_all_nodes(self):
        subscribers = [self.enterContext(node.connect()) for node in self.sharded.nodes]
        for subscriber in subscribers:
            subscriber.call("SUBSCRIBE", "news")
        message = b"x" * 300_000  # two fragments
        self.shards[3].followers()[0].call("PUBLISH", "news", message)
        for subscriber in subscribers:
            self.assertEqual(subscriber.read(), [b"message", b"news", message])

    def test_a_client_may_unsubscribe_from_channels_of_any_slots(self):
        own, foreign = (self.sharded.key_of(number).encode() for number in (1, 2))
        with self.leader(1).connect() as client:
            self.assertEqual(client.call("SSUBSCRIBE", foreign).code, "MOVED")
            self.assertEqual(client.call("SSUBSCRIBE", own), [b"ssubscribe", own, 1])
            self.assertEqual(client.call("SUNSUBSCRIBE", foreign, own), [b"sunsubscribe", foreign, 1])
            self.assertEqual(client.read(), [b"sunsubscribe", own, 0])

    def test_a_shard_serves_nothing_until_it_has_joined(self):
        waiting = ShardedCluster(0, nodes=1)
        with waiting:
            node = waiting.start_shard(4).wait_leader()
            self.assertEqual(shard_state(waiting.shards[4])["phase"], "waiting")
            for command in (("SET", "k", "v"), ("SCAN", 0), ("CLUSTER", "SLOTS")):
                self.assertEqual(node.call(*command).code, "CLUSTERDOWN")

    def test_a_node_stops_cleanly_while_it_has_links_to_other_shards(self):
        node = self.leader(3)
        self.assertEqual(node.terminate(), 0)
        node.start()
        self.shards[3].wait_all()
