"""A stock Redis and a cluster get the same commands. Their replies must be the same, byte for byte."""

from tests.harness.beside_redis import BesideRedis, rounds, seeds
from tests.harness.cluster import HOST, ONE_LEADER
from tests.harness.wire import Connection


class Replies(BesideRedis):
    FLAGS = ONE_LEADER

    def test_replies_are_those_of_redis(self):
        with Connection((HOST, self.redis_port)) as redis:
            if b"redis_version:7.0." not in redis.call("INFO", "server"):
                self.skipTest("not applicable: this system's Redis is not 7.0; differential_newer_test.py compares with Redis 8")
        leader = self.cluster.wait_leader(agreed=True)
        for seed in seeds():
            with self.subTest(seed=seed):
                self.compare("diff_redis", leader, "--seed", seed, "--rounds", rounds(100))

    def test_what_newer_clients_send_is_answered_although_this_redis_refuses_it(self):
        with self.cluster.wait_leader(agreed=True).connect() as ours:
            self.assertEqual(ours.call("CLIENT", "CAPA", "redirect"), "OK")
            ours.call("ZADD", "ranked", 1.5, "a", 2, "b")
            self.assertEqual(ours.call("ZRANK", "ranked", "a", "WITHSCORE"), [0, b"1.5"])
            self.assertEqual(ours.call("ZREVRANK", "ranked", "a", "withscore"), [1, b"1.5"])
            self.assertIsNone(ours.call("ZRANK", "ranked", "c", "WITHSCORE"))
            self.assertEqual(ours.call("ZRANK", "ranked", "a", "WITHSCORES"), "ERR syntax error")
