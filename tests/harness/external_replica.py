"""A stock server as the replica of a cluster, and the tests that each kind of server must pass."""

import os
import random
import re
import time

from tests.compat.differential import diff_commands, diff_containers, diff_newer, diff_redis, diff_redis_8, diff_scripts, diff_stream
from tests.harness import any_command
from tests.harness.beside_redis import rounds, seeds, start_redis
from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, ClusterTestCase, patience, until
from tests.harness.wire import Connection

# For a longer campaign.
ROUNDS = int(os.environ.get("RAFTKV_REPLICA_ROUNDS", "3"))
FAR = 4102444800000
# The state of XADD IDMP. Redis sends its own replicas no count of duplicates either.
PRODUCERS = (b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added")


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def name_of(words):
    return b"".join(word if isinstance(word, bytes) else word.encode() for word in words[:1]).upper()


def info(server, section):
    return dict(line.split(":", 1) for line in server.call("INFO", section).decode().splitlines() if ":" in line)


def stream_of(server, key, producers):
    """Without times, and without entries-read, which Redis 8 corrects in its own way."""
    stream = pairs(server.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [
        (
            group[b"name"],
            group[b"last-delivered-id"],
            [(entry, consumer, count) for entry, consumer, _, count in group[b"pending"]],
            [pairs(consumer)[b"name"] for consumer in group[b"consumers"]],
        )
        for group in map(pairs, stream[b"groups"])
    ]
    deleted = max(stream[b"max-deleted-entry-id"], b"0-1")  # XSETID cannot reset it to 0-0
    return [stream[name] for name in (b"last-generated-id", b"entries-added", b"entries", *PRODUCERS * producers)], groups, deleted


def value_of(server, key, field_ttls, producers=False):
    kind = server.call("TYPE", key)
    if kind == "string":
        text = server.call("GET", key)
        # Each server keeps a count in the header of a HyperLogLog, and has its own sparse encoding.
        return server.call("PFCOUNT", key, "absent") if text and text.startswith(b"HYLL") else text
    if kind == "hash":
        fields = sorted(pairs(server.call("HGETALL", key)).items())
        names = [name for name, _ in fields]
        return fields, field_ttls and server.call("HPEXPIRETIME", key, "FIELDS", len(names), *names)
    if kind == "zset":
        return [(member, float(score)) for member, score in pairs(server.call("ZRANGE", key, 0, -1, "WITHSCORES")).items()]
    if kind == "set":
        return set(server.call("SMEMBERS", key))
    return stream_of(server, key, producers) if kind == "stream" else server.call("LRANGE", key, 0, -1)


def contents(server, field_ttls, producers=False):
    """The numbers of keys also count those that have expired, but were not deleted."""
    found = {"functions": sorted(pairs(one)[b"library_code"] for one in server.call("FUNCTION", "LIST", "WITHCODE"))}
    for name, facts in info(server, "keyspace").items():
        server.call("SELECT", name[2:])
        found[name] = facts.split(",")[:2]
        for key in server.call("KEYS", "*"):
            found[name, key] = server.call("PEXPIRETIME", key), value_of(server, key, field_ttls, producers)
    server.call("SELECT", 0)
    return found


def fields_with_ttls(r):
    commands = [["FLUSHALL"]]
    for _ in range(150):
        key, field, other = r.choice("hi"), r.choice("abc"), r.choice("abc")
        both, ttl = ["FIELDS", 2, field, other], r.choice([0, 1, 2, 10**8])
        commands += r.choices(
            [
                ["HSET", key, field, 1, other, 2],
                ["HSETEX", key, *r.choice([["PX", ttl], ["KEEPTTL"], []]), "FIELDS", 1, field, 3],
                ["HPEXPIRE", key, ttl, *r.choice([[], ["NX"], ["GT"]]), *both],
                ["HGETEX", key, *r.choice([["PX", ttl], ["PERSIST"]]), *both],
                ["HPERSIST", key, *both],
                ["HINCRBYFLOAT", key, field, 0.1],
                ["HSETNX", key, field, "text"],
                ["PEXPIREAT", key, FAR],
                ["COPY", key, "copy", "REPLACE"],
                ["EVAL", "return redis.call('restore', 'twin', 0, redis.call('dump', KEYS[1]), 'replace')", 1, key],
            ]
        )
    return commands


def short_lives(r):
    """Keys expire between these commands, and the results depend on clocks and random numbers."""
    commands = [["FLUSHALL"]]
    for _ in range(100):
        key = r.choice(["n", "s", "l", "x"])
        commands += [["PEXPIRE", key, r.randrange(3)]] * (r.randrange(4) == 0)
        commands += r.choices(
            [
                ["INCR", "n"],
                ["INCRBYFLOAT", "f", 0.1],
                ["SADD", "s", *r.sample(range(999), 9)],
                ["SPOP", "s", *r.choice([[], [3]])],
                ["SUNIONSTORE", "union", "s", "union"],
                ["RPUSH", "l", 3, 1, 2],
                ["BLMOVE", "l", "moved", "LEFT", "RIGHT", 0.001],
                ["SORT", "l", "GET", "n", "GET", "#", "STORE", "sorted"],
                ["XADD", "x", "MAXLEN", r.choice("~="), r.randrange(3), "*", "f", "v"],
                ["ZADD", "z", *(word for member in r.sample(range(400), 70) for word in (r.randrange(5), member))],
                ["ZREMRANGEBYLEX", "z", "[2", "[3"],
                ["HSET", "h", *r.sample(range(9), 4)],
                ["HGETDEL", "h", "FIELDS", 1, r.randrange(9)],
            ],
            k=2,
        )
    return commands


def unusual_numbers(_seed):
    """The writes whose numeric arguments reach the replica, in notations that not all servers accept. One round for each."""
    setup = ["FLUSHALL", "ZADD z -inf a 0 b 5e-324 c 0.1 d 1 e 2 f inf g", "RPUSH l a b a", "SET n 1"]
    setup += ["XADD x 1-1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >"]
    writes = ["ZREMRANGEBYSCORE z (? inf", "ZREMRANGEBYSCORE z -inf (?", "ZADD z 3 h 4 i", "ZREMRANGEBYSCORE z ? ?"]
    writes += ["ZREMRANGEBYRANK z ? ?", "ZPOPMIN z ?", "ZPOPMAX z ?", "ZMPOP ? z MIN COUNT ?"]
    writes += ["LSET l ? c", "LREM l ? a", "LTRIM l 0 ?", "LPOP l ?", "RPOP l ?", "LMPOP ? l LEFT COUNT ?"]
    writes += ["INCRBY n ?", "DECRBY m ?", "SETRANGE s ? v", "SETBIT s ? ?", "BITFIELD s SET u? #? ?", "COPY n c DB ?", "MOVE n ?"]
    writes += ["XACK x g ?-?", "XSETID x ?-9 MAXDELETEDID ?-2", "XSETID x ?-10 ENTRIESADDED ?", "SWAPDB 0 ?"]
    numbers = ["1", "+1", "01", " 1", "1 ", "1.", "1\0x", "", "-0", ".1", "0x1", "0x1p-1074", "1e-999", "1e999", "-Infinity"]
    for number in numbers:
        yield [[word.replace("?", number) for word in line.split()] for line in setup + writes]


def generated_rounds(seed, count, field_ttls):
    """Lists of commands, each of which begins with empty databases."""
    r = random.Random(seed)
    modules = [diff_commands, diff_containers, diff_stream, diff_scripts, *diff_redis.FAMILIES]
    generators = [module.Generator(str(seed)) for module in modules] + [diff_redis_8.Queues(seed)]
    for _ in range(count):
        yield from (generator.round() for generator in generators)
        yield from (diff_redis_8.messages(r), diff_redis_8.strings(r), short_lives(r))
        if field_ttls:
            yield fields_with_ttls(r)
    for commands in [*(module.by_hand() for module in modules), *map(diff_newer.lines, (diff_newer.BY_HAND, diff_redis_8.BY_HAND))]:
        commands = [[b"FLUSHALL"], *commands]
        # Most of these lists delete their keys now and then.
        starts = [place for place, words in enumerate(commands) if words == [b"FLUSHALL"]]
        yield from (commands[begin:end] for begin, end in zip(starts, starts[1:] + [None]))


class Followed(ClusterTestCase):
    NODES = 3
    FLAGS = ONE_LEADER
    SINGLE = True
    PROGRAM = None
    FIELD_TTLS = False
    NEWER_STREAMS = False  # XNACK and XADD IDMP

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(30, agreed=True)
        self.ours = self.enterContext(self.leader.connect())
        self.ours.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH"), ("CLIENT", "KILL", "TYPE", "replica")])

    def start_replica(self, port=None, *arguments):
        arguments = ["--replicaof", HOST, str(port or self.leader.port), "--logfile", "log", *arguments]
        return self.enterContext(Connection((HOST, start_redis(self, arguments, program=self.PROGRAM)), patience(10)))

    def log_of(self, replica):
        with open(os.path.join(replica.call("CONFIG", "GET", "dir")[1].decode(), "log"), errors="replace") as log:
            return log.read()

    def catch_up(self, replica):
        mark = b"%d" % time.monotonic_ns()
        self.assertEqual(self.ours.call("SET", "mark", mark), "OK")
        until(lambda: replica.call("GET", "mark") == mark, 30, "the replica has the last write", pause=0.002)

    def assert_equal_data(self, replica, about=None):
        """A key with a short TTL may expire between the two looks."""
        end = time.monotonic() + 5 * TIME_FACTOR
        while True:
            self.catch_up(replica)
            ours, theirs = (contents(server, self.FIELD_TTLS, self.NEWER_STREAMS) for server in (self.ours, replica))
            different = {key: (ours.get(key), theirs.get(key)) for key in {*ours, *theirs} if ours.get(key) != theirs.get(key)}
            if not different or time.monotonic() > end:
                return self.assertFalse(different, about)

    def wait_until_reported(self, replica, text):
        """In the leader's log, and by the doctor."""
        port = replica.call("CONFIG", "GET", "port")[1].decode()
        until(lambda: re.search(f":{port} .*{text}", self.leader.log_tail(200)), 20, "the leader logs it")
        until(lambda: re.search(f":{port} .*{text}", " ".join(self.cluster.run_cli("doctor").stdout.split())), 20, "the doctor says it")

    def run_round(self, commands):
        def can_be_held(words):
            name = name_of(words)
            return (self.NEWER_STREAMS or name != b"XNACK") and (self.FIELD_TTLS or not name.startswith((b"HSETEX", b"HGETEX", b"HEXPIRE", b"HPEXPIRE")))

        commands = list(filter(can_be_held, commands))
        with self.leader.connect() as client:
            self.assertEqual(len(client.pipeline(commands)), len(commands))


class Follows:
    """Tests for a subclass of Followed."""

    def test_generated_writes_leave_equal_data(self):
        self.follow(lambda seed: generated_rounds(seed, rounds(ROUNDS), self.FIELD_TTLS))

    def test_each_write_command_leaves_equal_data(self):
        """Also a future one: the calls are made from COMMAND DOCS."""
        self.addCleanup(self.ours.call, "CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "noeviction")
        self.ours.call("CONFIG", "SET", "maxmemory", "4mb", "maxmemory-policy", "allkeys-random")
        known = any_command.read_commands(self.ours)
        writes = [one for one in known if "write" in one.flags and one.group in any_command.GROUPS_OF_KEYS and one.words != ["migrate"]]

        def of_seed(seed):
            calls = any_command.Calls(writes, seed)
            for _ in range(rounds(ROUNDS)):
                # In a transaction no command waits.
                yield [["FLUSHALL"], *(words for _ in range(1000) for words in (["MULTI"], calls.one(), ["EXEC"]))]

        self.follow(of_seed)

    def test_numbers_in_any_notation_leave_equal_data(self):
        self.follow(unusual_numbers)

    def test_the_last_id_can_be_lowered_after_trimming_acknowledged_entries(self):
        lines = ["FLUSHALL", "XADD x 1 f v", "XADD x 5 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "XACK x g 5"]
        lines += ["XTRIM x MAXLEN 0 ACKED", "XSETID x 2", "XADD x 3 f v"]
        self.follow(lambda _seed: [[line.split() for line in lines]])
        self.assertEqual(self.ours.call("XLEN", "x"), 2)

    def follow(self, rounds_of):
        replica = self.start_replica()
        self.catch_up(replica)
        syncs = self.leader.info("stats")["sync_full"]
        for seed in seeds():
            for commands in rounds_of(seed):
                self.run_round(commands)
                self.assert_equal_data(replica, f"seed {seed}")
        self.assertEqual(self.leader.info("stats")["sync_full"], syncs)
        self.assertEqual([line for line in self.log_of(replica).splitlines() if "== CRITICAL ==" in line], [])

    def test_the_proxy_leads_to_the_next_leader(self):
        """The replica gets its snapshots in the middle of the load."""
        replica = self.start_replica(self.cluster.followers()[0].single_port)
        load = generated_rounds(2, 1000, self.FIELD_TTLS)
        self.ours.call("XADD", "stream", "IDMP", "producer", "message", "*", "f", "v")
        self.ours.call("HSETEX", "hash", *["PXAT", FAR] * self.FIELD_TTLS, "FIELDS", 1, "f", "v")
        self.ours.pipeline([("MOVE", "stream", 12), ("MOVE", "hash", 13)])

        def load_until_it_follows():
            def follows():
                self.run_round(words for words in next(load) if not name_of(words).startswith(b"FLUSH"))
                return "state=online" in self.leader.info("replication").get("external_replica0", "")

            until(follows, 30, "the replica follows")
            follows()
            self.assert_equal_data(replica)

        load_until_it_follows()
        old = self.leader
        old.kill()
        self.addCleanup(old.start)
        self.leader = self.cluster.wait_leader(30, agreed=True)
        self.ours = self.enterContext(self.leader.connect())
        load_until_it_follows()
