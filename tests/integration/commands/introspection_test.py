"""Commands for operators and tools. A node must answer and behave like a stock Redis."""

import socket
from time import monotonic

import pytest

from tests.harness.beside_redis import BesideRedis
from tests.harness.cluster import HOST, SANITIZED, until
from tests.harness.wire import Connection, ErrorReply


class Server:
    """One of the two servers, and the test's connections to it."""

    def __init__(self, test, port):
        self.test = test
        self.port = port
        self.one = self.connect()

    def connect(self):
        connection = Connection((HOST, self.port))
        self.test.addCleanup(connection.close)
        return connection

    def call(self, *args):
        return self.one.call(*args)

    def waits(self, count=1):
        """Waits until this many clients are blocked."""
        until(lambda: b"blocked_clients:%d\r\n" % count in self.call("INFO", "clients"), 10, "clients wait")


def is_silent(connection):
    """Whether no reply comes for a while."""
    before = connection.socket.gettimeout()
    connection.socket.settimeout(0.2)
    try:
        connection.read()
        return False
    except (TimeoutError, socket.timeout):
        return True
    finally:
        connection.socket.settimeout(before)


def field(line, name):
    return dict(part.split(b"=", 1) for part in line.split())[name]


def raw_reply(connection, *args):
    """The reply as bytes."""
    connection.send(*args)
    connection.send("ECHO", "the end")
    data = b""
    while not data.endswith(b"$7\r\nthe end\r\n"):
        data += connection.socket.recv(65536)
    return data


class Introspection(BesideRedis):
    maxDiff = 4000
    NODES = 3
    FLAGS = ("--enable_debug_command=local",)
    REDIS_ARGUMENTS = ["--enable-debug-command", "local"]

    def setUp(self):
        super().setUp()
        self.servers = [Server(self, self.redis_port), Server(self, self.cluster.wait_leader(agreed=True).port)]
        for server in self.servers:
            server.call("FLUSHALL")
            # The nodes run for all tests of the class, but Redis is started for each test.
            for setting in ("slowlog-log-slower-than 10000", "slowlog-max-len 128", "latency-monitor-threshold 0"):
                self.assertEqual(server.call("CONFIG", "SET", *setting.split()), "OK")

    def same(self, scenario):
        """Checks that the scenario returns the same for both servers."""
        redis, node = (scenario(server) for server in self.servers)
        self.assertEqual(redis, node)
        return node

    def test_mistakes_get_the_errors_of_redis(self):
        for words in (
            "CLIENT PAUSE",
            "CLIENT PAUSE x",
            "CLIENT PAUSE -1",
            "CLIENT PAUSE 1 SOME",
            "CLIENT PAUSE 1 ALL x",
            "CLIENT PAUSE 0",
            "CLIENT UNPAUSE",
            "CLIENT UNPAUSE x",
            "CLIENT UNBLOCK",
            "CLIENT UNBLOCK x",
            "CLIENT UNBLOCK x LATER",
            "CLIENT UNBLOCK 12345 ERROR",
            "CLIENT UNBLOCK 1 ERROR x",
            "CLIENT KILL TYPE pubsub",
            "CLIENT KILL ID x",
            "CLIENT LIST TYPE pubsub",
            "SLOWLOG GET -2",
            "SLOWLOG GET x",
            "SLOWLOG GET 1 2",
            "SLOWLOG LEN x",
            "LATENCY LATEST",
            "LATENCY HISTORY command",
            "LATENCY GRAPH command",
            "LATENCY RESET command",
            "LATENCY HISTOGRAM nothing",
            "LATENCY",
            "MEMORY STATS x",
            "MEMORY PURGE",
            "MEMORY NOTHING",
            "DEBUG",
            "DEBUG NOTHING",
            "DEBUG OBJECT",
            "DEBUG OBJECT nothing",
            "DEBUG PROTOCOL x",
            "DEBUG ERROR oops",
            "DEBUG SLEEP x",
            "DEBUG SET-ACTIVE-EXPIRE 1",
        ):
            with self.subTest(words):
                self.same(lambda server: server.call(*words.split()))

    # --- CLIENT -------------------------------------------------------------------------------------

    def test_client_unblock_releases_a_blocked_client(self):
        def scenario(server):
            results = []
            for command in ("BLPOP q 0", "BZPOPMIN q 0", "BLMOVE q to LEFT LEFT 0", "XREAD BLOCK 0 STREAMS s $"):
                for reason in ((), ("TIMEOUT",), ("ERROR",)):
                    client = server.connect()
                    number = client.call("CLIENT", "ID")
                    client.send(*command.split())
                    server.waits()
                    results.append((server.call("CLIENT", "UNBLOCK", number, *reason), client.read()))
                    results.append((server.call("CLIENT", "UNBLOCK", number), client.call("PING")))
            return results

        self.assertIn((1, "UNBLOCKED client unblocked via CLIENT UNBLOCK"), self.same(scenario))

    def test_wait_is_unblocked(self):
        def scenario(server):
            client = server.connect()
            number = client.call("CLIENT", "ID")
            client.call("SET", "k", "v")
            results = []
            for reason in ("TIMEOUT", "ERROR"):
                client.send("WAIT", "7", "0")
                server.waits()
                unblocked, reply = server.call("CLIENT", "UNBLOCK", number, reason), client.read()
                results.append((unblocked, "a number" if isinstance(reply, int) else reply))
            return results

        self.same(scenario)

    def test_a_pause_of_writes_lets_reads_through(self):
        def scenario(server):
            writer, publisher, transaction = (server.connect() for _ in range(3))
            transaction.call("MULTI")
            transaction.call("SET", "t", "1")
            results = [server.call("CLIENT", "PAUSE", "100000", "WRITE")]
            results.append(server.call("CLIENT", "PAUSE", "1", "WRITE"))  # does not shorten the pause
            writer.send("SET", "k", "v")
            publisher.send("PUBLISH", "c", "m")
            transaction.send("EXEC")
            server.waits(3)
            results += [server.call("GET", "k"), server.call("PING")]
            results += [is_silent(client) for client in (writer, publisher, transaction)]
            results.append(server.call("CLIENT", "UNPAUSE"))
            results += [client.read() for client in (writer, publisher, transaction)]
            return results + [server.call("GET", "k")]

        self.same(scenario)

    def test_a_pause_of_all_holds_back_everything_until_its_time_is_up(self):
        def scenario(server):
            client = server.connect()
            began = monotonic()
            return [server.call("CLIENT", "PAUSE", "600"), client.call("PING"), monotonic() - began > 0.3]

        self.assertEqual(self.same(scenario), ["OK", "PONG", True])

    def test_client_list_shows_the_state_of_each_client(self):
        def scenario(server):
            listener, waiter, watcher = (server.connect() for _ in range(3))
            numbers = [client.call("CLIENT", "ID") for client in (listener, waiter, watcher)]
            listener.call("SUBSCRIBE", "c")
            waiter.send("BLPOP", "q", "0")
            watcher.call("WATCH", "k")
            watcher.call("MULTI")
            watcher.call("PING")
            server.waits()
            server.call("SET", "k", "v")
            lines = server.call("CLIENT", "LIST", "ID", *numbers).splitlines()
            flags = [field(line, b"flags") for line in lines]
            listeners = server.call("CLIENT", "LIST", "TYPE", "pubsub").splitlines()
            return flags, len(listeners), server.call("CLIENT", "KILL", "TYPE", "pubsub")

        self.assertEqual(self.same(scenario), ([b"P", b"b", b"xd"], 1, 1))

    # --- SLOWLOG, LATENCY, INFO ---------------------------------------------------------------------

    def test_slow_commands_are_recorded_in_the_slowlog(self):
        def scenario(server):
            client = server.connect()
            client.call("CLIENT", "SETNAME", "bob")
            results = [server.call("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "20")]
            server.call("SLOWLOG", "RESET")
            for words in (
                ["SET", "k", "x" * 200],
                ["GET", "k"],
                ["DEL"] + ["k"] * 40,
                ["MULTI"],
                ["INCR", "n"],
                ["GET", "n"],
                ["EXEC"],
                ["AUTH", "secret"],
                ["AUTH", "default", "secret"],
                ["HELLO", "2", "AUTH", "default", "secret"],
                ["NOTHING"],
                ["GET"],
                ["EVAL", "return redis.call('GET', KEYS[1])", "1", "n"],
                ["PING"],
            ):
                client.call(*words)
            results.append(server.call("SLOWLOG", "LEN"))
            for entry in server.call("SLOWLOG", "GET", "-1"):
                number, time, took, words, address, name = entry
                mine = address.decode().endswith(":%d" % client.socket.getsockname()[1])
                results.append((words, name, mine, time > 1700000000, took >= 0))
            results.append(len(server.call("SLOWLOG", "GET")))
            results.append(server.call("CONFIG", "SET", "slowlog-log-slower-than", "-1"))
            results.append(server.call("SLOWLOG", "RESET"))
            client.call("GET", "k")
            return results + [server.call("SLOWLOG", "LEN")]

        self.same(scenario)

    def test_slowlog_settings_have_the_limits_of_redis(self):
        def scenario(server):
            results = []
            for name in ("slowlog-log-slower-than", "slowlog-max-len", "latency-monitor-threshold"):
                before = server.call("CONFIG", "GET", name)
                results += [before]
                results += [server.call("CONFIG", "SET", name, value) for value in ("-2", "-1", "x", "7")]
                results += [server.call("CONFIG", "GET", name), server.call("CONFIG", "SET", name, before[1])]
            return results

        redis, node = (scenario(server) for server in self.servers)
        for ours, theirs in zip(node, redis):
            if "between" not in str(theirs):  # how much fits may differ
                self.assertEqual(ours, theirs)

    def test_commands_are_counted(self):
        def scenario(server):
            client = server.connect()
            server.call("CONFIG", "RESETSTAT")
            for words in (
                "SET k v",
                "GET k",
                "GET",
                "LPUSH k a",
                "NOTHING",
                "CLIENT SETNAME x",
                "MULTI",
                "INCR n",
                "EXEC",
                "EVALSHA x 0",
                "RPUSH q a",
                "BLPOP q 0",
                "LPOP q",
            ):
                client.call(*words.split())
            lines = server.call("INFO", "commandstats", "errorstats").decode().splitlines()
            counted = {}
            for line in lines:
                name, _, facts = line.partition(":")
                if facts and "info" not in name and "config" not in name:
                    facts = dict(fact.split("=") for fact in facts.split(","))
                    counted[name] = {fact: value for fact, value in facts.items() if not fact.startswith("usec")}
            return counted

        self.same(scenario)

    def test_command_latencies_are_reported(self):
        def scenario(server):
            server.call("CONFIG", "RESETSTAT")
            for _ in range(10):
                server.call("SET", "k", "v")
            name, facts = server.call("LATENCY", "HISTOGRAM", "set", "nothing")
            line = next(
                line for line in server.call("INFO", "latencystats").decode().splitlines() if "usec_set" in line
            )
            shape = [part.split("=")[0] for part in line.split(",")]
            return name, facts[:3], facts[3][-1], shape

        self.same(scenario)

    # --- MONITOR ------------------------------------------------------------------------------------

    def watch(self, server, sent):
        """The messages that a client with MONITOR gets while these commands are sent, without times and ports."""
        monitor, client = server.connect(), server.connect()
        self.assertEqual(monitor.call("MONITOR"), "OK")
        for words in sent:
            client.call(*words)
        client.call("ECHO", "the end")
        address = "%s:%d" % client.socket.getsockname()
        lines = []
        while not lines or "the end" not in lines[-1]:
            time, line = monitor.read().split(" ", 1)
            self.assertRegex(time, r"^\d+\.\d{6}$")
            lines.append(line.replace(address, "client"))
        return lines

    def test_commands_are_shown_as_redis_shows_them(self):
        sent = [
            ["SELECT", "3"],
            ["SET", "k", b'b\x00\n"\xc3\xa9\\'],
            ["AUTH", "secret"],
            ["HELLO", "2", "AUTH", "default", "secret"],
            ["CONFIG", "GET", "save"],
            ["NOTHING"],
            ["GET"],
            ["LPUSH", "k", "x"],
            ["MULTI"],
            ["SET", "a", "1"],
            ["SELECT", "4"],
            ["GET", "a"],
            ["EXEC"],
            ["MULTI"],
            ["DISCARD"],
            ["MULTI"],
            ["NOTHING"],
            ["EXEC"],
            ["EVAL", "redis.call('select', 5) return redis.call('set', KEYS[1], 'x')", "1", "a"],
            ["RPUSH", "q", "1"],
            ["BLPOP", "q", "0"],
            ["PUBLISH", "c", "m"],
            ["CLIENT", "ID"],
            ["CLIENT", "LIST"],
        ]
        self.assertIn('[5 lua] "set" "a" "x"', self.same(lambda server: self.watch(server, sent)))

    def test_a_monitor_client_is_restricted_to_few_commands(self):
        def scenario(server):
            client = server.connect()
            number = client.call("CLIENT", "ID")
            results = [client.call("MONITOR")]
            results.append(field(server.call("CLIENT", "LIST", "ID", number), b"flags"))
            for words in ("GET k", "SET k v", "PUBLISH a b", "EVAL x 0", "RESET", "GET k"):
                results.append(client.call(*words.split()))
            return results

        self.same(scenario)

    def test_monitor_is_refused_in_a_transaction(self):
        def scenario(server):
            return [server.call(*words.split()) for words in ("MULTI", "MONITOR", "EXEC")]

        self.same(scenario)

    # --- MEMORY, DEBUG ------------------------------------------------------------------------------

    def test_memory_has_the_fields_of_redis(self):
        for server in self.servers:
            server.call("SET", "k", "x" * 100000)
        redis, node = (server.call("MEMORY", "STATS") for server in self.servers)
        names = set(node[::2])
        absent = {b"replication.backlog", b"clients.slaves", b"cluster.links", b"aof.buffer", b"db.0"}
        absent |= {b"lua.caches", b"functions.caches"}
        # Of Redis 7.4 and 8.0, and also about what does not exist here.
        newer = {b"overhead.db.hashtable.lut", b"overhead.db.hashtable.rehashing", b"db.dict.rehashing.count"}
        newer |= {b"replica.fullsync.buffer", b"script.VMs", b"allocator.muzzy"}
        self.assertEqual(set(redis[::2]) - names - newer, absent)
        facts = dict(zip(node[::2], node[1::2]))
        self.assertEqual(facts[b"keys.count"], 1)
        self.assertGreater(facts[b"dataset.bytes"], 100000)
        node = self.servers[1]
        self.assertIn(b"memory", node.call("MEMORY", "DOCTOR").lower())
        # A sanitizer brings its own allocator, which tells nothing.
        if not SANITIZED:
            self.assertGreater(facts[b"total.allocated"], facts[b"dataset.bytes"])
            self.assertIn(b"jemalloc", node.call("MEMORY", "MALLOC-STATS"))

    def test_replies_of_each_type_for_tests_of_clients(self):
        def scenario(server):
            client = server.connect()
            types = "string integer double bignum null array set map attrib verbatim true false".split()
            replies = []
            for protocol in ("2", "3"):
                client.call("HELLO", protocol)
                replies += [raw_reply(client, "DEBUG", "PROTOCOL", name) for name in types]
            return replies

        self.same(scenario)
        # As in Redis 8 and Valkey 9; Redis 7.0 sends the push message first.
        client = self.servers[1].connect()
        self.assertIsInstance(client.call("DEBUG", "PROTOCOL", "push"), ErrorReply)
        client.call("HELLO", "3")
        reply = b"$40\r\nSome real reply following the push reply\r\n"
        push = b">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n"
        self.assertEqual(raw_reply(client, "DEBUG", "PROTOCOL", "push"), reply + push + b"$7\r\nthe end\r\n")

    def test_values_are_described(self):
        """Without a list, which Redis 7.0 encodes in another way than later versions."""

        def scenario(server):
            for words in ("SET n 123", "SET s hello", "SADD set 1 2 3", "HSET h f v", "ZADD z 1 a"):
                server.call(*words.split())
            described = [server.call("DEBUG", "OBJECT", key) for key in ("n", "s", "set", "h", "z")]
            return [[part for part in text.split() if part[:3] in ("enc", "ser")] for text in described]

        self.same(scenario)

    @pytest.mark.timing
    def test_debug_sleep_blocks_clients_but_not_the_cluster(self):
        leader = self.cluster.wait_leader(agreed=True)
        term = leader.info("raft")["raft_term"]

        def scenario(server):
            sleeper, other = server.connect(), server.connect()
            server.call("CONFIG", "SET", "slowlog-log-slower-than", "100000")
            server.call("SLOWLOG", "RESET")
            sleeper.send("DEBUG", "SLEEP", "1.5")
            results = [is_silent(sleeper)]  # the server sleeps
            other.send("PING")
            results += [is_silent(other), sleeper.read(), other.read()]
            slow = server.call("SLOWLOG", "GET")
            return results + [slow[0][3], slow[0][2] >= 1400000]

        self.same(scenario)
        self.assertEqual(leader.info("raft")["raft_term"], term)
