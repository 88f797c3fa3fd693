"""The clients of the soak test. A workload is a generator that yields, after each round, whether the round had the
expected effect. Rounds use new keys, channels and scripts, so that any state that a server forgets to free adds up."""

import collections
import contextlib
import random
import secrets
import threading
import time

from tests.harness.wire import Connection, ConnectionLost, ErrorReply, encode

CACHE_BYTES_PER_ROUND = 80_000
STREAM, GROUP = "jobs", "workers"
TIMEOUT_S = 10
COUNTER_SCRIPT = """
local count = redis.call('INCRBY', KEYS[1], cjson.decode(ARGV[1]).cost)
redis.call('EXPIRE', KEYS[1], 5)
return count
"""


class Refused(Exception):
    """The argument is an ErrorReply."""


def new_name():
    return secrets.token_hex(8).encode()


def read(connection):
    if isinstance(reply := connection.read(), ErrorReply):
        raise Refused(reply)
    return reply


def call_all(connection, *commands):
    connection.send_raw(b"".join(encode(*command) for command in commands))
    return [read(connection) for _ in commands]


def cache(connect, nodes):
    """Keys with a short TTL expire, and the others are evicted."""
    connection, recent = connect(nodes[0]), collections.deque(maxlen=5000)
    while True:
        writes, left = [], CACHE_BYTES_PER_ROUND
        while left > 0:
            value = random.randbytes(min(left, int(2 ** random.uniform(4, 15))))
            recent.append(new_name())
            writes.append(("SET", recent[-1], value, "EX", random.choice((2, 3600, 3600))))
            left -= len(value)
        reads = [("GET", key) for key in random.choices(recent, k=20)]
        yield call_all(connection, *reads, *writes, ("GET", recent[-1]))[-1] == value


def queues(connect, nodes):
    """A consumer group reads a job, and returns the result to a client that blocks on a list."""
    client, worker = connect(nodes[0]), connect(nodes[0])
    take = ("XREADGROUP", "GROUP", GROUP, "worker", "STREAMS", STREAM)
    while True:
        name = new_name()
        call_all(client, ("XADD", STREAM, "MAXLEN", 100, "*", "reply-to", name))
        client.send("BLPOP", name, TIMEOUT_S / 2)
        # The pending jobs include those of rounds that a failover interrupted.
        _, [(_, pending)] = call_all(worker, (*take, ">"), (*take, 0))
        acknowledgements = [("XACK", STREAM, GROUP, job) for job, _ in pending]
        call_all(worker, ("MULTI",), *acknowledgements, ("RPUSH", name, "done"), ("EXPIRE", name, 60), ("EXEC",))
        yield read(client) == [name, b"done"] and bool(pending)


def scripts(connect, nodes):
    connection = connect(nodes[0])
    while True:
        names = [new_name() for _ in range(3)]
        repeated = [("EVAL", COUNTER_SCRIPT, 1, name, '{"cost": 2}') for name in names]
        unique = [("EVAL", b"return redis.call('INCR', KEYS[1]) -- " + name, 1, name) for name in names]
        yield call_all(connection, ("MULTI",), *repeated, *unique, ("EXEC",))[-1] == [2, 2, 2, 3, 3, 3]


def pubsub(connect, nodes):
    publisher, subscribers = connect(nodes[0]), [connect(node) for node in nodes]
    while True:
        channel, subscriber, prefix = new_name(), random.choice(subscribers), random.choice(("", "P"))
        call_all(subscriber, (prefix + "SUBSCRIBE", channel))
        call_all(publisher, *[("PUBLISH", channel, "news")] * 5)
        messages = [read(subscriber)[-2:] for _ in range(5)]
        call_all(subscriber, (prefix + "UNSUBSCRIBE", channel))
        yield messages == [[channel, b"news"]] * 5


def connections(_, nodes):
    """Each connection closes without cleaning up."""
    while True:
        name, node = new_name(), random.choice(nodes)
        last_requests = (
            encode("QUIT"),
            encode("BLPOP", name, 0),
            encode("SUBSCRIBE", name),
            encode("WATCH", name) + encode("MULTI") + encode("GET", name),
            encode("SET", name, "incomplete" * 100)[:-10],
        )
        with standalone_connection(node) as connection:
            connection.send_raw(encode("CLIENT", "SETNAME", name) + encode("GET", name) + random.choice(last_requests))
            replies = [read(connection), read(connection)]
        yield replies == ["OK", None]


ROUNDS_PER_S = {cache: 4, queues: 2, scripts: 2, pubsub: 2, connections: 8}


def standalone_connection(node):
    return Connection((node.host, node.single_port), TIMEOUT_S)


class Client(threading.Thread):
    """Runs a workload while used as a context manager, and reconnects after each error."""

    def __init__(self, workload, nodes, speed):
        super().__init__(name=workload.__name__, daemon=True)
        self.workload, self.nodes = workload, nodes
        self.interval_s = 1 / (ROUNDS_PER_S[workload] * speed)
        self.outcomes = collections.Counter()  # of rounds: "ok", "no effect", "disconnected", or the code of an error
        self.stopped = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.join()

    def run(self):
        while not self.stopped.wait(self.interval_s):
            try:
                self.run_rounds()
            except (OSError, ConnectionLost):
                self.outcomes["disconnected"] += 1
            except Refused as refusal:
                [reply] = refusal.args
                if reply.code not in self.outcomes:
                    print(f"{self.name}: first reply of this kind: {reply}", flush=True)
                self.outcomes[reply.code] += 1

    def run_rounds(self):
        with contextlib.ExitStack() as opened:
            due = time.monotonic()
            for had_effect in self.workload(lambda node: opened.enter_context(standalone_connection(node)), self.nodes):
                self.outcomes["ok" if had_effect else "no effect"] += 1
                # Catching up keeps the rate steady on a busy machine. The limit avoids a long burst after a pause.
                due = max(due + self.interval_s, time.monotonic() - TIMEOUT_S)
                if self.stopped.wait(due - time.monotonic()):
                    return
