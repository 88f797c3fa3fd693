#!/usr/bin/python3 -B
"""Compares RaftKV with a stock Redis: the memory of containers, and the speed of containers, scripts and messages.

   scripts/bench/bench_types.py [--parts memory,speed] [--rounds 3] [--seconds 3] [--only REGEX] [--dir FOLDER]
                                [--server PATH]

   memory  Both servers load the same RDB file. The used_memory of a server without data is subtracted.
   speed   redis-benchmark with 50 clients and a pipeline of 16. It runs in turn on one node, which syncs each write,
           and on a Redis with appendfsync always. The ratio is computed for each round.

--server names another program than Debian's Redis, such as Valkey 9 from scripts/dev/newer_servers.sh. It must have
HSETEX, because fields with TTLs are measured then, too.

Build first (scripts/build.sh). Writes Markdown tables.
"""

import argparse
import contextlib
import csv
import io
import multiprocessing
import os
import re
import selectors
import shlex
import socket
import subprocess
import tempfile

from bench import RaftkvSystem, RedisSystem, machine, row_of, spread, thousands
from tests.harness.cluster import BUILD_DIR, HOST
from tests.harness.wire import Connection, encode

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


def chosen(titles, arguments):
    """Debian's Redis has no TTLs of fields."""
    return [title for title in titles if re.search(arguments.only, title) and (arguments.server or "TTL" not in title)]


def fill(port, commands):
    with Connection((HOST, port), timeout=120) as connection:
        batch = []
        for command in commands:
            batch.append(command)
            if len(batch) == 20:
                connection.pipeline(batch)
                batch = []
        connection.pipeline(batch)


def large(kind, key, elements=MANY):
    for first in range(0, elements, IN_ONE_CALL):
        yield CONTAINERS[kind](key, range(first, min(first + IN_ONE_CALL, elements)))


def small(kind):
    for key in range(SMALL):
        yield CONTAINERS[kind](f"small:{key}", range(key * SMALL_SIZE, (key + 1) * SMALL_SIZE))


# --- memory -----------------------------------------------------------------------------------------------------------


def used_memory(port):
    with Connection((HOST, port), timeout=60) as connection:
        text = connection.call("INFO", "memory").decode()
    return int(text.split("used_memory:")[1].split()[0])


def memory_of(open_system):
    """Starts a server and returns its used_memory."""
    system = open_system()
    try:
        return used_memory(system.target())
    finally:
        system.close()


class RedisWithFile(RedisSystem):
    """A Redis that starts from an RDB file and has no log."""

    def __init__(self, folder, file=None):
        self.file = file
        super().__init__(folder)

    def start(self, _):
        flags = ["--dbfilename", os.path.basename(self.file), "--dir", os.path.dirname(self.file)] if self.file else []
        super().start(flags)


def write_file(folder, commands):
    """Writes an RDB file with the data that these commands create."""
    redis = RedisWithFile(folder)
    try:
        fill(redis.port, commands)
        with Connection((HOST, redis.port), timeout=120) as connection:
            connection.call("SAVE")
        path = os.path.join(folder, "data.rdb")
        os.replace(os.path.join(redis.folder, "dump.rdb"), path)
        return path
    finally:
        redis.close()


def measure_memory(arguments):
    def ours(*flags):
        return memory_of(lambda: RaftkvSystem(arguments.dir, 1, list(flags)))

    def redis(file=None):
        return memory_of(lambda: RedisWithFile(arguments.dir, file))

    empty = {"ours": ours(), "redis": redis()}
    yield row_of(["bytes an element", "RaftKV", RedisSystem.name, "ratio"])
    yield row_of(["---"] * 4)
    for title, make, elements in (("a million in one", large, MANY), (f"{SMALL:,} of {SMALL_SIZE}", small, SMALL * SMALL_SIZE)):
        for kind in chosen(CONTAINERS, arguments):
            file = write_file(arguments.dir, make(kind, "big") if make is large else make(kind))
            mine = (ours(f"--import_rdb={file}") - empty["ours"]) / elements
            theirs = (redis(file) - empty["redis"]) / elements
            yield row_of([f"{kind}, {title}", f"{mine:.1f}", f"{theirs:.1f}", f"{mine / theirs:.2f}"])
            os.unlink(file)
    yield ""


# --- speed ------------------------------------------------------------------------------------------------------------

# In the form of redis-benchmark, which replaces __rand_int__ with one of a million numbers.
COMMANDS = {
    "HSET": "HSET hash __rand_int__ value",
    "HGET": "HGET hash __rand_int__",
    "HSETEX, a TTL": "HSETEX expiring EX 3600 FIELDS 1 __rand_int__ value",
    "HEXPIRE, a new TTL": "HEXPIRE expiring 7200 FIELDS 1 __rand_int__",
    "SADD": "SADD set __rand_int__",
    "ZADD": "ZADD zset __rand_int__ __rand_int__",
    "ZRANGE 0 9": "ZRANGE zset 0 9",
    "LPUSH": "LPUSH list value",
    "LRANGE 100": "LRANGE list 0 99",
    "RPOP": "RPOP list",
    "EVAL of INCR": """EVAL "return redis.call('INCR', KEYS[1])" 1 counter:__rand_int__""",
    f"PUBLISH to {SUBSCRIBERS}": "PUBLISH channel message",
}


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
def subscribers(port):
    ready = multiprocessing.Event()
    process = multiprocessing.Process(target=listen, args=(port, ready), daemon=True)
    process.start()
    ready.wait(60)
    yield
    if not process.is_alive():
        raise RuntimeError("the server has closed the connection of a subscriber")
    process.terminate()


def rate(port, command, requests):
    words = ["redis-benchmark", "-h", HOST, "-p", str(port), "-c", "50", "-P", "16", "-r", "1000000", "--csv"]
    words += ["-n", str(requests), *shlex.split(command)]
    with subscribers(port) if command.startswith("PUBLISH") else contextlib.nullcontext():
        result = subprocess.run(words, capture_output=True, text=True, timeout=600)
    if result.returncode != 0 or "rror" in result.stdout + result.stderr:
        raise RuntimeError(f"{command}: {result.stdout}{result.stderr}")
    return float(list(csv.DictReader(io.StringIO(result.stdout)))[-1]["rps"])


def measure_speed(arguments):
    """Both servers get the same number of each command, so that their containers have the same sizes."""
    commands = {title: COMMANDS[title] for title in chosen(COMMANDS, arguments)}
    rates = {}
    for number in range(arguments.rounds):
        with contextlib.closing(RedisSystem(arguments.dir)) as redis:
            with contextlib.closing(RaftkvSystem(arguments.dir, 1, [])) as ours:
                # The server that comes second finds the machine in another state, so the order alternates.
                systems = [("Redis", redis), ("RaftKV", ours)][:: 1 if number % 2 == 0 else -1]
                for title, command in commands.items():
                    probe = min(rate(system.target(), command, 50_000) for _, system in systems)
                    for name, system in systems:
                        found = rate(system.target(), command, int(probe * arguments.seconds))
                        rates.setdefault((name, title), []).append(found)
    yield row_of(["c50 P16, commands/s", "RaftKV, one node", RedisSystem.name, "ratio"])
    yield row_of(["---"] * 4)
    for title in commands:
        ours, theirs = rates[("RaftKV", title)], rates[("Redis", title)]
        ratios = [mine / other for mine, other in zip(ours, theirs)]
        yield row_of([title, spread(ours, thousands), spread(theirs, thousands), spread(ratios, "{:.2f}".format)])
    yield ""


PARTS = {"memory": measure_memory, "speed": measure_speed}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", default=",".join(PARTS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3.0)
    parser.add_argument("--only", default="", help="measure only the rows that match this regex")
    parser.add_argument("--server", help="the program to compare with")
    parser.add_argument("--dir", default=os.path.join(BUILD_DIR, "bench"))
    arguments = parser.parse_args()
    unknown = set(arguments.parts.split(",")) - set(PARTS)
    if unknown:
        parser.error(f"there is no part '{unknown.pop()}'; choose from {', '.join(PARTS)}")
    if arguments.server:
        RedisSystem.program, RedisSystem.name = os.path.abspath(arguments.server), os.path.basename(arguments.server)
    os.makedirs(arguments.dir, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=arguments.dir) as folder:
        arguments.dir = folder
        print(f"{machine()}.\n")
        for part in arguments.parts.split(","):
            for line in PARTS[part](arguments):
                print(line, flush=True)


if __name__ == "__main__":
    main()
