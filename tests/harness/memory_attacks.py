"""Clients that ask three nodes for more memory than there is."""

import contextlib
import functools
import random
import select
import time
from concurrent.futures import ThreadPoolExecutor

from tests.harness import rdb_payloads
from tests.harness.any_command import MIB, read_commands
from tests.harness.cluster import until
from tests.harness.hostile_client import NOT_SENT, Client
from tests.harness.wire import ConnectionLost, ErrorReply, encode

PATIENCE_S = 300
# These would change the leader or the limit, or delete the ballast.
NOT_RANDOM = (*NOT_SENT, "raft.transfer", "failover", "cluster failover", "config set", "flushall", "flushdb", "swapdb")

TEXT = "x" * 1000
ELEMENTS = 10_000
LIST_ELEMENTS = 700_000


def repeated(call):
    """A script that makes a call for each i."""
    return ("EVAL", f"for i = 1, {ELEMENTS} do redis.call({call}) end", 0, TEXT)


def transaction(commands):
    return [("MULTI",), *commands, ("EXEC",)]


# The command that makes each key. The list has 140 MB, the others have 10 to 30 MB.
VALUES = {
    "string": ("SETRANGE", "string", 30 * MIB, "x"),
    "list": ("RESTORE", "list", 0, rdb_payloads.list_of_text(LIST_ELEMENTS // 1000)),
    "numbers": ("RESTORE", "numbers", 0, rdb_payloads.list_of_numbers(1000)),
    "stream": ("RESTORE", "stream", 0, rdb_payloads.stream_of_numbers(5)),
    "hash": repeated("'HSET', 'hash', i, ARGV[1]"),
    "set": repeated("'SADD', 'set', i .. ARGV[1]"),
    "zset": ("ZUNIONSTORE", "zset", 1, "set"),
}
LARGE_READS = [
    ("LRANGE", "list", 0, 100_000),
    ("HGETALL", "hash"),
    ("SMEMBERS", "set"),
    ("ZRANGE", "zset", 0, -1, "WITHSCORES"),
    ("XRANGE", "stream", "-", "+"),
    ("GETRANGE", "string", 1, -2),
    ("DUMP", "hash"),
    ("EVAL", "return redis.call('GET', 'string')", 0),
]


@functools.cache
def attacks():
    """Pipelines by name. They may change the keys of VALUES, and write to keys that begin with "out"."""
    outs = [f"out{i}" for i in range(40)]
    grow = "for i = 1, 1000 do redis.call('SETRANGE', 'out' .. i, 5e6, 'x') end"
    return {
        "random members": [("SRANDMEMBER", "set", -1_000_000), ("HRANDFIELD", "hash", -1_000_000, "WITHVALUES")],
        "repeated names": [("HMGET", "hash", *[1] * 600_000)],
        "reads in a transaction": transaction(LARGE_READS * 4),
        "reads in a script": [("EVAL", "local t = {} for i = 1, 99 do t[i] = redis.call('GET', 'string') .. i end", 0)],
        "pops of everything": [("SPOP", "set", ELEMENTS), ("ZPOPMIN", "zset", ELEMENTS)],
        "pop of a long list": [("LPOP", "list", count) for count in (1_000_000, 150_000)],
        "long strings": [("SETRANGE", "out", size * MIB, "x") for size in (500, 300, 130, 100)],
        "growing string": [("SETBIT", "string", size * MIB * 8, 1) for size in (60, 120, 160, 400)],
        "bit operations": [("BITOP", "NOT", out, "string") for out in outs],
        "changed copies": transaction(c for out in outs for c in (("COPY", "string", out), ("APPEND", out, "x"))),
        "overwrites": [("BITOP", "NOT", "string", "string")] * 20,
        "overwrites in a transaction": transaction([("BITOP", "NOT", "string", "string")] * 20),
        "temporary values": [
            command
            for size in (350, 200, 120, 60)
            for command in transaction([("SETRANGE", "out", size * MIB, "x"), ("DEL", "out")])
        ],
        "stores": [("SUNIONSTORE", "out1", "set", "set"), ("ZUNIONSTORE", "out2", 2, "zset", "set")],
        "stores in a transaction": transaction(("ZRANGESTORE", out, "zset", 0, -1) for out in outs),
        "sort": [("SORT", "numbers", "LIMIT", 0, 10, "STORE", "out")],
        "sort with patterns": [("SORT", "list", "BY", "nosort", *["GET", "#"] * 3, "STORE", "out")],
        "common subsequence": [("SETRANGE", "out", 11_000, "x"), ("LCS", "out", "out")],
        "writes in a script": [("EVAL", grow, 0), ("EVAL", "#!lua flags=allow-oom\n" + grow, 0)],
        "memory of a script": [("EVAL", "local t = {} for i = 1, 1e4 do t[i] = string.rep('y', 1e5) .. i end", 0)],
        "too large requests": [("SET", out, bytes(24 * MIB)) for out in outs[:2]],
        "large requests": [("SET", "out", bytes(15 * MIB))] * 8,
        "replaced list": [("DEL", "list"), VALUES["list"]] * 2,
        "restored string": [("RESTORE", f"out{size}", 0, rdb_payloads.long_string(size * MIB)) for size in (400, 120)],
        "restored list": [("RESTORE", "out", 0, rdb_payloads.list_of_numbers(10_000))],
        "restored stream": [("RESTORE", "out", 0, rdb_payloads.stream_of_numbers(90))],
        "restored long entry": [("RESTORE", "out", 0, rdb_payloads.stream_with_long_value(250 * MIB))],
    }


class Attackers:
    """The clients of one cluster."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.leader = cluster.wait_leader(agreed=True)
        self.term = self.leader.raft()["raft_term"]
        self.random = random.Random(seed)

    def ask(self, commands):
        """Returns the codes of the errors among the replies. An error inside of an array may be missed."""
        with self.leader.connect(PATIENCE_S) as connection:
            connection.send_raw(b"".join(encode(*command) for command in commands))
            replies = [connection.skim() for _ in commands]
        return {reply.code for reply in replies if isinstance(reply, ErrorReply)}

    def call(self, *command):
        reply = self.leader.call(*command, timeout=PATIENCE_S)
        assert not isinstance(reply, ErrorReply), f"{command[0]}: {reply}"
        return reply

    @contextlib.contextmanager
    def unread_replies(self, nodes):
        """Clients of these nodes ask for more than the limit, and never read."""
        with contextlib.ExitStack() as stack:
            sockets = []
            for node in nodes:
                for command in LARGE_READS * 5:
                    connection = stack.enter_context(node.connect(PATIENCE_S))
                    assert connection.call("READONLY") == "OK"
                    connection.send_raw(encode(*command) * 3)
                    sockets.append(connection.socket)
            for one in sockets:
                assert select.select([one], [], [], PATIENCE_S)[0], "a client gets no reply"
            yield

    def full_buffers(self):
        """Many clients of each node make it keep their requests, old values and messages. They may be disconnected."""
        half_request = encode("SET", "out", bytes(15 * MIB))[:-10]
        transaction_without_end = encode("MULTI") + encode("SET", "out", bytes(MIB)) * 14
        long_word = b"x" * (10 * MIB)
        kept_requests = [
            *(encode(*command, long_word) for command in (["ECHO"], ["SUBSCRIBE"], ["WATCH"], ["CLIENT", "SETNAME"])),
            encode("MGET", *["string"] * 200_000),
            encode("LRANGE", "list", 0, 500) * 100,
            encode("SET", "out", bytes(60 * MIB)),
        ]
        with contextlib.ExitStack() as stack:

            def send(node, data, replies=0):
                with contextlib.suppress(ConnectionLost, ConnectionError):
                    connection = stack.enter_context(node.connect(PATIENCE_S))
                    connection.call("READONLY")
                    connection.send_raw(data)
                    assert not replies or select.select([connection.socket], [], [], PATIENCE_S)[0], "no reply"

            for i in range(40):
                for node in self.cluster.nodes:
                    send(node, encode("GET", "string"), replies=1)
                    send(node, encode("SUBSCRIBE", "news"), replies=1)
                self.ask([("SETRANGE", "string", i, "y")])
            send(self.leader, encode("PUBLISH", "news", bytes(15 * MIB)) * 2, replies=1)
            for _ in range(40):
                send(self.leader, transaction_without_end)
                send(self.leader, self.random.choice(kept_requests))
                send(self.random.choice(self.cluster.nodes), half_request)
            self.check()
        assert int(self.leader.info("stats")["evicted_clients"]) > 0

    def random_calls(self, seconds):
        """The hostile client, with keys of its own."""
        with self.leader.connect(PATIENCE_S) as connection:
            commands = [c for c in read_commands(connection) if repr(c) not in NOT_RANDOM]
        addresses = [self.leader.address] * 3 + self.cluster.addresses
        clients = [Client(addresses, commands, self.random.getrandbits(32), self.cluster.home) for _ in range(2)]
        with ThreadPoolExecutor() as pool:
            runs = [pool.submit(client.run, time.monotonic() + seconds) for client in clients]
            while not all(run.done() for run in runs):
                self.end_scripts()
                time.sleep(0.2)
            for run in runs:
                run.result()
        # The node may still have commands of connections that are closed.
        until(lambda: self.end_scripts(("CLIENT", "KILL", "TYPE", "normal")), PATIENCE_S, "the last script has ended")
        for rule in self.call("RAFT.CHANGES", "LIST"):  # a change stream cannot be deleted while it has a rule
            fields = dict(zip(rule[::2], rule[1::2]))
            assert not self.ask([("SELECT", fields[b"db"]), ("RAFT.CHANGES", "DEL", fields[b"stream"])])
        other_databases = [command for i in range(1, 16) for command in (("SELECT", i), ("FLUSHDB",))]
        assert not self.ask([*other_databases, ("SCRIPT", "FLUSH"), ("FUNCTION", "FLUSH")])

    def end_scripts(self, *before):
        """Some of the random scripts never end. True if none runs."""
        with contextlib.suppress(ConnectionLost):  # by CLIENT KILL
            return self.ask([*before, ("SCRIPT", "KILL"), ("FUNCTION", "KILL")]) == {"NOTBUSY"}

    def attack(self, name):
        began = time.monotonic()
        print(f"{name}: ", end="", flush=True)
        errors = self.ask(attacks()[name])
        print(f"{' '.join(errors) or 'done'}, {time.monotonic() - began:.1f} s", flush=True)
        assert errors <= {"OOM", "ERR", "EXECABORT"}, errors
        self.check()

    def check(self):
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node, PATIENCE_S)
            assert node.alive(), f"{node} ended, exit code {node.process.returncode}"
            with node.connect(PATIENCE_S) as connection:
                fields = connection.call("INFO", "raft").split(b"\r\n")
            assert f"raft_term:{self.term}".encode() in fields, f"{node} has seen an election"
            assert b"raft_digest_mismatches:0" in fields, f"{node} has other data"
