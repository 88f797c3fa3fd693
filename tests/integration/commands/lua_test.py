"""Scripts that libraries send. Locks, limits and queues must work without changes, also across a failover."""

import random
import threading

import pytest
import redis
from tests.harness.cluster import HOST, ClusterTestCase, until
from tests.harness.wire import ErrorReply


class Lua(ClusterTestCase):
    NODES = 3

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.client = self.connect(self.leader)
        self.client.flushall()

    def connect(self, node):
        client = redis.Redis(host=HOST, port=node.port, decode_responses=True)
        self.addCleanup(client.close)
        return client

    def test_each_node_takes_script_load_and_flush_as_cluster_clients_expect(self):
        for node in self.cluster.nodes:
            sha = node.call("SCRIPT", "LOAD", f"return {node.id}")
            self.assertEqual(self.leader.call("EVALSHA", sha, 0), node.id)
            self.assertIn("Error compiling script", str(node.call("SCRIPT", "LOAD", "no such statement")))
            self.assertEqual(node.call("SCRIPT", "FLUSH"), "OK")
            self.assertEqual(self.leader.call("SCRIPT", "EXISTS", sha), [0])

    def test_a_follower_forwards_the_script_of_a_user_with_few_rights(self):
        rules = ("on", ">secret", "+script|load")
        self.assertEqual(self.leader.call("ACL", "SETUSER", "loader", *rules), "OK")
        with self.cluster.followers()[0].connect() as client:
            self.assertEqual(client.call("AUTH", "loader", "secret"), "OK")
            sha = client.call("SCRIPT", "LOAD", "return 1")
            self.assertIn("NOPERM", str(client.call("SCRIPT", "FLUSH")))
        self.assertEqual(self.leader.call("EVALSHA", sha, 0), 1)

    def test_a_lock_is_held_by_one_at_a_time(self):
        inside, most, entered = [], [], []

        def work():
            client = redis.Redis(host=HOST, port=self.leader.port)
            for _ in range(10):
                with client.lock("lock", timeout=600, sleep=0.002):
                    inside.append(1)
                    most.append(len(inside))
                    entered.append(1)
                    inside.pop()
            client.close()

        threads = [threading.Thread(target=work) for _ in range(5)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual((max(most), len(entered)), (1, 50))
        lock = self.client.lock("lock", timeout=600)
        self.assertTrue(lock.acquire())
        self.assertFalse(self.client.lock("lock").acquire(blocking=False))
        self.assertTrue(lock.extend(6000))
        self.assertGreater(self.client.ttl("lock"), 6000)
        self.assertTrue(lock.owned())
        self.client.set("lock", "another's")
        self.assertRaises(redis.exceptions.LockNotOwnedError, lock.release)

    def test_a_registered_script_limits_a_rate(self):
        limit = self.client.register_script("""
            local now = redis.call('TIME')
            local ms = now[1] * 1000 + math.floor(now[2] / 1000)
            redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, ms - ARGV[1])
            if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[2]) then return 0 end
            redis.call('ZADD', KEYS[1], ms, ms .. '-' .. redis.call('INCR', KEYS[1] .. ':n'))
            redis.call('PEXPIRE', KEYS[1], ARGV[1])
            return 1
        """)
        with self.client.pipeline(transaction=False) as pipeline:
            for _ in range(20):
                limit(keys=["rate"], args=[60000, 7], client=pipeline)
            self.assertEqual(sum(pipeline.execute()), 7)
        self.assertEqual(limit(keys=["rate"], args=[60000, 7]), 0)

    @pytest.mark.quick
    def test_a_script_is_known_to_the_next_leader(self):
        sha = self.client.script_load("return redis.call('INCR', KEYS[1])")
        self.assertEqual(self.client.evalsha(sha, 1, "n"), 1)
        old = self.leader
        old.kill()
        self.addCleanup(self.cluster.wait_all)
        self.addCleanup(old.start)
        leader = self.cluster.wait_leader(besides=old)
        self.assertEqual(self.connect(leader).evalsha(sha, 1, "n"), 2)

    def kill_when_it_runs(self):
        """Ends the running script, as soon as there is one."""
        with self.leader.connect() as connection:
            until(lambda: connection.call("SCRIPT", "KILL") == "OK", 30, "a script runs")

    @pytest.mark.timing
    def test_endless_scripts_cause_no_leader_change(self):
        term = self.leader.raft()["raft_term"]
        for script in (
            "while true do end",
            "redis.call('SET', 'k', 1) while true do pcall(redis.call, 'INCR', 'k') end",
            "while true do string.rep('a', 1000):find(('.-'):rep(20) .. 'b') end",
        ):
            killer = threading.Thread(target=self.kill_when_it_runs)
            killer.start()
            with self.assertRaisesRegex(redis.ResponseError, "Script killed by user"):
                self.client.eval(script, 0)
            killer.join()
        self.assertEqual(self.client.exists("k"), 0)
        self.assertEqual(self.leader.raft()["raft_term"], term)

    @pytest.mark.timing
    def test_a_long_script_is_answered_and_others_hear_of_it(self):
        term = self.leader.raft()["raft_term"]
        self.client.config_set("busy-reply-threshold", 100)
        self.addCleanup(self.client.config_set, "busy-reply-threshold", 5000)
        replies = []
        script = "local n = 0 for i = 1, 200000000 do n = n + 1 end return redis.call('INCR', 'n')"
        runner = threading.Thread(target=lambda: replies.append(self.connect(self.leader).eval(script, 0)))
        runner.start()
        with self.leader.connect() as connection:

            def is_busy():
                reply = connection.call("PING")
                return isinstance(reply, ErrorReply) and str(reply).startswith("BUSY ")

            until(is_busy, 30, "the node says that a script runs")
            self.assertIn("raft_term", self.leader.raft())
        runner.join()
        self.assertEqual(replies, [1])
        self.assertEqual(self.leader.raft()["raft_term"], term)

    def test_nodes_agree_after_many_scripts(self):
        script = self.client.register_script("""
            local member = redis.call('SPOP', KEYS[1])
            redis.call('SADD', KEYS[1], ARGV[1], ARGV[1] * 2)
            redis.call('HINCRBY', KEYS[2], member or 'none', math.random(10))
            if ARGV[1] % 7 == 0 then error('in the middle') end
            return redis.call('LPUSH', KEYS[3], member or '')
        """)
        with self.client.pipeline(transaction=False) as pipeline:
            for number in range(1000):
                script(keys=["s", "h", "l"], args=[number], client=pipeline)
            pipeline.execute(raise_on_error=False)
        index = int(self.leader.raft()["raft_applied_index"])
        values = set()
        for node in self.cluster.nodes:
            until(lambda node=node: int(node.raft()["raft_applied_index"]) >= index, 10, "the node has caught up")
            client = redis.Redis(host=HOST, port=node.port)
            self.addCleanup(client.close)
            client.execute_command("READONLY")
            values.add(tuple(client.dump(key) for key in ("s", "h", "l")))
        self.assertEqual(len(values), 1)


class DefaultMemoryLimit(ClusterTestCase):
    NODES = 1

    def test_a_script_gets_long_strings_and_a_million_elements(self):
        with self.cluster.wait_leader().connect(timeout=120) as client:
            size = 9 << 20
            self.assertEqual(client.call("EVAL", "return #struct.pack('c0', ARGV[1])", 0, "x" * size), size)
            draw = random.Random(1)
            for _ in range(100):
                client.call("RPUSH", "ids", *(draw.randbytes(18).hex() for _ in range(10_000)))
            self.assertEqual(client.call("EVAL", "return #redis.call('LRANGE', 'ids', 0, -1)", 0), 1_000_000)


class ConfiguredMemoryLimit(ClusterTestCase):
    NODES = 1
    FLAGS = ("--script_memory=2MiB",)

    @pytest.mark.quick
    def test_the_error_names_the_limit_and_its_flag(self):
        with self.cluster.wait_leader().connect() as client:
            self.assertEqual(client.call("EVAL", "return #ARGV[1]", 0, "x" * 2_000_000), 2_000_000)
            self.assertIn("memory limit of 2 MB (--script_memory)", client.call("EVAL", "return 1", 0, "x" * 2_200_000))
