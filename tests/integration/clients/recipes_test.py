"""The recipes of the harness under load: on stock Redis, which shows that their invariants are right, then on a
cluster, and then while the cluster's leader crashes. A run ends after an amount of work, not after a time."""

import threading
import unittest
from contextlib import closing

from tests.harness import recipes
from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, ONE_LEADER, ClusterTestCase, until


class Run:
    """The clients of one recipe, each in its own thread."""

    def __init__(self, recipe, addresses):
        self.recipe = recipe
        self.addresses = addresses
        self.failures = []
        self.threads = [threading.Thread(target=self.work, args=(n,), daemon=True) for n in range(recipes.CLIENTS)]
        self.start_together = threading.Barrier(len(self.threads))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.recipe.stop.set()
        until(lambda: not any(thread.is_alive() for thread in self.threads), 60, "the clients stop")
        if self.failures:
            raise self.failures[0]

    def work(self, number):
        client, second = (recipes.Client(self.addresses, number) for _ in range(2))
        with closing(client), closing(second):
            try:
                self.start_together.wait()
                while not self.recipe.stop.is_set():
                    self.recipe.step(client, second)
            except Exception as failure:  # raised again in the test's thread
                self.failures.append(failure)

    def advance(self):
        goal = self.recipe.progress() + self.recipe.GOAL
        until(lambda: self.failures or self.recipe.progress() >= goal, 60, "the clients make progress")


class AllRecipes:
    def addresses(self):
        return self.cluster.addresses

    def meanwhile(self, run):
        run.advance()
        self.assertEqual(run.recipe.unknown, [], "without a fault, every command gets its reply")

    def judge(self, kind):
        recipe = kind(self)
        with closing(recipes.Client(self.addresses(), 0)) as client:
            client.insist("FLUSHALL")
            with Run(recipe, self.addresses()) as run:
                self.meanwhile(run)
            recipe.check(client)

    def test_a_sliding_window_lets_exactly_its_limit_pass(self):
        self.judge(recipes.SlidingWindow)

    def test_a_token_bucket_lets_exactly_its_tokens_pass(self):
        self.judge(recipes.TokenBucket)

    def test_a_lock_that_is_released_by_a_script_has_one_holder(self):
        self.judge(recipes.LockByScript)

    def test_a_lock_that_is_released_under_watch_has_one_holder(self):
        self.judge(recipes.LockByWatch)

    def test_an_optimistic_counter_loses_no_increment(self):
        self.judge(recipes.OptimisticCounter)

    def test_a_leaderboard_has_all_points_in_order(self):
        self.judge(recipes.Leaderboard)

    def test_a_reliable_queue_delivers_each_job_once(self):
        self.judge(recipes.ReliableQueue)

    def test_an_id_generator_gives_unique_and_growing_ids(self):
        self.judge(recipes.IdGenerator)

    def test_delete_by_pattern_deletes_exactly_the_keys_that_match(self):
        self.judge(recipes.DeleteByPattern)


# unittest runs the classes in the order of their names.
class OnRedis(AllRecipes, unittest.TestCase):
    def setUp(self):
        self.port = start_redis(self)

    def addresses(self):
        return [(HOST, self.port)]


class OnTheCluster(AllRecipes, ClusterTestCase):
    NODES = 3
    FLAGS = ONE_LEADER


class ThroughAFailover(AllRecipes, ClusterTestCase):
    NODES = 3

    def meanwhile(self, run):
        leader = self.cluster.wait_leader()
        run.advance()
        leader.kill()
        self.addCleanup(leader.start)
        self.cluster.wait_leader(30)
        run.advance()
