"""Exchanges RDB files and dumped values with a stock Redis, in both directions."""

import json
import os
import shutil
import subprocess
import tempfile
import threading

from tests.harness.cluster import BUILD_DIR, HOST, ONE_LEADER, SERVER, TIME_FACTOR, Cluster, ClusterTestCase, die_with_parent, free_port_base, patience, until
from tests.harness.wire import Connection, ConnectionLost, ErrorReply

TOOL = os.path.join(BUILD_DIR, "rdb_tool")
FUTURE = 4102444800000  # the year 2100

# Strings in all forms that Redis uses in files and in dumps.
VALUES = {
    **{f"number:{n}": str(n) for n in (0, 1, -1, 127, -128, 128, -129, 32767, -32769, 2**31 - 1, -(2**31))},
    **{f"large:{n}": str(n) for n in (2**31, 2**63 - 1, -(2**63))},
    **{f"no-number:{n}": n for n in ("", "+1", "007", "1.5", "-0", "12345678901234567890")},
    **{f"text:{n}": "t" * n for n in (1, 20, 21, 44, 45, 63, 64, 16383, 16384, 300000)},
    "bytes": b"\x00\r\n\xff'\"\\",
    "noise": os.urandom(5000),
}

# The first seven fields of XINFO STREAM. Those of Redis 8 follow them.
OLDER_STREAM_INFO = "return {unpack(redis.call('XINFO', 'STREAM', KEYS[1]), 1, 14)}"
# Commands that make a container, and a command that shows all of it in the same order as a stock Redis.
CONTAINERS = [
    (("HSET", "hash", "b", "1", "a", "two", "c", "-300"), ("HGETALL", "hash")),
    (("HSET", "large hash", "a", "x" * 70), ("HGETALL", "large hash")),
    (("RPUSH", "list", "a", "1", "x" * 10000), ("LRANGE", "list", 0, -1)),
    (("SADD", "integers", "3", "-1", "70000"), ("SMEMBERS", "integers")),
    (("SADD", "set", "a"), ("SMEMBERS", "set")),
    (("ZADD", "sorted", "1.5", "a", "-2", "b"), ("ZRANGE", "sorted", 0, -1, "WITHSCORES")),
    (("ZADD", "large sorted", "1", "a", "0.125", "x" * 70), ("ZRANGE", "large sorted", 0, -1, "WITHSCORES")),
    (("XADD", "stream", "5-1", "a", "1", "b", "x" * 300), ("XRANGE", "stream", "-", "+")),
    (("XADD", "empty stream", "MAXLEN", "0", "5-1", "a", "1"), ("EVAL", OLDER_STREAM_INFO, 1, "empty stream")),
]


LIBRARY = """#!lua name=lib
redis.register_function{
  function_name = 'add',
  description = 'adds one',
  callback = function(keys) return redis.call('INCR', keys[1]) end
}"""


def as_bytes(text):
    return text if isinstance(text, bytes) else text.encode()


class StockRedis:
    """Debian's redis-check-rdb is the server under another name, in a package that does not start a service."""

    def __init__(self, folder, *arguments):
        self.port = free_port_base(1)
        self.process = subprocess.Popen(
            ["redis-server", "--port", str(self.port), "--bind", HOST, "--save", "", "--dir", folder, *arguments],
            executable=shutil.which("redis-server") or shutil.which("redis-check-rdb"),
            stdout=subprocess.DEVNULL,
            preexec_fn=die_with_parent,
        )
        until(self.answers, 20 * TIME_FACTOR, "Redis answers")

    def connect(self):
        return Connection((HOST, self.port))

    def answers(self):
        try:
            with self.connect() as connection:
                return connection.call("PING") == "PONG"
        except OSError:
            return False

    def call(self, *args):
        with self.connect() as connection:
            return connection.call(*args)

    def close(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()


def tool(*args):
    return subprocess.run([TOOL, *args], capture_output=True, text=True, timeout=patience(60))


class Rdb(ClusterTestCase):
    NODES = 3
    FLAGS = ONE_LEADER

    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.cluster.call("FLUSHALL")
        self.cluster.call("FUNCTION", "FLUSH")

    def redis(self, *arguments):
        server = StockRedis(self.folder, *arguments)
        self.addCleanup(server.close)
        return server

    def keys_in(self, path):
        """{key: (value, deadline)} as bytes, read by our reader. Keys of other databases than 0 are (number,
        key)."""
        result = tool("read", path)
        self.assertEqual(result.returncode, 0, result.stderr)
        keys = {}
        for line in result.stdout.splitlines():
            database, key, value, deadline = line.split(" ")
            place = bytes.fromhex(key) if database == "0" else (int(database), bytes.fromhex(key))
            keys[place] = (bytes.fromhex(value), int(deadline))
        return keys

    def saved(self, redis):
        self.assertEqual(redis.call("SAVE"), "OK")
        return os.path.join(self.folder, "dump.rdb")

    def written_by_us(self):
        folder = os.path.join(self.folder, "snapshots")
        result = tool("varied", folder)
        self.assertEqual(result.returncode, 0, result.stderr)
        return os.path.join(folder, "snapshot-7-3.rdb")

    def test_redis_check_rdb_accepts_our_file(self):
        result = subprocess.run(
            ["redis-check-rdb", self.written_by_us()], capture_output=True, text=True, errors="replace", timeout=60
        )
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertIn("Checksum OK", result.stdout)
        self.assertIn("RDB looks OK", result.stdout)

    def test_a_stock_redis_loads_our_file_with_the_same_data(self):
        path = self.written_by_us()
        expected = self.keys_in(path)
        self.assertGreater(len(expected), 50)
        shutil.copy(path, os.path.join(self.folder, "dump.rdb"))
        self.assertIn((3, b"third"), expected)
        with self.redis().connect() as connection:
            self.same_data(connection, expected)

    def test_dumps_of_a_stock_redis_are_read(self):
        for policy, compression in (("noeviction", "yes"), ("allkeys-lru", "no"), ("allkeys-lfu", "yes")):
            with self.subTest(policy=policy):
                redis = self.redis("--maxmemory-policy", policy, "--maxmemory", "1gb", "--rdbcompression", compression)
                with redis.connect() as connection:
                    connection.call("FLUSHALL")
                    for number, (key, value) in enumerate(VALUES.items()):
                        deadline = ("PXAT", FUTURE + number) if number % 2 else ()
                        self.assertEqual(connection.call("SET", key, value, *deadline), "OK")
                keys = self.keys_in(self.saved(redis))
                expected = {
                    as_bytes(key): (as_bytes(value), FUTURE + number if number % 2 else -1)
                    for number, (key, value) in enumerate(VALUES.items())
                }
                self.assertEqual(keys, expected)
                redis.close()
                os.remove(os.path.join(self.folder, "dump.rdb"))

    def test_values_go_both_ways_as_dumps(self):
        redis = self.redis()
        with redis.connect() as theirs, self.cluster.wait_leader(agreed=True).connect() as ours:
            for key, value in VALUES.items():
                value = as_bytes(value)
                theirs.call("SET", key, value)
                self.assertEqual(ours.call("RESTORE", key, 0, theirs.call("DUMP", key)), "OK", key)
                self.assertEqual(as_bytes(ours.call("GET", key)), value, key)
                encodings = [c.call("OBJECT", "ENCODING", key) for c in (ours, theirs)]
                self.assertEqual(encodings[0], encodings[1], key)
                reply = theirs.call("RESTORE", key, FUTURE, ours.call("DUMP", key), "REPLACE", "ABSTTL")
                self.assertEqual(reply, "OK", key)
                self.assertEqual(as_bytes(theirs.call("GET", key)), value, key)
            for command, read in CONTAINERS:
                theirs.call(*command)
                key = command[1]
                self.assertEqual(ours.call("RESTORE", key, 0, theirs.call("DUMP", key)), "OK", key)
                self.assertEqual(ours.call(*read), theirs.call(*read), key)
                encodings = [c.call("OBJECT", "ENCODING", key) for c in (ours, theirs)]
                # Since Redis 7.2, small lists and sets are listpacks, too.
                newer = command[0] in ("SADD", "RPUSH", "LPUSH") and encodings[0] == b"listpack"
                self.assertTrue(newer or encodings[0] == encodings[1], (key, encodings))
                self.assertEqual(theirs.call("RESTORE", key, 0, ours.call("DUMP", key), "REPLACE"), "OK", key)
                self.assertEqual(ours.call(*read), theirs.call(*read), key)

    def test_errors_of_restore_are_those_of_redis(self):
        redis = self.redis()
        with redis.connect() as theirs, self.cluster.wait_leader(agreed=True).connect() as ours:
            theirs.call("SET", "k", "v")
            payload = theirs.call("DUMP", "k")
            ours.call("SET", "k", "v")
            damaged = payload[:1] + bytes([payload[1] ^ 1]) + payload[2:]
            for args in (
                ("k", 0, payload),
                ("k", -1, payload, "REPLACE"),
                ("k", "x", payload, "REPLACE"),
                ("k", 0, damaged, "REPLACE"),
                ("k", 0, "", "REPLACE"),
                ("k", 0, payload, "REPLACE", "FREQ", 256),
                ("k", 0, payload, "REPLACE", "IDLETIME", -1),
                ("k", 0, payload, "REPLACE", "IDLETIME", 1, "FREQ", 1),
                ("k", 0, payload, "NOSUCH"),
                ("k", 1, payload, "REPLACE", "ABSTTL"),
                ("k", 0, payload, "REPLACE", "FREQ", 5),
            ):
                self.assertEqual(ours.call("RESTORE", *args), theirs.call("RESTORE", *args), args)
                self.assertEqual(ours.call("EXISTS", "k"), theirs.call("EXISTS", "k"), args)
                for connection in (ours, theirs):
                    connection.call("SET", "k", "v")

    def test_import_brings_a_dump_in_and_survives_a_change_of_leaders(self):
        redis = self.redis()
        count = 20000
        with redis.connect() as connection:
            connection.pipeline([("SET", f"k:{i}", f"value {i}", "PXAT", FUTURE + i) for i in range(count)])
        path = self.saved(redis)
        leader = self.cluster.wait_leader(agreed=True)

        def kill_when_under_way():
            until(lambda: self.size() > count // 20, 60 * TIME_FACTOR, "the import is under way")
            leader.kill()

        killer = threading.Thread(target=kill_when_under_way)
        killer.start()
        # With ONE_LEADER an election may take longer than the default limit.
        timeout = ("--timeout_ms", str(round(30_000 * TIME_FACTOR)))
        result = self.cluster.run_cli("import", path, "--pipeline", "50", *timeout, seconds=180 * TIME_FACTOR)
        killer.join()
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertIn(f"keys={count} imported={count} expired=0 existing=0", result.stdout)
        self.assertFalse(leader.alive())
        leader.start()
        self.assertEqual(self.cluster.call("DBSIZE"), count)
        self.assertEqual(self.cluster.call("GET", "k:77"), b"value 77")
        self.assertEqual(self.cluster.call("PEXPIRETIME", "k:77"), FUTURE + 77)
        # A second import changes nothing and reports that. Keys with another value are left alone.
        self.cluster.call("SET", "k:5", "mine")
        again = self.cluster.run_cli("import", path, seconds=180 * TIME_FACTOR)
        self.assertEqual(again.returncode, 1)
        self.assertIn("existing=1", again.stdout)
        self.assertIn("'k:5'", again.stderr)
        self.assertEqual(self.cluster.call("GET", "k:5"), b"mine")

    def fill(self, connection):
        """Writes VALUES with and without deadlines. Returns {key: (value, deadline)} as bytes."""
        expected = {}
        for number, (key, value) in enumerate(VALUES.items()):
            deadline = FUTURE + number if number % 2 else -1
            reply = connection.call("SET", key, value, *(("PXAT", deadline) if deadline != -1 else ()))
            self.assertEqual(reply, "OK", key)
            expected[as_bytes(key)] = (as_bytes(value), deadline)
        self.assertEqual(connection.pipeline([("SELECT", 3), ("SET", "k", "three"), ("SELECT", 0)]), ["OK"] * 3)
        expected[(3, b"k")] = (b"three", -1)
        return expected

    def same_data(self, connection, expected):
        places = {place if isinstance(place, tuple) else (0, place): facts for place, facts in expected.items()}
        for database in {database for database, _ in places}:
            self.assertEqual(connection.call("SELECT", database), "OK")
            self.assertEqual(connection.call("DBSIZE"), sum(place[0] == database for place in places))
            for key, (value, deadline) in [(key, facts) for (number, key), facts in places.items() if number == database]:
                self.assertEqual(as_bytes(connection.call("GET", key)), value, key)
                self.assertEqual(connection.call("PEXPIRETIME", key), deadline, key)
        connection.call("SELECT", 0)

    def export(self, *flags):
        path = os.path.join(self.folder, "dump.rdb")
        result = self.cluster.run_cli("export", "--out", path, "--json", *flags)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertEqual(os.listdir(self.folder), ["dump.rdb"])
        return path, json.loads(result.stdout)

    def test_an_export_is_loaded_by_a_stock_redis_with_the_same_data(self):
        with self.cluster.wait_leader(agreed=True).connect() as ours:
            expected = self.fill(ours)
        # These values make the file so large that it is sent in several parts.
        for number in range(12):
            noise = os.urandom(200_000)
            self.assertEqual(self.cluster.call("SET", f"noise:{number}", noise), "OK")
            expected[b"noise:%d" % number] = (noise, -1)
        path, facts = self.export()
        self.assertEqual(facts["keys"], len(expected))
        self.assertEqual(facts["bytes"], os.path.getsize(path))
        checked = subprocess.run(
            ["redis-check-rdb", path], capture_output=True, text=True, errors="replace", timeout=patience(60)
        )
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)
        self.assertIn("Checksum OK", checked.stdout)
        self.assertIn("RDB looks OK", checked.stdout)
        redis = self.redis()
        with redis.connect() as theirs:
            self.same_data(theirs, expected)
        redis.close()
        self.assertEqual(self.keys_in(path), expected)

    def test_an_export_is_point_in_time_and_has_all_acknowledged_writes(self):
        """Two keys change together. (The writer may lose some transactions when the leader is lost.)"""
        stop = threading.Event()
        totals = []

        def transfer():
            while not stop.is_set():
                try:
                    with self.cluster.wait_leader().connect() as connection:
                        while not stop.is_set():
                            commands = [("MULTI",), ("INCR", "left"), ("DECR", "right"), ("EXEC",)]
                            done = connection.pipeline(commands)[-1]
                            if not isinstance(done, list):
                                break
                            totals.append(done[0])
                except (OSError, ConnectionLost):
                    continue

        for begin in range(0, 20000, 2000):
            filler = [word for i in range(begin, begin + 2000) for word in (f"filler:{i}", "x" * 100)]
            self.assertEqual(self.cluster.call("MSET", *filler), "OK")
        writer = threading.Thread(target=transfer)
        writer.start()
        try:
            for node in (None, *self.cluster.nodes):
                until(lambda before=len(totals): len(totals) > before + 10, 20, "writes go on")
                acknowledged = totals[-1]
                path, facts = self.export("--replace", *(("--node", str(node.id)) if node else ()))
                if node:
                    self.assertEqual(facts["node"], node.id)
                keys = self.keys_in(path)
                left, right = int(keys[b"left"][0]), int(keys[b"right"][0])
                self.assertEqual(left, -right, "half of a transaction")
                self.assertGreaterEqual(left, acknowledged)
                self.assertEqual(len(keys), 20002)
        finally:
            stop.set()
            writer.join()

    def test_a_snapshot_is_taken_of_the_node_that_is_asked(self):
        leader = self.cluster.wait_leader(agreed=True)
        leader.call("SET", "k", "v")
        for node in self.cluster.nodes:
            _, facts = self.export("--replace", "--node", str(node.id))
            self.assertEqual(facts["node"], node.id)
            raft = node.raft()
            self.assertEqual(facts["index"], int(raft["raft_snapshot_index"]))
            file = os.path.join(node.data_dir, "snapshots", f"snapshot-{facts['index']}-{facts['term']}.rdb")
            self.assertEqual(facts["bytes"], os.path.getsize(file))
        self.assertEqual(self.export("--replace")[1]["node"], leader.id)

    def test_a_dump_bootstraps_a_new_cluster_that_others_join(self):
        redis = self.redis()
        with redis.connect() as theirs:
            expected = self.fill(theirs)
            theirs.call("FUNCTION", "LOAD", LIBRARY)
            libraries = theirs.call("FUNCTION", "LIST", "WITHCODE")
        path = self.saved(redis)
        with Cluster(1, (*ONE_LEADER, f"--import_rdb={path}"), spare=2) as cluster:
            cluster.flags = list(ONE_LEADER)
            first = cluster.nodes[0]
            with first.connect() as ours:
                self.same_data(ours, expected)
                self.assertEqual(ours.call("SET", "new", "1"), "OK")
                self.assertEqual(ours.call("FCALL", "add", 1, "new"), 2)
            expected[b"new"] = (b"2", -1)
            for node_id in (2, 3):
                node = cluster.new_node(node_id)
                until(node.answers, 20, f"{node} answers")
                added = cluster.run_cli(
                    "members", "add", "--id", str(node_id),
                    "--client", f"{HOST}:{node.port}", "--peer", f"{HOST}:{node.peer_port}",
                )  # fmt: skip
                self.assertEqual(added.returncode, 0, added)
                cluster.wait_caught_up(node)
                with node.connect() as reader:
                    reader.call("READONLY")
                    self.same_data(reader, expected)
                    self.assertEqual(reader.call("FUNCTION", "LIST", "WITHCODE"), libraries)
            first.terminate()
            first.start()
            cluster.wait_all()
            cluster.wait_caught_up(first)
            with first.connect() as reader:
                reader.call("READONLY")
                self.same_data(reader, expected)

    def test_a_dump_with_unsupported_data_bootstraps_no_cluster(self):
        redis = self.redis()
        with redis.connect() as theirs:
            theirs.call("SET", "good", "v")
            theirs.call("SELECT", 3)
            theirs.call("SET", "other", "v")
        path = self.saved(redis)
        data = os.path.join(self.folder, "data")
        base = free_port_base(1)
        result = subprocess.run(
            [SERVER, f"--import_rdb={path}", f"--data_dir={data}", f"--listen={HOST}:{base}", "--databases=3"],
            capture_output=True,
            text=True,
            timeout=patience(20),
        )
        self.assertEqual(result.returncode, 1)
        self.assertIn("key 'other' is in database 3, but --databases=3", result.stderr)
        self.assertFalse(os.path.exists(data))

    def size(self):
        try:
            reply = self.cluster.wait_leader().call("DBSIZE")
            return 0 if isinstance(reply, ErrorReply) else reply
        except (OSError, ConnectionError):
            return 0

    def test_functions_go_both_ways(self):
        redis = self.redis()
        with redis.connect() as theirs:
            theirs.call("SET", "n", "5")
            self.assertEqual(theirs.call("FUNCTION", "LOAD", LIBRARY), b"lib")
            listed = theirs.call("FUNCTION", "LIST", "WITHCODE")
        path = self.saved(redis)
        for _ in range(2):
            result = self.cluster.run_cli("import", path)
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertIn("libraries=1", result.stdout)
        self.assertEqual(self.cluster.call("FUNCTION", "LIST", "WITHCODE"), listed)
        self.assertEqual(self.cluster.call("FCALL", "add", 1, "n"), 6)
        redis.close()
        self.export("--replace")
        with self.redis().connect() as theirs:
            self.assertEqual(theirs.call("FUNCTION", "LIST", "WITHCODE"), listed)
            self.assertEqual(theirs.call("FCALL", "add", 1, "n"), 7)

    def test_import_brings_all_databases(self):
        redis = self.redis()
        with redis.connect() as theirs:
            expected = self.fill(theirs)
        result = self.cluster.run_cli("import", self.saved(redis))
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        with self.cluster.wait_leader(agreed=True).connect() as ours:
            self.same_data(ours, expected)
