"""Three nodes with 512 MiB each and default settings, under the load of a hostile cache: value sizes drift, most keys are
deleted at once, scripts and transactions are large, readers are slow, and a follower is down until it needs a snapshot.
No node may crash, and each must start again.

Each node gets a control group if this user may make one, and otherwise `ulimit -v`.

RAFTKV_FRAGMENTATION_MINUTES=20 runs for 20 minutes. RAFTKV_FRAGMENTATION_SEED=N chooses another load."""

import contextlib
import os
import random
import re
import select
import time
import unittest

import pytest

from tests.harness.cluster import ONE_LEADER, SANITIZED, Cluster, until
from tests.harness.memory_limit import PARENT_GROUP, limit_memory
from tests.harness.wire import ConnectionLost, ErrorReply, encode

pytestmark = pytest.mark.long

MINUTES = float(os.environ.get("RAFTKV_FRAGMENTATION_MINUTES", "0"))
SEED = int(os.environ.get("RAFTKV_FRAGMENTATION_SEED", "1"))
MIB = 1 << 20
LIMIT = 512 * MIB
PATIENCE_S = 120

# For each kind of value: how element i of the generation ARGV[1] is added, and how it is deleted.
KINDS = {
    "strings": ("'SET', ARGV[1] .. i, text", "'DEL', ARGV[1] .. i"),
    "strings with a TTL": ("'SET', ARGV[1] .. i, text, 'EX', 9000 + i % 977", "'DEL', ARGV[1] .. i"),
    "small hashes": ("'HSET', ARGV[1] .. i, 'f', text", "'DEL', ARGV[1] .. i"),
    "large hashes": ("'HSET', ARGV[1] .. i % 7, i, text", "'HDEL', ARGV[1] .. i % 7, i"),
    "sorted sets": ("'ZADD', ARGV[1] .. i % 7, i, i .. text", "'ZREM', ARGV[1] .. i % 7, i .. text"),
}
# A fragmented heap that no node could repair while the script runs.
IN_ONE_SCRIPT = """for size = 600, 14000, 200 do
  for i = 1, 2e7 / size do redis.call('SETRANGE', 'temp' .. size .. ':' .. i, size, 'x') end
  for i = 1, 2e7 / size do if i % 8 ~= 0 then redis.call('DEL', 'temp' .. size .. ':' .. i) end end
end"""
IN_LUA = """local kept = {}
for size = 600, 14000, 100 do
  local all = {}
  for i = 1, 1e7 / size do all[i] = string.rep('x', size) .. i end
  for i = 1, #all, 16 do kept[#kept + 1] = all[i] end
end"""


def loop(call, condition="true"):
    return (
        "local text = string.rep('v', ARGV[2]) "
        f"for i = ARGV[3], ARGV[3] + ARGV[4] - 1 do if {condition} then redis.call({call}) end end"
    )


class Cache:
    def __init__(self, cluster):
        self.cluster = cluster
        self.random = random.Random(SEED)
        self.generation = 0
        self.leader = cluster.wait_leader(agreed=True)
        self.maxmemory = int(self.leader.info("memory")["maxmemory"])

    def ask(self, *commands):
        """True unless there was an error. Only the limits of memory and, on a busy machine, of time may cause one."""
        with self.leader.connect(PATIENCE_S) as connection:
            errors = [reply for reply in connection.pipeline(commands) if isinstance(reply, ErrorReply)]
        for error in errors:
            assert re.search("OOM|memory|max_entry_bytes|main_thread_busy_ms", str(error)) or error.code == "EXECABORT", error
        return not errors

    def drift(self, kind, size, kept):
        """Writes as much as fits, and then deletes all but one of `kept` elements."""
        add, delete = KINDS[kind]
        self.generation += 1
        step = max(1, min(MIB // size, 4000))
        calls = []
        for first in range(0, self.maxmemory // (size + 50), step):
            calls.append((0, f"g{self.generation}:", size, first, step))
            if not self.ask(("EVAL", loop(add), *calls[-1])):
                break
        self.ask(*[("EVAL", loop(delete, f"i % {kept} ~= 0"), *call) for call in calls])
        print(f"{kind} of {size} bytes, 1 of {kept} kept:", self.memory(), flush=True)

    def memory(self):
        data = int(self.leader.info("memory")["used_memory_dataset"])
        resident = [node.resident_bytes() // MIB for node in self.cluster.nodes if node.alive()]
        return f"data {data // MIB} MiB, resident {resident}"

    def random_drift(self):
        size = round(2 ** self.random.uniform(6, 17))
        self.drift(self.random.choice(list(KINDS)), size, self.random.choice((2, 3, 8, 16, 64)))

    def large_requests(self):
        self.ask(("EVAL", IN_ONE_SCRIPT, 0), ("EVAL", IN_LUA, 0))
        self.ask(("MULTI",), *[("SETRANGE", f"large{i}", MIB, "x") for i in range(60)], ("EXEC",))
        self.ask(*[("SETRANGE", "huge", size * MIB, "x") for size in (240, 120, 60, 30)], ("DEL", "huge"))
        self.ask(*[("SET", "request", bytes(7 * MIB))] * 6)

    @contextlib.contextmanager
    def slow_readers(self):
        self.ask(("SETRANGE", "read", 4 * MIB, "x"))
        with contextlib.ExitStack() as stack:
            for node in [node for node in self.cluster.nodes if node.alive()] * 20:
                with contextlib.suppress(ConnectionLost, ConnectionError):  # it may be evicted
                    connection = stack.enter_context(node.connect(PATIENCE_S))
                    connection.send_raw(encode("READONLY") + encode("GETRANGE", "read", 1, -2) * 5)
                    select.select([connection.socket], [], [], PATIENCE_S)
            yield

    @contextlib.contextmanager
    def follower_down(self):
        """It has saved its old data, and needs a snapshot afterwards."""
        follower, other = self.random.sample([node for node in self.cluster.nodes if node is not self.leader], 2)
        follower.call("SAVE", timeout=PATIENCE_S)
        follower.kill()
        yield
        # A leader keeps no log for a member that it has not heard from.
        for node in (self.leader, other):
            node.kill()
            node.start()
        self.leader = self.cluster.wait_leader(PATIENCE_S)
        until(lambda: self.leader.info("persistence")["loading"] == "0", PATIENCE_S, "the leader has loaded")
        self.ask(("INCR", "n"))
        self.leader.call("SAVE", timeout=PATIENCE_S)
        follower.start()
        until(follower.answers, PATIENCE_S, "the follower is back")
        self.check()
        assert int(follower.raft()["raft_snapshots_installed"]) > 0

    def check(self):
        for node in self.cluster.nodes:
            assert node.alive(), f"{node} ended with {node.process.returncode}:\n{node.log_tail()}"
            self.cluster.wait_caught_up(node, PATIENCE_S)

    def round(self):
        policy = self.random.choice(("allkeys-lru", "allkeys-random", "noeviction"))
        self.ask(("CONFIG", "SET", "maxmemory-policy", policy))
        if int(self.leader.info("memory")["used_memory_dataset"]) > self.maxmemory * 0.8 and policy == "noeviction":
            self.ask(("FLUSHALL",))
        self.random_drift()
        with self.slow_readers():
            self.random_drift()
            self.large_requests()
        self.check()
        with self.follower_down():
            self.random_drift()
            self.drift("strings", 3500, 1)


@unittest.skipIf(SANITIZED, "not applicable: sanitizers need more memory, and have another allocator")
class Fragmentation(unittest.TestCase):
    def test_nodes_survive_a_hostile_cache(self):
        # The short tail of the log only spares the test 100,000 entries.
        cluster = Cluster(3, [*ONE_LEADER, "--log_tail_entries=10", "--digest_interval_s=5"])
        with limit_memory(cluster.nodes, LIMIT), cluster:
            cache = Cache(cluster)
            cache.drift("strings", 3500, 8)
            cache.drift("large hashes", 1750, 16)
            for node in cluster.nodes:
                until(lambda n=node: int(n.info("memory")["allocator_frag_bytes"]) < 16 * MIB, PATIENCE_S, "holes are gone")
            cache.large_requests()
            with cache.follower_down():
                cache.drift("strings with a TTL", 2500, 1)
            end = time.monotonic() + MINUTES * 60
            while time.monotonic() < end:
                cache.round()
            cache.ask(("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))  # the last check writes
            cache.check()
            cluster.kill_all()
            for node in cluster.nodes:
                node.start()
            cluster.wait_all(PATIENCE_S)
            cluster.wait_compared(PATIENCE_S)

    @unittest.skipIf(PARENT_GROUP is None, "needs a memory control group, in which no allocation fails")
    def test_clients_are_evicted_before_the_kernel_kills_the_node(self):
        """Both limits hold, but their sum is more than the node has."""
        cluster = Cluster(1, [*ONE_LEADER, f"--maxmemory={300 * MIB}", f"--maxmemory_clients={400 * MIB}"])
        with limit_memory(cluster.nodes, LIMIT), cluster, contextlib.ExitStack() as clients:
            node = cluster.wait_leader()
            for key in range(60):
                self.assertEqual(node.call("SETRANGE", key, 4 * MIB - 200, "x"), 4 * MIB - 199)
            for _ in range(150):
                with contextlib.suppress(ConnectionError):
                    clients.enter_context(node.connect()).socket.sendall(encode("ECHO", bytes(2 * MIB))[:-3])
            self.assertEqual(node.call("DBSIZE"), 60)
            self.assertGreater(int(node.info("stats")["evicted_clients"]), 0)
