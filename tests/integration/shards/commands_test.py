"""The commands of raftkv-cli that read and write keys, or look at the nodes, with several shards."""

import json
import subprocess
import unittest

from tests.harness.cluster import CLI, die_with_parent, until
from tests.harness.shards import ShardedCluster


class TwoShards(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.sharded = cls.enterClassContext(ShardedCluster(2, nodes=1, flags=["--maxmemory=1000gb"]))
        cls.nodes = {number: shard.nodes[0] for number, shard in cls.sharded.shards.items()}

    def cli(self, *args, code=0):
        done = self.sharded.run_cli(*args)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def json(self, *args, code=0):
        return json.loads(self.cli(*args, "--json", code=code))

    def test_keys_go_to_their_shards(self):
        key = self.sharded.key_of(2)
        self.cli("put", key, "5")
        self.assertEqual(self.cli("get", key), "5\n")
        self.assertEqual(self.nodes[2].call("DEL", key), 1)
        for mode in ([], ["--once"]):
            result = self.json("bench", "--n=2000", "--clients=2", "--pipeline=50", "--verify", *mode)
            self.assertEqual((result["writes"], result["verified"]), (2000, 2000))
        for node in self.nodes.values():
            self.assertGreater(node.call("DBSIZE"), 1500)

    def test_status_events_and_upgrade_cover_all_shards_or_one(self):
        shards = self.json("status")["shards"]
        self.assertEqual([(one["shard"], one["slots"], one["healthy"]) for one in shards], [(1, 8192, True), (2, 8192, True)])
        self.assertIn("2 of 2 shards serving", self.cli("status"))
        self.assertEqual(self.json("status", "--shard=2")["leader_address"], self.sharded.address_of(2))
        self.assertIn("shard 3 is unknown", self.json("status", "--shard=3", code=1)["error"])
        events = [json.loads(line) for line in self.cli("events", "--json").splitlines()]
        self.assertEqual({event["shard"] for event in events}, {1, 2})
        self.assertEqual([one["shard"] for one in self.json("upgrade", "status")["shards"]], [1, 2])
        self.assertEqual([one["shard"] for one in self.json("upgrade", "finish")["shards"]], [2, 1])
        self.assertIn("must be finished on shard 1 last", self.json("upgrade", "finish", "--shard=1", code=1)["error"])

    def test_watch_has_a_row_for_the_node_of_each_shard(self):
        command = [CLI, "status", "--watch", "--nodes", self.sharded.address_of(2)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as watch:
            try:
                lines = iter(watch.stdout)
                next(line for line in lines if line.split()[:2] == ["shard", "node"])
                rows = [next(lines).split()[:3] for _ in self.nodes]
            finally:
                watch.kill()
        self.assertEqual(rows, [[str(number), "n1", self.sharded.address_of(number)] for number in self.nodes])

    def test_a_command_for_one_shard_does_not_guess_which(self):
        first, second = map(self.sharded.address_of, self.nodes)

        def run(nodes, *args):
            return subprocess.run([CLI, *args, "--nodes", nodes], capture_output=True, text=True)

        for command in (["members", "list"], ["transfer"]):
            for nodes in (f"{first},{second}", f"localhost:{self.nodes[1].port}"):
                self.assertIn("select a shard with --shard", run(nodes, *command).stderr)
        self.assertIn(second, run(second, "members", "list").stdout)
        self.assertIn(second, run(first, "members", "list", "--shard=2").stdout)

    def test_the_doctor_adds_up_the_memory_of_a_machine(self):
        findings = json.loads(self.sharded.run_cli("doctor", "--json").stdout)["findings"]
        self.assertTrue(any(one["what"].startswith("2 nodes, including ") for one in findings), findings)

    def test_a_shard_that_is_down_fails_the_commands_for_all(self):
        self.nodes[2].kill()
        try:
            findings = self.json("doctor", code=1)["findings"]
            self.assertIn(("error", "unreachable", [2]), [(one["severity"], one["rule"], one.get("shards")) for one in findings])
            self.assertEqual([one["healthy"] for one in self.json("status", code=1)["shards"]], [True, False])
            self.cli("status", "--shard=1")
            self.cli("put", self.sharded.key_of(1), "v")
            last = self.json("upgrade", "finish", "--timeout_ms=3000", code=1)["shards"][-1]
            self.assertIn("skipped, because shard 2 cannot finish the upgrade", last["error"])
        finally:
            self.nodes[2].start()
            until(lambda: self.sharded.run_cli("status").returncode == 0, 20, "all shards serve")
