"""The operator's routine procedures with two shards: new addresses, a new secret or password, an upgrade, a lost quorum."""

import json
import secrets
import shutil
import subprocess
import unittest
from pathlib import Path

from tests.harness.cluster import ONE_LEADER, Cluster, until
from tests.harness.firewall import Firewall
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import moved_to
from tests.integration.cluster.upgrade_test import NodeWithRelease, roll


class Procedures(unittest.TestCase):
    def start(self, nodes=1, **options):
        self.sharded = self.enterContext(ShardedCluster(2, nodes=nodes, **options))
        self.shards = self.sharded.shards
        self.keys = [self.sharded.key_of(number) for number in self.shards]
        for key in self.keys:
            self.sharded.call("SET", key, "v")

    def assert_all_is_well(self):
        until(lambda: self.sharded.run_cli("doctor").returncode == 0, 20, "the doctor finds nothing", pause=0.2)
        self.assertEqual([self.sharded.call("GET", key) for key in self.keys], [b"v", b"v"])
        self.assertEqual(self.shards[2].call("ACL", "SETUSER", secrets.token_hex(4)), "OK")

    def elect_new_member(self, number):
        shard = self.shards[number]
        node = shard.new_node(2)
        until(node.raft_if_up, 20, "n2 has started")
        for command in ("members", "add", "--id=2", "--client=%s:%d" % node.address, f"--peer={node.host}:{node.peer_port}"), ("transfer", "--to=2"):
            done = shard.run_cli(*command, f"--shard={number}")
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_shards_that_elect_new_members_while_out_of_contact_find_each_other(self):
        # The pause must not cause an election: if node 1 won it, the shards would reconnect without a hint.
        self.start(flags=[*ONE_LEADER, "--election_timeout_ms=30000"], spare=1)
        self.shards[2].nodes[0].kill()
        self.elect_new_member(1)
        for node in self.shards[1].nodes:
            node.pause()
        self.shards[2].nodes[0].start()
        self.shards[2].wait_leader()
        self.elect_new_member(2)
        for node in self.shards[1].nodes:
            node.resume()
        for shard in self.shards.values():
            until(lambda: shard_state(shard)["record"].count("\nnode 2 ") == 2, 20, "the shard knows both new members")
        self.assertEqual([shard.wait_leader().id for shard in self.shards.values()], [2, 2])
        self.assertEqual(self.shards[2].call("ACL", "SETUSER", "alice"), "OK")

    def change_addresses(self, *numbers):
        moved = {number: Cluster(1, self.shards[number].flags, self.shards[number].home) for number in numbers}
        for number, cluster in moved.items():
            self.shards[number].nodes[0].kill()
            cluster.probe = ("RAFT.SHARD", "STATE")
        for number, cluster in moved.items():
            self.shards[number] = self.enterContext(cluster)
            node = cluster.nodes[0]
            update = ("members", "update", "--id=1", "--client=%s:%d" % node.address, f"--peer={node.host}:{node.peer_port}")
            done = cluster.run_cli(*update)
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_addresses_of_one_shard_change(self):
        self.start()
        for number, other in ((2, 1), (1, 2)):
            self.change_addresses(number)
            node, key, address = self.shards[other].nodes[0], self.keys[number - 1], self.shards[number].nodes[0].address
            until(lambda node=node, key=key, address=address: moved_to(node.call("GET", key)) == address, 10, "the new address")
            self.assert_all_is_well()

    def test_the_addresses_of_all_shards_change(self):
        self.start()
        self.change_addresses(1, 2)
        self.assertIn("shards create", self.sharded.run_cli("doctor").stdout)
        self.sharded.create()
        self.assertEqual(moved_to(self.shards[1].nodes[0].call("GET", self.keys[1])), self.shards[2].nodes[0].address)
        self.assert_all_is_well()

    def test_a_stale_name_leads_to_another_node_for_a_while(self):
        firewall = Firewall(self)
        self.start(prepare=firewall.protect)
        firewall.detours = {self.shards[2].nodes[0]: self.shards[1].nodes[0]}
        firewall.block((1, 2))
        firewall.block()
        until(lambda: "peer ports" in self.sharded.run_cli("doctor").stdout, 20, "shard 2 misses shard 1", pause=0.5)
        firewall.detours = {}
        self.assert_all_is_well()

    def test_the_secret_changes(self):
        self.start()
        old, new = Path(self.shards[1].secret_file).read_text(), secrets.token_hex(32) + "\n"
        for lines in (old + new, new + old, new):
            for shard in self.shards.values():
                Path(shard.secret_file).write_text(lines)
                # The restart makes the shards connect again, while they have different files.
                shard.nodes[0].terminate()
                shard.start()
                self.assert_all_is_well()

    def test_a_password_changes_at_either_shard(self):
        self.start()
        for number, rule, valid in ((1, ">old", {"old"}), (2, ">new", {"old", "new"}), (2, "<old", {"new"})):
            self.assertEqual(self.shards[number].call("ACL", "SETUSER", "app", "on", rule), "OK")
            for node in self.sharded.nodes:
                self.assertEqual({word for word in ("old", "new") if node.call("AUTH", "app", word) == "OK"}, valid)

    def test_an_upgrade_finishes_only_when_all_shards_run_the_new_release(self):
        self.start()

        def restart(shard, old):
            node = shard.nodes[0]
            node.__class__ = NodeWithRelease
            roll(shard, [node], old)

        def versions():
            return [shard_state(shard)["cluster_version"] for shard in self.shards.values()]

        before = versions()
        for upgraded, other in ((1, 2), (2, 1)):
            restart(self.shards[other], old=True)
            restart(self.shards[upgraded], old=False)
            until(lambda other=other: f"some nodes of shard {other}" in self.sharded.run_cli("doctor").stdout, 10, "the doctor's note")
            self.assertEqual(self.sharded.run_cli("upgrade", "finish", "--timeout_ms=1500").returncode, 1)
            self.assertEqual(versions(), before)
        restart(self.shards[1], old=False)
        done = self.sharded.run_cli("upgrade", "finish", "--json", "--timeout_ms=20000")
        self.assertTrue(json.loads(done.stdout)["ok"], done.stdout)
        self.assertEqual(versions(), [version + 1 for version in before])
        self.assert_all_is_well()

    def test_shard_1_loses_its_quorum(self):
        self.lose_quorum(1, other=2)

    def test_shard_2_loses_its_quorum(self):
        self.lose_quorum(2, other=1)

    def lose_quorum(self, number, other):
        self.start(nodes=3)
        lost = self.shards[number]
        survivor = lost.wait_leader()
        lost.kill_all()
        for node in lost.nodes:
            if node is not survivor:
                shutil.rmtree(node.data_dir)
        subprocess.run([*survivor.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"], check=True, capture_output=True)
        lost.nodes = [survivor]
        lost.start()
        self.sharded.change("replace", self.sharded.address_of(number), "--yes_i_accept_data_loss")
        self.assertEqual([self.sharded.call("GET", key) for key in self.keys], [b"v", b"v"])
        until(lambda: len(self.shards[other].call("CLUSTER", "NODES").splitlines()) == 4, 10, "the other lists the one node")
        self.assertEqual(self.shards[other].call("ACL", "SETUSER", "later"), "OK")
