"""The current cluster clients and BullMQ work while a cluster grows from one shard to four, and shrinks to two. No
error reaches a program."""

import os
import shutil
import subprocess
import unittest

from tests.compat.apps import apps
from tests.harness.cluster import TIME_FACTOR, die_with_parent, main, until
from tests.harness.node_clients import install_newest_node_clients, install_node_packages
from tests.harness.redis_py import install_newest_redis_py
from tests.harness.shards import ShardedCluster


@unittest.skipUnless(shutil.which("micromamba"), "micromamba installs the newest redis-py from conda-forge")
class Resharding(unittest.TestCase):
    def setUp(self):
        clients, applications = install_newest_node_clients(), install_node_packages(apps.NODE_SOURCES, "apps", apps.INSTALL_S)
        commands = {name: ["node", f"{clients}/resharding.js", name] for name in ("ioredis", "node-redis", "valkey-glide")}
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
        done = subprocess.run(command, capture_output=True, text=True, timeout=60 * TIME_FACTOR)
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
            self.assertEqual(program.wait(60 * TIME_FACTOR), 0, name)


if __name__ == "__main__":
    main()
