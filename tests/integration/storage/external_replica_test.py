"""SYNC and PSYNC: Debian's Redis 7.0 follows a cluster, redis-cli fetches its data, and a client reads the stream."""

import itertools
import os
import re
import subprocess
import tempfile

import pytest

from tests.harness.beside_redis import debian_redis, start_redis
from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, Cluster, patience, until
from tests.harness.external_replica import FAR, Followed, Follows, contents, info
from tests.harness.wire import Connection, ConnectionLost

LIBRARY = "#!lua name=one\nredis.register_function('one', function() return 1 end)"
PORTS = itertools.count(1)


class Reader(Connection):
    """A replica that only reads."""

    def __init__(self, node, *replconf, port=None):
        super().__init__(node.address, 20 * TIME_FACTOR)
        self.port = port or next(PORTS)
        assert self.call("REPLCONF", "listening-port", self.port, *replconf) == "OK"

    def line(self):
        return self._line().lstrip(b"\n").decode()

    def psync(self, *position):
        """Returns the words of the reply. Keeps the file that follows it, if any."""
        self.send("PSYNC", *(position or ("?", -1)))
        reply = self.line()
        if reply.startswith("+FULLRESYNC"):
            self.file = self._exactly(int(self.line()[1:]))
        return reply

    def next_write(self):
        while (words := self.read()) == [b"PING"]:
            pass
        return b" ".join(words).decode()

    def writes_until_closed(self):
        writes = []
        try:
            while True:
                writes.append(self.next_write())
        except ConnectionLost:
            return writes


class Redis7(Follows, Followed):
    def reader(self, *replconf, **more):
        return self.enterContext(Reader(self.leader, *replconf, **more))

    def following_reader(self, *replconf):
        reader = self.reader(*replconf)
        self.assertRegex(reader.psync(), r"^\+FULLRESYNC [0-9a-f]{40} \d+$")
        return reader

    def test_the_number_of_replicas_is_limited(self):
        readers = [self.following_reader() for _ in range(8)]
        self.assertIn("the maximum of 8 external replicas", self.reader().psync())
        readers[0].close()
        until(lambda: self.reader().psync().startswith("+FULLRESYNC"), 10, "there is room for another replica")

    def test_what_depends_on_this_node_is_sent_as_its_result(self):
        reader = self.following_reader()
        session = self.ours.call("RAFT.SESSION", "OPEN")

        def sent(*words, count=1):
            self.reply = self.ours.call(*words)
            return [reader.next_write() for _ in range(count)]

        self.assertEqual(sent("SADD", "s", "a", "b", count=2), ["SELECT 0", "SADD s a b"])
        self.assertEqual(sent("SPOP", "s"), [f"SREM s {self.reply.decode()}"])
        self.assertEqual(sent("EXPIRE", "s", 1000), [f"PEXPIREAT s {self.ours.call('PEXPIRETIME', 's')}"])
        self.assertEqual(sent("RAFT.ONCE", session, 1, "RPUSH", "l", "a"), ["RPUSH l a"])
        self.ours.call("RAFT.ONCE", session, 1, "RPUSH", "l", "a")
        self.assertEqual(sent("BLPOP", "absent", "l", 0), ["LPOP l"])
        script = "redis.call('incr', 'n') redis.call('incrbyfloat', 'n', 0.5)"
        self.assertEqual(sent("EVAL", script, 0, count=4), ["MULTI", "incr n", "SET n 1.5", "EXEC"])
        self.assertEqual(sent("PSETEX", "short", 20, "v", count=2)[1], "DEL short")
        self.ours.call("XGROUP", "CREATE", "x", "g", 0, "MKSTREAM")
        self.assertEqual(sent("XADD", "x", "*", "f", "v", count=2)[1], f"XADD x {self.reply.decode()} f v")
        entry = self.reply.decode()
        writes = sent("XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">", count=5)
        delivered = self.ours.call("XINFO", "STREAM", "x", "FULL")[-1][0]
        time_ms = delivered[delivered.index(b"pending") + 1][0][2]
        self.assertEqual(
            writes[1:4],
            [
                "XGROUP CREATECONSUMER x g c",
                f"XCLAIM x g c 0 {entry} TIME {time_ms} RETRYCOUNT 1 FORCE JUSTID",
                f"XGROUP SETID x g {entry} ENTRIESREAD 1",
            ],
        )

    def test_an_undone_script_is_not_sent_and_evicted_keys_are(self):
        replica = self.start_replica()
        self.catch_up(replica)
        self.addCleanup(self.ours.call, "CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "noeviction")
        self.assertEqual(self.ours.call("CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-random"), "OK")
        script = "redis.call('select', 3) redis.call('set', 'undone', 1) redis.call('setrange', 'huge', 400000000, 'x')"
        self.assertIn("OOM", self.ours.call("EVAL", script, 0))
        self.ours.pipeline([("SELECT", 3), *(("SET", key, "v" * 50_000) for key in range(40)), ("SELECT", 0)])
        self.assertNotEqual(self.leader.info("stats")["evicted_keys"], "0")
        self.assert_equal_data(replica)

    @pytest.mark.quick
    def test_a_broken_link_resumes_at_its_offset(self):
        replica = self.start_replica()
        self.catch_up(replica)
        before = self.leader.info("stats")
        self.assertEqual(self.ours.pipeline([("INCR", "n"), ("CLIENT", "KILL", "TYPE", "replica"), ("INCR", "n")]), [1, 1, 2])
        self.assert_equal_data(replica)
        after = self.leader.info("stats")
        self.assertEqual([int(after[name]) - int(before[name]) for name in ("sync_full", "sync_partial_ok")], [0, 1])
        _, history, offset = self.reader().psync().split()
        for position in ((history, int(offset) + 10**9), (history, 0), ("0" * 40, 1)):
            self.assertIn("+FULLRESYNC", self.reader().psync(*position))

    def test_it_is_shown_apart_from_the_members(self):
        replica = self.start_replica()
        self.catch_up(replica)
        line = f"ip={HOST},port={replica.address[1]},state=online,offset="
        self.assertIn(line, self.leader.info("replication")["external_replica0"])
        self.assertIn(b" flags=S ", self.ours.call("CLIENT", "LIST", "TYPE", "replica"))
        self.assertNotIn(b"%d" % replica.address[1], [port for _, port, _ in self.ours.call("ROLE")[2]])
        self.assertLessEqual(self.ours.call("WAIT", 3, 20), 2)
        self.assertIn("-MOVED", self.enterContext(Reader(self.cluster.followers()[0])).psync())

    def test_redis_cli_gets_the_data_and_nothing_private(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.addCleanup(self.ours.call, "ACL", "DELUSER", "hidden")
        self.ours.pipeline([("ACL", "SETUSER", "hidden", ">secret"), ("FUNCTION", "LOAD", LIBRARY), ("SCRIPT", "LOAD", "return 1")])
        self.ours.pipeline([("SET", key, os.urandom(1000)) for key in range(600)])
        ours = contents(self.ours, False)
        for option, expected in (("--rdb", ours), ("--functions-rdb", {"functions": ours["functions"]})):
            path = os.path.join(folder, option[2:])
            command = ["redis-cli", "-p", str(self.leader.port), option, path]
            subprocess.run(command, check=True, capture_output=True, timeout=patience(30))
            with open(path, "rb") as file:
                self.assertNotIn(b"raftkv-", file.read())
            with Connection((HOST, start_redis(self, ["--dir", folder, "--dbfilename", option[2:]]))) as loaded:
                self.assertEqual(contents(loaded, False), expected)

    def test_a_write_that_it_cannot_hold_ends_its_link(self):
        # Debian 13 has Redis 8, which the leader recognizes only by this feature.
        is_redis_8 = not re.search(rb"[ =]7\.\d", subprocess.check_output([debian_redis(), "--version"]))
        replica = self.start_replica(None, *("--repl-rdb-channel", "no") * is_redis_8)
        newer = self.following_reader("version", "9.0.0")
        self.catch_up(replica)
        syncs = self.leader.info("stats")["sync_full"]
        writes = [("MULTI",), ("SET", "beside", 1), ("HSETEX", "h", "PXAT", FAR, "FIELDS", 1, "f", "v"), ("EXEC",), ("DEL", "h")]
        self.ours.pipeline(writes)
        until(lambda: "a hash has fields with TTLs" in self.log_of(replica), 20, "the replica logs the reason")
        self.assertIn("(key 'h')", self.log_of(replica))
        self.assertEqual(replica.call("EXISTS", "mark", "beside"), 1)
        self.assertEqual(self.leader.info("stats")["sync_full"], syncs)
        self.assertIn("was dropped: a hash has fields with TTLs", self.leader.log_tail())
        until(lambda: newer.next_write() == f"HPEXPIREAT h {FAR} FIELDS 1 f", 20, "a newer replica gets the TTL", pause=0)

    def test_data_that_it_cannot_hold_are_refused_before_the_file(self):
        self.ours.call("HSETEX", "h", "PXAT", FAR, "FIELDS", 1, "f", "v")
        self.assertIn("-ERR a hash has fields with TTLs", self.reader().psync())
        self.ours.pipeline([("DEL", "h"), ("XADD", "x", "1-1", "f", "v"), ("XGROUP", "CREATE", "x", "g", 0)])
        self.assertEqual(self.ours.call("XNACK", "x", "g", "FAIL", "IDS", 1, "1-1", "FORCE"), 1)
        reader = self.reader()
        self.assertRegex(reader.psync(), r"-ERR a stream has .* XNACK, .* \(key 'x'\)")
        self.assertIn("s before retrying", self.reader(port=reader.port).psync())

    def test_a_redis_8_that_refuses_a_file_of_8_8_gets_an_older_one_at_once(self):
        self.ours.call("XADD", "x", "IDMP", "producer", "message", "*", "f", "v")
        first = self.following_reader("capa", "rdb-channel-repl")
        self.assertEqual(first.file[:9], b"REDIS0014")
        first.close()
        until(lambda: self.leader.info("replication")["external_replicas"] == "0", 20, "the leader notices")
        second = self.reader("capa", "rdb-channel-repl", port=first.port)
        self.assertRegex(second.psync(), "^.FULLRESYNC")
        self.assertEqual((second.file[:9], b"producer" in second.file), (b"REDIS0010", False))
        until(lambda: f":{first.port} is missing data: a stream" in self.leader.log_tail(), 20, "the leader logs the loss")

    def test_a_replica_that_fails_to_load_its_file_must_pause(self):
        reader = self.following_reader()
        self.ours.call("SET", "online", 1)
        reader.next_write()
        reader.close()
        until(lambda: self.leader.info("replication")["external_replicas"] == "0", 20, "the leader notices")
        self.assertIn("did not load the RDB file", self.reader(port=reader.port).psync())

    def test_a_replica_that_stops_reading_is_dropped(self):
        limit = self.ours.call("CONFIG", "GET", "client-output-buffer-limit")
        self.addCleanup(self.ours.call, "CONFIG", "SET", *limit)
        self.ours.call("CONFIG", "SET", limit[0], "replica 2mb 0 0")
        stuck, reading = self.following_reader(), self.following_reader()
        self.ours.call("SET", "k", "")
        self.assertEqual([reading.next_write(), reading.next_write()], ["SELECT 0", "SET k "])

        def dropped():
            self.assertEqual(self.ours.call("SET", "k", "v" * 500_000), "OK")
            self.assertEqual(len(reading.next_write()), 500_006)
            return self.leader.info("replication")["external_replicas"] == "1"

        until(dropped, 30, "the writes go on, and the replica is dropped", pause=0)
        self.assertIn("lag exceeds the limit of 2097152 bytes", self.reader(port=stuck.port).psync())
        stuck.writes_until_closed()

    def test_replicas_that_wait_in_a_large_value_take_no_memory_from_clients(self):
        self.addCleanup(self.ours.call, "CONFIG", "SET", "maxmemory", 0)
        self.ours.call("CONFIG", "SET", "maxmemory", "32mb")
        for _ in range(24):
            self.ours.call("RPUSH", "large", *(os.urandom(10_000) for _ in range(100)))
        for _ in range(8):
            self.reader().send("SYNC")

        def all_wait():
            sending = str(self.leader.info("replication")).count("state=send_bulk")
            self.assertEqual(self.ours.call("EVAL_RO", "return #redis.call('lrange', 'large', 0, 99)", 0), 100)
            return sending == 8

        until(all_wait, 60, "each gets its file")

    def test_recording_does_not_count_for_the_memory_of_a_script(self):
        # A single node, because sending the 40 MB log entry under TSan can take longer than the election timeout.
        self.leader = self.enterContext(Cluster(1, ONE_LEADER)).wait_leader()
        self.ours = self.enterContext(self.leader.connect())
        self.assertEqual(self.ours.call("CONFIG", "SET", "maxmemory", "1mb"), "OK")
        self.following_reader()
        # The recorder copies the key twice for each write, which would add up to more than the headroom.
        script = "for i = 1, 4000 do redis.call('hincrby', KEYS[1], 'f', 1) end return 1"
        self.assertEqual(self.ours.call("EVAL", script, 1, "k" * 10_000), 1)

    def test_a_write_that_is_undone_reaches_no_replica(self):
        reader = self.following_reader()
        self.ours.call("SET", "committed", 1)
        for follower in self.cluster.followers():
            follower.kill()
            self.addCleanup(follower.start)
        self.assertIn(self.ours.call("SET", "undone", 1).code, ("UNKNOWN", "CLUSTERDOWN"))
        self.assertEqual(reader.writes_until_closed(), ["SELECT 0", "SET committed 1"])

    def test_it_logs_in_as_a_user_over_tls(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.issue("node")
        with Cluster(1, authority.server_flags(pair), password="secret", single=True, tls=authority.context(pair)) as cluster:
            leader = cluster.wait_leader()
            self.ours = self.enterContext(leader.connect())
            self.ours.call("ACL", "SETUSER", "replica", "on", ">word", "+ping", "+replconf")
            tls = ["--tls-replication", "yes", "--tls-cert-file", pair.cert, "--tls-key-file", pair.key, "--tls-ca-cert-file", authority.cert]
            replica = self.start_replica(leader.single_port, *tls, "--masteruser", "replica", "--masterauth", "word")
            until(lambda: "NOPERM" in self.log_of(replica), 20, "the replica is refused")
            self.ours.call("ACL", "SETUSER", "replica", "+psync")
            self.assert_equal_data(replica)
            self.assertRegex(leader.log_tail(), r"User replica at \S+ sent: PSYNC")
            self.ours.call("ACL", "DELUSER", "replica")
            until(lambda: info(replica, "replication")["master_link_status"] == "down", 20, "the link ends with its user")
