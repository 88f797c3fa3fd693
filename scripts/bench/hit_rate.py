"""The hit rate of a cache."""

import collections
import contextlib
import itertools
import lzma
import mmap
import random
from pathlib import Path

from scripts.bench.load import chosen
from scripts.bench.report import print_header, print_row
from scripts.bench.servers import Peer, RaftKV, connect, fill, info, preload_environment, temporary_folder

POLICIES = ("allkeys-lru", "allkeys-lfu")
ZIPF_EXPONENT = 0.9
KEY_BYTES = 24
DEFAULT_VALUE_BYTES = 1000
CACHED_SHARE = 0.1
MEMORY_BYTES_MIN = 2 << 20  # with less, the buffers of a stock server would distort the result
# The advancing clocks must not look like a hung disk or thread.
PATIENT = ("--election_timeout_ms=60000", "--disk_stall_ms=600000", "--main_thread_stall_ms=600000")
# Redis updates its LRU clock in a periodic task.
PROMPT_CLOCK = ("--hz", "500", "--latency-tracking", "no")


def zipf_reads(keys, reads):
    """The sizes are log-normal with a median of 220 bytes, and do not depend on a key's popularity."""
    generator = random.Random(1)
    weights = list(itertools.accumulate(1 / (rank + 1) ** ZIPF_EXPONENT for rank in range(keys)))
    sizes = [1 + min(int(generator.lognormvariate(5.4, 1)), 1 << 15) for _ in range(keys)]
    return [(rank, sizes[rank]) for rank in generator.choices(range(keys), cum_weights=weights, k=reads)]


def file_reads(path, reads):
    try:
        with (lzma.open if path.endswith(".xz") else open)(path, "rb") as file:
            rows = [line.split() for line in itertools.islice(file, reads) if line.strip()]
        found = [(key, int(size[0]) if size else DEFAULT_VALUE_BYTES) for key, *size in rows]
    except (OSError, ValueError, lzma.LZMAError) as error:
        raise SystemExit(f"could not read the trace {path}, whose lines must be 'KEY [VALUE_BYTES]': {error}")
    if not found:
        raise SystemExit(f"the trace {path} is empty")
    return found


class Trace:
    """A sequence of reads, and the size of the cache for it."""

    def __init__(self, name, reads):
        known = {}
        self.name = name
        self.reads = [known.setdefault(key, (f"{len(known):0{KEY_BYTES}}", size)) for key, size in reads]
        self.memory = max(MEMORY_BYTES_MIN, int(CACHED_SHARE * sum(KEY_BYTES + size for _, size in known.values())))
        missed = list(self.missed_by_exact_lru())
        self.lru_misses = len(missed)
        self.reads_per_turnover = len(self.reads) * self.memory / sum(missed)

    def missed_by_exact_lru(self):
        """Yields the bytes of each miss, in a cache without any overhead per key."""
        held, used = collections.OrderedDict(), 0
        for key, size in self.reads:
            if key not in held:
                held[key] = KEY_BYTES + size
                used += held[key]
                yield held[key]
            held.move_to_end(key)
            while used > self.memory:
                used -= held.popitem(last=False)[1]


class FastClock:
    """Advances the clocks of the servers that are started with its environment()."""

    def __init__(self, folder):
        self.path = Path(folder, "clock")
        self.path.write_bytes(bytes(8))
        with self.path.open("r+b") as file:
            self.ahead_ns = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")

    def environment(self, steady_clock):
        return preload_environment(self.path.parent, "fast_clock", CLOCK_FILE=f'"{self.path}"', STEADY_CLOCK=steady_clock)

    def advance(self, seconds):
        self.ahead_ns[0] += round(seconds * 1e9)


@contextlib.contextmanager
def peer_cache(peer, clock, memory):
    with Peer(peer, PROMPT_CLOCK, clock.environment("CLOCK_MONOTONIC")) as server:
        # Unlike RaftKV, it counts its own memory towards maxmemory.
        fill(server, [("CONFIG", "SET", "maxmemory", memory + int(info(server, "memory")["used_memory"]))])
        yield server


def own_cache(flags, clock, memory):
    return RaftKV(1, [*PATIENT, f"--maxmemory={memory}", *flags], environment=clock.environment("CLOCK_BOOTTIME"))


def count_misses(server, trace, clock, turnover_s):
    batch = max(1, min(100, int(trace.reads_per_turnover / 100)))
    misses = 0
    with connect(server) as connection:
        for at in range(0, len(trace.reads), batch):
            reads = trace.reads[at : at + batch]
            # Like GET, STRLEN counts as a use. Each value has at least one byte.
            lengths = connection.pipeline([("STRLEN", key) for key, _ in reads])
            missed = dict(read for read, length in zip(reads, lengths) if length == 0)
            replies = connection.pipeline([("SET", key, b"v" * max(size, 1)) for key, size in missed.items()])
            assert replies == ["OK"] * len(missed), f"{server.name} has refused a write: {set(replies)}"
            misses += len(missed)
            clock.advance(turnover_s * batch / trace.reads_per_turnover)
    return misses


def run(flags, loads="", traces=None, keys=200_000, reads=300_000, turnover_s=1800, peer=None):
    """How many reads of a cache miss their key, with each eviction policy.

    A key that is not found is written, as applications do. Each server has the same memory for data: a tenth of the bytes of
    all keys that are read. Idle times and LFU counters depend on real time, so the servers' clocks are advanced until a turnover,
    in which the cache writes as many bytes as it holds, takes --turnover_s. Without --traces, keys are drawn by Zipf's law."""
    sources = [(Path(path).name, file_reads(path, reads)) for path in traces or []] or [("Zipf", zipf_reads(keys, reads))]
    print_header("trace", "memory", "policy", "server", "misses", "relative to exact LRU")
    for trace in itertools.starmap(Trace, sources):
        for policy, (start, argument) in itertools.product(chosen(dict.fromkeys(POLICIES), loads), ((peer_cache, peer), (own_cache, flags))):
            with temporary_folder() as folder, start(argument, clock := FastClock(folder), trace.memory) as server:
                fill(server, [("CONFIG", "SET", "maxmemory-policy", policy)])
                misses = count_misses(server, trace, clock, turnover_s)
                print_row(trace.name, f"{trace.memory / (1 << 20):.1f} MiB", policy, server.name,
                          f"{misses / len(trace.reads):.1%}", f"{misses / trace.lru_misses:.3f}")
