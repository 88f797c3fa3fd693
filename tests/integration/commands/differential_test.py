"""A stock Redis and a cluster get the same commands. Their replies must be the same, byte for byte."""

import pytest

from tests.harness.beside_redis import BesideRedis, rounds, seeds
from tests.harness.cluster import ONE_LEADER


class Replies(BesideRedis):
    FLAGS = ONE_LEADER

    @pytest.mark.quick
    def test_a_short_run_finds_no_difference(self):
        self.compare("diff_redis", self.cluster.wait_leader(agreed=True), "--seed", 2, "--rounds", 4)

    def test_replies_are_those_of_redis(self):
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
