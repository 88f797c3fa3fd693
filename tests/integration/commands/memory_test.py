"""Memory is short. The leader must only let commands into the log whose results fit into every node's memory."""

import os
import resource
import tempfile
import unittest

import pytest

from tests.harness.cluster import ONE_LEADER, SANITIZED, Cluster, die_with_parent, until
from tests.harness.wire import ErrorReply

MIB = 1 << 20
OUT_OF_MEMORY = "OOM command not allowed when used memory > 'maxmemory'."


class Memory(unittest.TestCase):
    @pytest.mark.quick
    def test_a_script_that_needs_too_much_memory_is_rolled_back(self):
        script = "redis.call('SET', 'kept', 'new') for i = 1, 100 do redis.call('SETRANGE', i, 1000000, 'x') end"
        with Cluster(1, ["--maxmemory=20mb"]) as cluster:
            self.assertEqual(cluster.call("SET", "kept", "old"), "OK")
            self.assertRegex(str(cluster.call("EVAL", script, 0)), "OOM .*")
            self.assertEqual([cluster.call("GET", "kept"), cluster.call("DBSIZE")], [b"old", 1])

    def test_a_few_small_requests_can_not_fill_the_memory_of_all_nodes(self):
        with Cluster(nodes=3, flags=[*ONE_LEADER, "--maxmemory=40mb"]) as cluster:
            with cluster.wait_leader().connect() as leader:
                replies = [leader.call("SETRANGE", f"k{i}", 20_000_000, "x") for i in range(8)]
                self.assertEqual(replies[0], 20_000_001)
                self.assertEqual([OUT_OF_MEMORY in str(reply) for reply in replies[2:]], [True] * 6)
                self.assertEqual(leader.call("SET", "small", "value"), "OK")
                # The copies come after the writes that they copy. The leader does not know the size of those values
                # yet.
                leader.call("FLUSHALL")
                copies = [("COPY", "k", f"copy{i}") for i in range(20)]
                replies = leader.pipeline([("SETRANGE", "k", 10_000_000, "x"), *copies])
                self.assertEqual(replies[:3], [10_000_001, 1, 1])
                self.assertIn(OUT_OF_MEMORY, str(replies[-1]))
            for node in cluster.nodes:
                cluster.wait_caught_up(node)
                self.assertLess(node.resident_bytes(), 400 * MIB)

    @unittest.skipIf(SANITIZED, "not applicable: sanitizers need more address space")
    def test_without_a_flag_the_limit_follows_what_the_process_may_use(self):
        allowed = 1024 * MIB

        def at_birth():
            die_with_parent()
            resource.setrlimit(resource.RLIMIT_AS, (allowed, allowed))

        with Cluster(nodes=1) as cluster:
            node = cluster.nodes[0]
            node.terminate()
            node.at_birth = at_birth
            node.start()
            cluster.wait_all()
            self.assertAlmostEqual(int(node.info("memory")["maxmemory"]), 0.4 * allowed, delta=MIB)
            self.assertEqual(node.call("SETRANGE", "a", 300 * MIB, "x"), 300 * MIB + 1)
            self.assertIn(OUT_OF_MEMORY, str(node.call("SETRANGE", "k", 500 * MIB, "x")))

    def test_the_leader_applies_the_lowest_memory_limit_of_all_nodes(self):
        with Cluster(nodes=3, flags=[*ONE_LEADER, "--maxmemory=1gb"]) as cluster:
            leader = cluster.wait_leader()
            small = cluster.followers()[0]
            self.assertEqual(small.call("CONFIG", "SET", "maxmemory", "50mb"), "OK")
            self.assertEqual(small.call("CONFIG", "GET", "maxmemory"), [b"maxmemory", str(50 * MIB).encode()])
            until(lambda: leader.info("memory")["maxmemory_of_members"] == str(50 * MIB), 10, "the leader knows")
            until(lambda: f"maxmemory is 50.00M, because node {small.id} " in leader.log_tail(), 10, "the leader logs it")
            self.assertEqual(leader.info("memory")["maxmemory_human"], "1.00G")
            self.assertIn(OUT_OF_MEMORY, str(leader.call("SETRANGE", "k", 70_000_000, "x")))
            self.assertEqual(small.call("CONFIG", "SET", "maxmemory", "0"), "OK")
            until(lambda: leader.info("memory")["maxmemory_of_members"] == str(1 << 30), 10, "the leader knows")
            self.assertEqual(leader.call("SETRANGE", "k", 70_000_000, "x"), 70_000_001)
            refused = leader.call("CONFIG", "SET", "maxmemory", "much")
            self.assertIn("argument must be a memory value", str(refused))


def peak_kb(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM:"))


@unittest.skipIf(SANITIZED, "not applicable: a sanitizer keeps memory that was freed")
class PeakMemory(unittest.TestCase):
    def growth_mb(self, cluster, nodes, *command):
        """How far the command raises the resident memory of these nodes, at its peak."""
        for node in nodes:
            cluster.wait_caught_up(node)
            with open(f"/proc/{node.process.pid}/clear_refs", "w") as file:
                file.write("5")  # resets the peak
        before = [peak_kb(node) for node in nodes]
        self.assertNotIsInstance(cluster.wait_leader().call(*command, timeout=60), ErrorReply)
        for node in nodes:
            cluster.wait_caught_up(node)
        return max(peak_kb(node) - old for node, old in zip(nodes, before)) // 1024

    def test_a_follower_keeps_no_reply_of_a_write(self):
        with Cluster(2, ONE_LEADER) as cluster:
            cluster.call("SET", "job", "x" * 1000)
            cluster.call("RPUSH", "seed", *["job"] * 100_000)
            self.assertEqual(cluster.call("SORT", "seed", "BY", "nosort", "GET", "*", "STORE", "queue"), 100_000)
            self.assertLess(self.growth_mb(cluster, cluster.followers(), "LPOP", "queue", 100_000), 50)

    def test_a_script_that_reuses_a_temporary_set_needs_memory_for_few_of_them(self):
        script = "for i = 1, 100 do redis.call('SUNIONSTORE', 'tmp', 'a', 'b') redis.call('DEL', 'tmp') end"
        with Cluster(2, ONE_LEADER) as cluster:
            for key in "ab":
                cluster.call("SADD", key, *(f"{key}{i:0200}" for i in range(5000)))
            self.assertLess(self.growth_mb(cluster, cluster.nodes, "EVAL", script, 0), 100)

    def test_a_snapshot_does_not_copy_a_bloom_filter(self):
        with Cluster(1) as cluster:
            cluster.call("BF.INSERT", "f", "CAPACITY", 60_000_000, "ITEMS", *range(1000))  # 80 MiB
            self.assertLess(self.growth_mb(cluster, cluster.nodes, "SAVE"), 40)
            before_kb = peak_kb(cluster.nodes[0])
            cluster.kill_all()
            cluster.start()
            self.assertEqual(cluster.call("BF.MEXISTS", "f", *range(1001)), [1] * 1000 + [0])
            self.assertLess((peak_kb(cluster.nodes[0]) - before_kb) // 1024, 40)

    def test_an_import_does_not_hold_the_data_twice(self):
        dump = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "dump.rdb")
        fill = "for i = 1, 20000 do redis.call('SET', ARGV[1] .. i, string.rep('x', 1000)) end"
        with Cluster(1) as old:
            for prefix in "abcdefghij":
                old.call("EVAL", fill, 0, prefix)
            self.assertEqual(old.run_cli("export", "--out", dump).returncode, 0)
        with Cluster(1, [f"--import_rdb={dump}"]) as cluster:
            self.assertEqual(cluster.call("DBSIZE"), 200_000)
            self.assertLess(peak_kb(cluster.nodes[0]) // 1024, 350)  # the data takes 210 MiB


@unittest.skipIf(SANITIZED, "not applicable: a sanitizer has its own allocator")
class SmallKeys(unittest.TestCase):
    def test_small_keys_take_less_than_in_valkey_and_leave_no_holes(self):
        """A key of 12 bytes with a value of 16 takes 64 bytes in Valkey 9."""
        each_key = "for i = 1, 1000 do local key = string.format('k:%04d:%05d', ARGV[1], i) "
        with Cluster(1) as cluster:

            def run(statement):
                for prefix in range(600):
                    self.assertIsNone(cluster.call("EVAL", each_key + statement + " end", 0, prefix))

            def memory(field):
                return int(cluster.nodes[0].info("memory")[field])

            empty = memory("allocator_active")
            run("redis.call('SET', key, string.rep('v', 16))")
            cluster.nodes[0].call("SAVE", timeout=60)
            cluster.kill_all()  # empties the log's buffers
            cluster.start()
            self.assertEqual(cluster.call("MEMORY", "USAGE", "k:0000:00001"), 55)
            self.assertLess((memory("allocator_active") - empty) / 600_000, 57)

            run("if i % 8 ~= 0 then redis.call('DEL', key) end")
            until(lambda: memory("active_defrag_moved_bytes") > MIB, 60, "the remaining keys are moved")
            until(lambda: memory("allocator_frag_bytes") < 12 * MIB, 60, "the holes are gone")
            self.assertEqual(cluster.call("DBSIZE"), 75_000)
            run("assert(redis.call('GET', key) == (i % 8 == 0 and string.rep('v', 16)))")
