"""Queues: clients that wait for elements get them in the order in which they began to wait, and each element
once."""

import socket
import struct
import threading
import time

import pytest
import redis
from tests.harness.cluster import HOST, ClusterTestCase, patience, until
from tests.harness.wire import encode


class Blocking(ClusterTestCase):
    NODES = 3

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.client().flushall()

    def client(self, node=None):
        connection = redis.Redis(host=HOST, port=(node or self.leader).port, decode_responses=True)
        self.addCleanup(connection.close)
        return connection

    def later(self, call):
        """Runs the call in a thread, once the calls before it are waiting. Returns the list that will have its
        result."""
        results = []

        def run():
            try:
                results.append(call(self.client()))
            except redis.RedisError as error:
                results.append(error)

        waiting = self.client().info("clients")["blocked_clients"]
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        until(lambda: self.client().info("clients")["blocked_clients"] > waiting, 10, "the client waits")
        return results

    @pytest.mark.quick
    def test_waiting_clients_are_served_in_their_order(self):
        results = [self.later(lambda c: c.blpop(["other", "q"], 20)) for _ in range(5)]
        self.client().rpush("q", "0", "1")
        until(lambda: results[0] and results[1], 5, "two are served")
        self.assertEqual(results[2:], [[], [], []])
        for element in ("2", "3", "4"):
            self.client().rpush("q", element)
        until(lambda: all(results), 5, "all are served")
        self.assertEqual(results, [[("q", str(i))] for i in range(5)])
        self.assertEqual(self.client().exists("q"), 0)

    def test_a_disconnected_client_gets_no_element(self):
        for how in ("closed", "reset"):
            with self.subTest(how):
                worker = self.leader.connect()
                worker.send_raw(encode("BLPOP", "q", "0"))
                until(lambda: self.client().info("clients")["blocked_clients"] == 1, 10, "the client waits")
                if how == "reset":
                    worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                worker.close()
                until(lambda: self.client().info("clients")["blocked_clients"] == 0, 10, "its end is noticed")
                self.client().rpush("q", "job")
                self.assertEqual(self.client().lpop("q"), "job")

    def test_a_client_that_does_not_read_holds_up_no_other(self):
        with self.leader.connect() as deaf, self.leader.connect() as other:
            deaf.call("HELLO", 3)
            deaf.call("SUBSCRIBE", "news")
            deaf.send("BLPOP", "q", 0)
            until(lambda: self.client().info("clients")["blocked_clients"] == 1, 10, "the client waits")
            for _ in range(16):
                other.call("PUBLISH", "news", "x" * (1 << 20))
            other.call("RPUSH", "q", "job")
            self.assertIsNone(other.call("BLPOP", "q", 0.1))
            self.assertEqual(other.call("LLEN", "q"), 0)

    def test_each_command_waits(self):
        calls = {
            "brpop": (lambda c: c.brpop("l", 20), lambda c: c.rpush("l", "a", "b"), ("l", "b")),
            "blmove": (lambda c: c.blmove("l", "to", 20, "LEFT", "RIGHT"), lambda c: c.rpush("l", "a", "b"), "a"),
            "brpoplpush": (lambda c: c.brpoplpush("l", "to", 20), lambda c: c.rpush("l", "a"), "a"),
            "blmpop": (
                lambda c: c.execute_command("BLMPOP", 20, 1, "l", "LEFT", "COUNT", 2),
                lambda c: c.rpush("l", "a", "b", "c"),
                ["l", ["a", "b"]],
            ),
            "bzpopmin": (lambda c: c.bzpopmin("z", 20), lambda c: c.zadd("z", {"a": 2, "b": 1}), ("z", "b", 1.0)),
            "bzpopmax": (lambda c: c.bzpopmax("z", 20), lambda c: c.zadd("z", {"a": 2, "b": 1}), ("z", "a", 2.0)),
            "bzmpop": (
                lambda c: c.execute_command("BZMPOP", 20, 1, "z", "MIN"),
                lambda c: c.zadd("z", {"a": 2}),
                ["z", [["a", "2"]]],
            ),
        }
        for name, (wait, write, expected) in calls.items():
            with self.subTest(command=name):
                result = self.later(wait)
                self.client().set("l" if name.startswith("bz") else "z", "of another type")
                write(self.client())
                until(lambda: result, 5, "it is served")
                self.assertEqual(result, [expected])
                self.client().flushall()

    def test_a_blocking_command_times_out(self):
        begin = time.monotonic()
        self.assertIsNone(self.client().blpop("q", 0.3))
        self.assertGreater(time.monotonic() - begin, 0.25)
        self.assertIsNone(self.client().bzpopmin("q", 0.01))

    def test_invalid_calls_fail_without_blocking(self):
        for words in (
            ["BLPOP", "q", "x"],
            ["BLPOP", "q", "-1"],
            ["BLMOVE", "q", "to", "UP", "LEFT", "0"],
            ["BLMPOP", "0", "0", "q", "LEFT"],
        ):
            with self.assertRaises(redis.ResponseError, msg=words):
                self.client().execute_command(*words)
        self.client().set("text", "1")
        with self.assertRaises(redis.ResponseError):
            self.client().blpop("text", 0)

    def test_within_a_transaction_nothing_waits(self):
        with self.client().pipeline(transaction=True) as pipeline:
            pipeline.blpop("q", 0)
            pipeline.rpush("q", "a")
            pipeline.blpop("q", 0)
            self.assertEqual(pipeline.execute(), [None, 1, ("q", "a")])

    def test_a_blocked_client_is_redirected_when_leadership_is_lost(self):
        result = self.later(lambda c: c.execute_command("BLPOP", "q", 0))
        follower = next(node for node in self.cluster.nodes if node is not self.leader)
        self.client().execute_command("RAFT.TRANSFER", follower.id)
        until(lambda: result, 10, "the client is told")
        self.assertIsInstance(result[0], redis.ResponseError)
        self.assertIn("MOVED", str(result[0]) + type(result[0]).__name__.upper())

    def test_producers_and_consumers_lose_and_duplicate_nothing(self):
        taken = [[] for _ in range(6)]

        def consume(found):
            connection = self.client()
            while (element := connection.blpop("q", 0)[1]) != "end":
                found.append(int(element))

        threads = [threading.Thread(target=consume, args=(found,), daemon=True) for found in taken]
        for thread in threads:
            thread.start()
        producer = self.client()
        for number in range(2000):
            producer.rpush("q", number)
        producer.rpush("q", *["end"] * len(threads))
        for thread in threads:
            thread.join(patience(30))
        self.assertEqual(sorted(sum(taken, [])), list(range(2000)))

    # --- streams

    def read(self, consumer=None, **options):
        """Waits for new entries of the stream s, as a consumer of the group g or without a group."""
        if consumer is None:
            return self.later(lambda c: c.xread({"s": "$"}, block=20000, **options))
        return self.later(lambda c: c.xreadgroup("g", consumer, {"s": ">"}, block=20000, **options))

    def test_each_reader_of_a_stream_gets_what_comes_after_it(self):
        self.client().xadd("s", {"a": 0}, id="1-0")
        results = [self.read() for _ in range(3)]
        self.client().xadd("s", {"a": 1}, id="2-0")
        until(lambda: all(results), 5, "all are served")
        self.assertEqual(results, [[[["s", [("2-0", {"a": "1"})]]]]] * 3)
        self.assertEqual(self.client().xread({"s": "2-0"}, block=50), [])
        self.assertEqual(self.client().xread({"s": "1-0"}, block=0), [["s", [("2-0", {"a": "1"})]]])

    def test_a_reader_on_a_follower_is_served(self):
        follower = next(node for node in self.cluster.nodes if node is not self.leader)
        results = []

        def read():
            connection = self.client(follower)
            connection.execute_command("READONLY")
            results.append(connection.xread({"s": "$"}, block=20000))

        threading.Thread(target=read, daemon=True).start()
        until(lambda: self.client(follower).info("clients")["blocked_clients"] == 1, 10, "the client waits")
        self.client().xadd("s", {"a": 1}, id="2-0")
        until(lambda: results, 5, "it is served")
        self.assertEqual(results, [[["s", [("2-0", {"a": "1"})]]]])

    def test_consumers_of_a_group_share_its_entries(self):
        self.client().xgroup_create("s", "g", mkstream=True)
        results = [self.read(consumer, count=1) for consumer in ("a", "b", "c")]
        self.client().xadd("s", {"a": 1}, id="1-0")
        until(lambda: results[0], 5, "the first one is served")
        self.assertEqual(results[1:], [[], []])
        with self.client().pipeline(transaction=True) as pipeline:
            pipeline.xadd("s", {"a": 2}, id="2-0").xadd("s", {"a": 3}, id="3-0").execute()
        until(lambda: all(results), 5, "all are served")
        taken = sorted(result[0][0][1][0][0] for result in results)
        self.assertEqual(taken, ["1-0", "2-0", "3-0"])
        self.assertEqual(self.client().xpending("s", "g")["pending"], 3)

    def test_many_consumers_of_a_group_take_each_entry_once(self):
        self.client().xgroup_create("s", "g", mkstream=True)
        taken = [[] for _ in range(6)]

        def consume(name, found):
            connection = self.client()
            while (value := connection.xreadgroup("g", name, {"s": ">"}, count=1, block=0)[0][1][0][1]["n"]) != "end":
                found.append(int(value))

        threads = [threading.Thread(target=consume, args=(i, taken[i]), daemon=True) for i in range(6)]
        for thread in threads:
            thread.start()
        producer = self.client()
        for number in range(1000):
            producer.xadd("s", {"n": number})
        for _ in threads:
            producer.xadd("s", {"n": "end"})
        for thread in threads:
            thread.join(patience(30))
        self.assertEqual(sorted(sum(taken, [])), list(range(1000)))

    def test_a_consumer_learns_that_its_group_or_stream_is_gone(self):
        ends = {
            "NOGROUP": lambda c: c.xgroup_destroy("s", "g"),
            "NOGROUP ": lambda c: c.delete("s"),
            "NOGROUP  ": lambda c: c.flushall(),
            "NOGROUP   ": lambda c: c.pexpire("s", 50),
            "WRONGTYPE": lambda c: c.set("s", "v"),
        }
        for error, end in ends.items():
            with self.subTest(error=error):
                self.client().xgroup_create("s", "g", mkstream=True)
                result = self.read("a")
                end(self.client())
                until(lambda: result, 5, "the client is told")
                self.assertIn(error.strip(), str(result[0]))
                self.client().delete("s")

    @pytest.mark.quick
    def test_groups_go_on_under_another_leader(self):
        self.client().xgroup_create("s", "g", mkstream=True)
        for number in range(10):
            self.client().xadd("s", {"n": number}, id=f"{number + 1}-0")
        self.client().xreadgroup("g", "a", {"s": ">"}, count=6)
        self.client().xack("s", "g", "2-0")
        before = self.client().xpending_range("s", "g", "-", "+", 10)
        self.addCleanup(self.leader.start)
        self.leader.kill()
        self.leader = self.cluster.wait_leader()
        after = self.client().xpending_range("s", "g", "-", "+", 10)
        without_idle = lambda entries: [{**entry, "time_since_delivered": 0} for entry in entries]
        self.assertEqual(without_idle(after), without_idle(before))
        for earlier, later in zip(before, after):
            self.assertGreaterEqual(later["time_since_delivered"], earlier["time_since_delivered"])
        rest = self.client().xreadgroup("g", "b", {"s": ">"})
        self.assertEqual([entry for entry, _ in rest[0][1]], ["7-0", "8-0", "9-0", "10-0"])
