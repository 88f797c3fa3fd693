"""Keyspace notifications. Every node must send the same ones as a stock Redis, also after a failover."""


import redis
from tests.harness.beside_redis import BesideRedis, rounds, seeds
from tests.harness.cluster import HOST, until


def client(node):
    return redis.Redis(host=HOST, port=node.port, decode_responses=True)


class Notifications(BesideRedis):
    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)

    def test_every_node_sends_the_same_notifications_as_redis(self):
        others = [word for node in self.cluster.followers() for word in ("--other-port", node.port)]
        for seed in seeds():
            with self.subTest(seed=seed):
                self.compare("diff_events", self.leader, "--seed", seed, "--rounds", rounds(5), *others)

    def test_the_setting_outlives_its_leader(self):
        client(self.leader).config_set("notify-keyspace-events", "Ex")
        self.leader.kill()
        self.addCleanup(self.leader.start)
        leader = self.cluster.wait_leader(besides=self.leader)
        self.assertEqual(client(leader).config_get("notify-keyspace-events"), {"notify-keyspace-events": "xE"})
        listener = client(leader).pubsub(ignore_subscribe_messages=True)
        self.addCleanup(listener.close)
        listener.subscribe("__keyevent@0__:expired")
        until(lambda: client(leader).pubsub_numsub("__keyevent@0__:expired")[0][1] == 1, 5, "the node knows the listener")
        client(leader).set("k", 1, px=20)

        def ended():
            message = listener.get_message(timeout=0.1)
            return message and message["data"]

        self.assertEqual(until(ended, 10, "the key ends"), "k")
