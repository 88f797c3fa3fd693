"""MIGRATE: a key is here, on the target, or in both places, and the target gets only what is committed."""

import select
import socket
import time

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, ClusterTestCase, free_port_base, patience, until
from tests.harness.wire import Connection

LONG_MS = 600_000


class Target(Connection):
    """A server that replies when the test says so."""

    def __init__(self, test):
        self.listener = test.enterContext(socket.create_server((HOST, 0)))
        self.listener.settimeout(patience(20))
        self.port = self.listener.getsockname()[1]
        self.test = test

    def accept(self):
        self.socket = self.test.enterContext(self.listener.accept()[0])
        self.socket.settimeout(patience(20))
        self.buffer, self.at = b"", 0
        self.test.assertEqual(self.read(), [b"SELECT", b"0"])

    def receive(self, *keys):
        self.accept()
        self.send_raw(b"+OK\r\n")
        self.test.assertEqual([self.read()[:2] for _ in keys], [[b"RESTORE", key] for key in keys])


class Migrate(ClusterTestCase):
    NODES = 3
    FLAGS = ONE_LEADER

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.client = self.enterContext(self.leader.connect(30 * TIME_FACTOR))
        self.other = self.enterContext(self.leader.connect(30 * TIME_FACTOR))
        self.client.pipeline([("FLUSHALL",), ("MSET", "a", 1, "b", 2, "c", 3)])

    def keys(self):
        return sorted(self.other.call("KEYS", "*"))

    def begin(self, *keys, timeout_ms=LONG_MS):
        target = Target(self)
        self.client.send("MIGRATE", HOST, target.port, "", 0, timeout_ms, "KEYS", *keys)
        return target

    def redis(self, *arguments):
        port = start_redis(self, arguments)
        return port, self.enterContext(Connection((HOST, port)))

    def test_keys_move_to_a_redis_with_their_ttls_and_leave_all_nodes(self):
        port, redis = self.redis()
        large = bytes(range(256)) * 8192
        self.client.pipeline([("SET", "large", large, "EX", 1000), ("RPUSH", "list", 1, "x")])
        call = ("MIGRATE", "localhost", port, "", 3, LONG_MS, "KEYS", "large", "absent", "list", "a", "a")
        self.assertEqual(self.client.pipeline([("SET", "a", "new"), call, call]), ["OK", "OK", "NOKEY"])
        redis.call("SELECT", 3)
        self.assertEqual(redis.call("MGET", "a", "large"), [b"new", large])
        self.assertEqual(redis.call("LRANGE", "list", 0, -1), [b"1", b"x"])
        self.assertEqual([redis.call("TTL", "a"), 500 < redis.call("TTL", "large") <= 1000], [-1, True])
        for node in self.cluster.nodes:
            with node.connect() as connection:
                self.assertEqual(connection.pipeline([("READONLY",), ("DBSIZE",)]), ["OK", 2])

    def test_a_user_that_has_lost_the_key_meanwhile_does_not_delete_it(self):
        self.other.call("ACL", "SETUSER", "mover", "on", ">p", "~*", "+@all")
        self.client.call("AUTH", "mover", "p")
        target = self.begin("a")
        target.receive(b"a")
        self.other.call("ACL", "SETUSER", "mover", "resetkeys")
        target.send_raw(b"+OK\r\n")
        self.assertEqual(self.client.read().code, "IOERR")
        self.assertIn(b"a", self.keys())

    def test_copy_replace_and_the_errors_of_the_target(self):
        port, redis = self.redis()
        self.assertEqual(self.client.call("MIGRATE", HOST, port, "a", 0, LONG_MS, "COPY"), "OK")
        self.client.call("SET", "a", "new")
        self.assertEqual(
            self.client.call("MIGRATE", HOST, port, "", 0, LONG_MS, "KEYS", "a", "b"),
            "ERR Target instance replied with error: BUSYKEY Target key name already exists.",
        )
        self.assertEqual([self.keys(), redis.call("MGET", "a", "b")], [[b"a", b"c"], [b"1", b"2"]])
        self.assertEqual(self.client.call("MIGRATE", HOST, port, "a", 0, LONG_MS, "REPLACE"), "OK")
        self.assertIn("DB index is out of range", self.client.call("MIGRATE", HOST, port, "c", 99, LONG_MS))
        self.assertEqual([self.keys(), redis.call("MGET", "a", "c")], [[b"c"], [b"new", None]])

    def test_passwords_reach_the_target_and_not_the_monitors(self):
        port, redis = self.redis()
        redis.pipeline([("ACL", "SETUSER", "keys", "on", ">two", "~*", "+@all"), ("CONFIG", "SET", "requirepass", "one")])
        self.other.call("MONITOR")
        for words, shown, reply in (
            ((), "", "NOAUTH"),
            (("AUTH", "wrong"), ' "AUTH" "(redacted)"', "WRONGPASS"),
            (("AUTH", "one", "COPY"), ' "AUTH" "(redacted)" "COPY"', "OK"),
            (("REPLACE", "AUTH2", "keys", "two"), ' "REPLACE" "AUTH2" "(redacted)" "(redacted)"', "OK"),
        ):
            self.assertIn(reply, self.client.call("MIGRATE", HOST, port, "a", 0, LONG_MS, *words))
            self.assertTrue(self.other.read().endswith(f'"{LONG_MS}"{shown}'))

    def test_wrong_calls(self):
        start = ("MIGRATE", HOST, free_port_base(1))
        for words, error in (
            (("a", 0, 0), "IOERR error or timeout connecting"),
            (("a", 0, "x"), "not an integer"),
            (("a", "x", 0), "not an integer"),
            (("a", 0, 0, "AUTH2", "user"), "syntax error"),
            (("a", 0, 0, "KEYS", "b"), "must be set to the empty string"),
        ):
            self.assertIn(error, self.client.call(*start, *words))
        call = (*start, "a", 0, 0)
        self.assertEqual(self.cluster.followers()[0].call(*call).code, "MOVED")
        self.assertIn("inside a transaction", self.client.pipeline([("MULTI",), call, ("DISCARD",)])[1])
        self.assertIn("not allowed from script", self.client.call("EVAL", "return redis.call(unpack(ARGV))", 0, *call))
        self.assertEqual(self.client.call("COMMAND", "GETKEYS", *call), [b"a"])
        self.assertEqual(self.client.call("COMMAND", "GETKEYS", *start, "", 0, 0, "AUTH", "keys", "KEYS", "b"), [b"b"])
        self.assertEqual(self.keys(), [b"a", b"b", b"c"])

    def test_a_key_stays_until_the_target_has_acknowledged_it(self):
        for replies, error in ((b"+OK\r\n", "reading"), (b"+OK\r\nHTTP/1.1 400\r\n", "reading"), (b"+OK\r\n-NO\r\n", "NO")):
            self.other.call("SET", "a", 1)
            target = self.begin("a", "b")
            target.receive(b"a", b"b")
            self.assertEqual(self.keys(), [b"a", b"b", b"c"])
            target.send_raw(replies)
            target.close()
            self.assertIn(error, self.client.read())
            self.assertEqual(self.keys(), [b"b", b"c"])

    def test_a_key_that_changes_meanwhile_stays(self):
        self.other.pipeline([("XADD", "s", 1, "f", "v"), ("XGROUP", "CREATE", "s", "g", 0)])
        for key, change in (
            (b"a", ("APPEND", "a", "x")),
            (b"a", ("EXPIRE", "a", 1000)),
            (b"s", ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")),
        ):
            self.other.call("SET", "b", 2)
            target = self.begin(key, "b")
            target.receive(key, b"b")
            self.other.call(*change)
            target.send_raw(b"+OK\r\n+OK\r\n")
            self.assertIn(f"IOERR the key '{key.decode()}' was modified", self.client.read())
            self.assertEqual(self.keys(), [b"a", b"c", b"s"])

    def test_a_key_that_is_sent_to_its_own_cluster_is_not_lost(self):
        self.assertEqual(self.client.call("MIGRATE", HOST, self.leader.port, "a", 0, LONG_MS, "REPLACE").code, "IOERR")
        self.assertEqual(self.other.call("GET", "a"), b"1")

    def test_the_timeout_ends_the_wait_for_a_silent_target(self):
        began = time.monotonic()
        self.begin("a", timeout_ms=50)
        self.assertEqual(self.client.read().code, "IOERR")
        self.assertGreater(time.monotonic() - began, 0.045)
        self.assertEqual(self.keys(), [b"a", b"b", b"c"])

    def test_the_connections_are_limited_and_end_with_their_clients(self):
        target = Target(self)
        call = ("MIGRATE", HOST, target.port, "a", 0, LONG_MS)
        clients = [self.enterContext(self.leader.connect()) for _ in range(32)]
        for client in clients:
            client.send(*call)
            target.accept()
        self.assertIn("too many open MIGRATE connections", self.client.call(*call))
        for client in clients:
            client.close()
        self.assertTrue(target.closed_within(20 * TIME_FACTOR))
        until(lambda: "too many" not in self.client.call(*call[:-1], 1), 20, "there is room again")

    def pause_followers(self):
        for node in self.cluster.followers():
            node.pause()
            self.addCleanup(node.resume)

    def test_the_target_gets_nothing_that_is_not_committed(self):
        self.pause_followers()
        last = self.leader.raft()["raft_last_index"]
        self.other.send("SET", "a", "uncommitted")
        until(lambda: self.leader.raft()["raft_last_index"] != last, 20, "the write is in the leader's log")
        target = self.begin("a")
        self.assertIn(self.client.read().code, ("CLUSTERDOWN", "MOVED"))
        self.assertEqual(select.select([target.listener], [], [], 0)[0], [])

    def test_a_deletion_that_is_not_committed_is_not_acknowledged(self):
        target = self.begin("a")
        target.receive(b"a")
        self.pause_followers()
        target.send_raw(b"+OK\r\n")
        self.assertRegex(self.client.read(), "^(UNKNOWN|IOERR) the keys were copied to the target")

    def test_a_former_leader_deletes_nothing(self):
        target = self.begin("a")
        target.receive(b"a")
        self.assertEqual(self.other.call("RAFT.TRANSFER"), "OK")
        target.send_raw(b"+OK\r\n")
        self.assertEqual(self.client.read().code, "IOERR")
        self.assertEqual(self.cluster.call("GET", "a"), b"1")
