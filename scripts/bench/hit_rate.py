"""The hit rate of a cache."""

import itertools
import random

from scripts.bench.load import chosen
from scripts.bench.report import print_header, print_row
from scripts.bench.servers import Peer, RaftKV, connect, fill, info

POLICIES = ("allkeys-lru", "allkeys-lfu", "allkeys-random")
ZIPF_EXPONENT = 0.9
PIPELINE = 50
VALUE = "v" * 100


def key(number):
    return f"key:{number * 2654435761 % (1 << 32):010}"


def hit_rate(connection, keys, reads):
    """The hit rate of the second half of the reads. During the first half the cache adapts to them."""
    weights = list(itertools.accumulate(1 / (rank + 1) ** ZIPF_EXPONENT for rank in range(keys)))
    generator = random.Random(1)
    misses = []
    for _ in range(0, reads, PIPELINE):
        wanted = [key(number) for number in generator.choices(range(keys), cum_weights=weights, k=PIPELINE)]
        found = connection.pipeline([("GET", one) for one in wanted])
        missed = [one for one, reply in zip(wanted, found) if reply is None]
        connection.pipeline([("SET", one, VALUE) for one in missed])
        misses.append(len(missed))
    counted = misses[len(misses) // 2 :]
    return 1 - sum(counted) / (len(counted) * PIPELINE)


def run(flags, loads="", keys=100_000, reads=400_000, peer=None):
    """How many reads of a cache find their key, with each eviction policy.

    Keys are drawn by Zipf's law. A key that is not found is written, as applications do with a cache. Each server gets
    the maxmemory that it needs for a fifth of the keys, so the memory for a key does not influence the comparison."""
    print_header("policy", "server", "maxmemory", "keys in the end", "reads that found their key")
    with Peer(peer, flags=()) as other, RaftKV(1, flags) as ours:
        for policy in chosen(dict.fromkeys(POLICIES), loads):
            for server, used in ((other, "used_memory"), (ours, "used_memory_dataset")):
                fill(server, [("CONFIG", "SET", "maxmemory", 0), ("FLUSHALL",)])
                fill(server, (("SET", key(number), VALUE) for number in range(keys // 5)))
                limit = int(info(server, "memory")[used])
                fill(server, [("CONFIG", "SET", "maxmemory-policy", policy), ("CONFIG", "SET", "maxmemory", limit)])
                with connect(server) as connection:
                    rate = hit_rate(connection, keys, reads)
                print_row(policy, server.name, f"{limit / (1 << 20):.1f} MiB", server.call("DBSIZE"), f"{rate:.1%}")
