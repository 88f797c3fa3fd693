"""The memory of containers, and the speed of containers, scripts and messages."""

import contextlib
import multiprocessing
import os
import selectors
import shlex
import socket

from scripts.bench.load import Load, chosen, nothing
from scripts.bench.report import machine, print_header, print_row
from scripts.bench.servers import Peer, RaftKV, fill, info, wait_idle
from scripts.bench.table import compare, print_comparison
from tests.harness.cluster import HOST
from tests.harness.wire import encode

MANY = 1_000_000
SMALL = 100_000
SMALL_SIZE = 10
IN_ONE_CALL = 1_000
SUBSCRIBERS = 100


def element(number):
    """Ten bytes."""
    return f"e{number:09d}"


# The commands that add the elements with these numbers.
CONTAINERS = {
    "hash": lambda key, numbers: ["HSET", key, *(part for n in numbers for part in (element(n), "v"))],
    "hash with TTLs": lambda key, numbers: [
        *("HSETEX", key, "EX", 86400, "FIELDS", len(numbers)),
        *(part for n in numbers for part in (element(n), "v")),
    ],
    "list": lambda key, numbers: ["RPUSH", key, *map(element, numbers)],
    "set": lambda key, numbers: ["SADD", key, *map(element, numbers)],
    "sorted set": lambda key, numbers: ["ZADD", key, *(part for n in numbers for part in (str(n), element(n)))],
}


def large(kind, key="large", elements=MANY):
    for first in range(0, elements, IN_ONE_CALL):
        yield CONTAINERS[kind](key, range(first, min(first + IN_ONE_CALL, elements)))


def small(kind):
    for key in range(SMALL):
        yield CONTAINERS[kind](f"small:{key}", range(key * SMALL_SIZE, (key + 1) * SMALL_SIZE))


def strings(value_bytes):
    """Keys have 12 bytes."""
    for first in range(0, MANY, IN_ONE_CALL):
        yield ["MSET", *(part for n in range(first, first + IN_ONE_CALL) for part in (f"k:{element(n)}", "v" * value_bytes))]


def supported(rows, peer):
    """Leaves out the TTLs of fields if the peer has none, like Debian's Redis."""
    has_ttls = peer.call("COMMAND", "INFO", "HSETEX") != [None]
    return {name: row for name, row in rows.items() if has_ttls or "TTL" not in name}


def memory(flags, loads="", peer=None):
    """The memory that a string key or an element of a container takes, in RaftKV and in the peer.

    Both servers load the same RDB file. The allocated memory of a server without data is subtracted."""

    def used(server):
        with server:
            return int(info(server, "memory")["allocator_allocated" if isinstance(server, RaftKV) else "used_memory"])

    shapes = {"a million in one": large, f"{SMALL:,} of {SMALL_SIZE}": small}
    rows = {f"string of {size} bytes": strings(size) for size in (16, 100)}
    rows |= {f"{kind}, {shape}": make(kind) for shape, make in shapes.items() for kind in CONTAINERS}
    empty = used(RaftKV(1, flags)), used(Peer(peer, ()))
    with Peer(peer, ()) as source:
        file = os.path.join(source.folder.name, "dump.rdb")
        print_header("bytes an element", "RaftKV", source.name, "ratio")
        for name, commands in chosen(supported(rows, source), loads).items():
            fill(source, [("FLUSHALL",), *commands, ("SAVE",)])
            ours = (used(RaftKV(1, [*flags, f"--import_rdb={file}"])) - empty[0]) / MANY
            theirs = (used(Peer(peer, ("--dir", source.folder.name))) - empty[1]) / MANY
            print_row(name, f"{ours:.1f}", f"{theirs:.1f}", f"{ours / theirs:.2f}")


def listen(port, ready):
    """Subscribes with many connections, and drops what they receive."""
    selector = selectors.DefaultSelector()
    for _ in range(SUBSCRIBERS):
        connection = socket.create_connection((HOST, port))
        connection.sendall(encode("SUBSCRIBE", "channel"))
        connection.recv(100)
        selector.register(connection, selectors.EVENT_READ)
    ready.set()
    buffer = bytearray(1 << 20)
    while all(key.fileobj.recv_into(buffer) for key, _ in selector.select()):
        pass


@contextlib.contextmanager
def subscribers(target, _):
    ready = multiprocessing.Event()
    process = multiprocessing.Process(target=listen, args=(target.server.port(), ready), daemon=True)
    process.start()
    ready.wait(60)
    yield
    if not process.is_alive():
        raise RuntimeError("the server has closed the connection of a subscriber")
    process.terminate()
    process.join()


@contextlib.contextmanager
def enough_to_pop(target, requests):
    fill(target.server, large("list", "list", requests))
    wait_idle(target.server.pids())
    yield


def pipelined(command, around=nothing):
    return Load(tuple(shlex.split(command)), pipeline=16, around=around)


LOADS = {
    "HSET": pipelined("HSET hash __rand_int__ value"),
    "HGET": pipelined("HGET hash __rand_int__"),
    "HSET, small hashes": pipelined("HSET hash:__rand_int__ field value"),
    "HSETEX, a TTL": pipelined("HSETEX expiring EX 3600 FIELDS 1 __rand_int__ value"),
    "HEXPIRE, a new TTL": pipelined("HEXPIRE expiring 7200 FIELDS 1 __rand_int__"),
    "SADD": pipelined("SADD set __rand_int__"),
    "ZADD": pipelined("ZADD zset __rand_int__ __rand_int__"),
    "ZRANGE 0 9": pipelined("ZRANGE zset 0 9"),
    "ZADD, small sets": pipelined("ZADD zset:__rand_int__ 1 member"),
    "LPUSH": pipelined("LPUSH list value"),
    "LRANGE 100": pipelined("LRANGE list 0 99"),
    "RPOP": pipelined("RPOP list", enough_to_pop),
    "EVAL of INCR": pipelined("""EVAL "return redis.call('INCR', KEYS[1])" 1 counter:__rand_int__"""),
    f"PUBLISH to {SUBSCRIBERS}": pipelined("PUBLISH channel message", subscribers),
}


def speed(flags, loads="", rounds=3, seconds=2.0, nodes=1, peer=None, baseline=None):
    """Compares the speed of containers, scripts and messages with that of the peer.

    There are 50 clients with a pipeline of 16, and both servers sync each write. A row that reads finds what the rows
    before it have written, so choose them together: --loads 'HSET$|HGET'."""
    with Peer(peer, ()) as server:
        selected = chosen(supported(LOADS, server), loads)
    name, rows = compare(selected, flags, nodes, peer, baseline, rounds, seconds)
    print(f"{machine()}; {rounds} rounds of {seconds:g} s.")
    print_comparison(f"c50 P16, {nodes} node" + "s" * (nodes > 1), LOADS, rows, name)
