"""The current cluster clients and BullMQ work while a cluster grows from one shard to four, and shrinks to two. No
error reaches a program. The same clients miss no event of a change stream when its slot moves or its leader is killed."""

import os
import shutil
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests.compat.apps import apps
from tests.harness.cluster import ROOT, LeaderClient, die_with_parent, patience, until
from tests.harness.node_clients import install_newest_node_clients, install_node_packages
from tests.harness.redis_py import install_newest_redis_py
from tests.harness.shards import ShardedCluster
from tests.harness.wire import ConnectionLost

pytestmark = pytest.mark.long

NODE_CLIENTS = ("ioredis", "node-redis", "valkey-glide")
needs_micromamba = unittest.skipUnless(shutil.which("micromamba"), "micromamba installs the newest redis-py from conda-forge")


@needs_micromamba
class Resharding(unittest.TestCase):
    def setUp(self):
        clients, applications = install_newest_node_clients(), install_node_packages(apps.NODE_SOURCES, "apps", apps.INSTALL_S)
        commands = {name: ["node", f"{clients}/resharding.js", name] for name in NODE_CLIENTS}
        commands["bullmq"] = ["node", f"{applications}/bullmq_cluster.js"]
        commands["redis-py"] = [install_newest_redis_py(), os.path.join(os.path.dirname(__file__), "counting_with_redis_py.py")]
        self.sharded = self.enterContext(ShardedCluster(1))
        self.port = str(self.sharded.nodes[0].port)
        self.programs = {}
        for name, command in commands.items():
            self.programs[name] = self.enterContext(subprocess.Popen([*command, self.port], stdin=subprocess.PIPE, preexec_fn=die_with_parent))
            self.addCleanup(self.programs[name].kill)

    def rounds(self, name):
        self.assertIsNone(self.programs[name].poll(), f"{name} has failed")
        return int(self.sharded.call("GET", f"rounds:{name}") or 0)

    def await_rounds(self):
        """Each program uses each of its keys again."""
        for name, goal in {name: self.rounds(name) + 2 for name in self.programs}.items():
            until(lambda name=name, goal=goal: self.rounds(name) >= goal, 60, f"{name} goes on", pause=0.1)

    def check_redis_benchmark(self):
        command = ["redis-benchmark", "--cluster", "-p", self.port, "-t", "set,get,incr,mset", "-n", "2000", "-r", "1000", "-c", "8", "-q"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual((done.returncode, done.stderr), (0, ""), done.stdout)
        self.assertIn("Cluster has 4 master nodes", done.stdout)
        self.assertEqual(done.stdout.count("requests per second"), 4)

    def test_from_one_shard_to_four_to_two(self):
        self.await_rounds()
        for number in (2, 3, 4):
            self.sharded.add(number)
        self.sharded.change("rebalance")
        self.await_rounds()
        self.check_redis_benchmark()
        for number in (4, 3):
            self.assertTrue(self.sharded.shards[number].call("KEYS", "{queue*"), "the shard has a queue of BullMQ")
            self.sharded.change("remove", number)
            self.await_rounds()
        for number in (4, 3):
            for node in self.sharded.shards[number].nodes:
                node.terminate()
        self.await_rounds()
        for program in self.programs.values():
            program.stdin.close()
        for name, program in self.programs.items():
            self.assertEqual(program.wait(patience(60)), 0, name)


@needs_micromamba
class ChangeStreams(unittest.TestCase):
    def setUp(self):
        clients = install_newest_node_clients()
        commands = {name: ["node", f"{clients}/change_reader.js", name] for name in NODE_CLIENTS}
        commands["redis-py"] = [install_newest_redis_py(), "-B", "-m", "tests.integration.shards.reading_with_redis_py"]
        self.sharded = self.enterContext(ShardedCluster(2))
        self.stream, self.prefix = self.sharded.key_of(1, "changes"), self.sharded.key_of(1, "order:")
        self.assertEqual(self.sharded.call("RAFT.CHANGES", "SET", self.stream, "PREFIX", self.prefix, "VALUES", 16), "OK")
        [[start, _]] = self.sharded.call("XRANGE", self.stream, "-", "+")
        self.home = Path(self.sharded.shards[1].home)
        self.written, self.programs = [], {}
        for name, command in commands.items():
            self.assertEqual(self.sharded.call("XGROUP", "CREATE", self.stream, name, start), "OK")
            command += [str(self.sharded.nodes[0].port), self.stream, start]
            with open(self.home / name, "w") as output:
                self.programs[name] = self.enterContext(subprocess.Popen(command, stdout=output, cwd=ROOT, preexec_fn=die_with_parent))
            self.addCleanup(self.programs[name].kill)

    def write_until(self, stop):
        """NX gives each key exactly one event, however often its write is retried."""
        with closing(LeaderClient(node.address for node in self.sharded.nodes)) as client:
            while not stop.wait(0.01):
                key = f"{self.prefix}{len(self.written)}"
                with suppress(ConnectionLost, TimeoutError):
                    if client.call("SET", key, "new", "NX") in ("OK", None):
                        self.written.append(key)

    def keys_read(self, name, reader):
        self.assertIsNone(self.programs[name].poll(), f"{name} has failed")
        return [line.split()[1] for line in (self.home / name).read_text().split("\n")[:-1] if line.startswith(reader)]

    def check_readers(self):
        count = len(self.written) + 50
        until(lambda: len(self.written) >= count, 60, "the writer goes on")
        keys = self.written[:count]
        for name in self.programs:
            until(lambda name=name: keys[-1] in self.keys_read(name, "xread"), 60, f"XREAD of {name} goes on", pause=0.1)
            self.assertEqual(self.keys_read(name, "xread")[:count], keys, name)
            until(lambda name=name: set(keys) <= set(self.keys_read(name, "group")), 60, f"the group of {name} gets each event", pause=0.1)

    def test_readers_miss_nothing_in_a_slot_move_or_a_failover(self):
        stop = threading.Event()
        writer = self.enterContext(ThreadPoolExecutor()).submit(self.write_until, stop)
        self.addCleanup(writer.result)
        self.addCleanup(stop.set)
        self.check_readers()
        self.sharded.change("move", self.sharded.call("CLUSTER", "KEYSLOT", self.stream), "--to", 2)
        self.check_readers()
        self.sharded.shards[2].wait_leader().kill()
        self.check_readers()
