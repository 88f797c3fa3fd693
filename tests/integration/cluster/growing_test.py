"""A single node becomes a cluster. The commands of docs/operating/growing.md run on three machines, which are network
namespaces, because on one machine a wildcard or loopback address happens to work."""

import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.cluster import HOST, INSTALLED, Cluster, die_with_parent, patience, timeout_flags, until
from tests.harness.pages import blocks_of, filled
from tests.harness.shards import ShardedCluster

UNSHARE = ["unshare", "--map-root-user", "--net"]
ENVIRONMENT = {**os.environ, "PATH": f"{INSTALLED}:{os.environ['PATH']}:/usr/sbin", "REDISCLI_AUTH": "PASSWORD"}


@pytest.mark.quick
class Page(unittest.TestCase):
    def setUp(self):
        if subprocess.run([*UNSHARE, "ip", "link", "add", "type", "veth"], env=ENVIRONMENT, capture_output=True).returncode:
            self.skipTest("this user cannot create a network in a namespace")
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        self.machines = {}
        for number in 1, 2, 3:
            Path(self.home, str(number)).mkdir()
            unshare = [*self.enter(1), "unshare", "--net"] if self.machines else UNSHARE
            holder = self.spawn([*unshare, "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
            holder.stdout.readline()
            self.machines[number] = holder.pid
            cable = f"ip link add v{number} up master eth0 type veth peer eth0 netns {holder.pid}"
            self.shell(1, cable if number > 1 else "ip link add eth0 type bridge")
            self.shell(number, f"ip link set lo up; ip link set eth0 up; ip address add 10.0.0.{number}/24 dev eth0")

    def spawn(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, env=ENVIRONMENT, preexec_fn=die_with_parent, **options))
        self.addCleanup(process.kill)
        return process

    def enter(self, number):
        return ["nsenter", "--preserve-credentials", "--user", "--net", f"--target={self.machines[number]}"]

    def command(self, number, text):
        return [*self.enter(number), "bash", "-ec", filled(text, {"/var/lib/redis": f"{self.home}/{number}", "/etc/raftkv": self.home})]

    def shell(self, number, text, code=0):
        done = subprocess.run(self.command(number, text), env=ENVIRONMENT, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual(done.returncode, code, done)
        return done.stdout + done.stderr

    def start(self, number, text):
        return self.spawn(self.command(number, " ".join(["exec", text.strip(), *timeout_flags()])))

    def await_reply(self, number, command, reply):
        until(lambda: self.shell(3, f"redis-cli -h 10.0.0.{number} {command} || true").strip() == reply, 30, command, pause=0.1)

    def test_the_data_of_a_single_node_survives_the_loss_of_its_machine(self):
        (single,) = blocks_of("growing.md", "From one node to three")
        secret, restart, update = blocks_of("growing.md", "1. Prepare the first node")
        join, add = blocks_of("growing.md", "2. Add two nodes")
        (rejoin,) = blocks_of("growing.md", "3. Use all three")
        export = update.splitlines(keepends=True)[0]

        first = self.start(1, single)
        self.await_reply(1, "SET before 1", "OK")
        self.shell(1, secret)
        first.terminate()
        first.wait(patience(30))
        first = self.start(1, restart)
        self.await_reply(1, "GET before", "1")
        self.assertIn("members update --id 1", self.shell(2, export + add, code=1))
        shard_id = re.search(r"shard ID: (\w+)", self.shell(2, export + update))[1]
        for number in 2, 3:
            self.start(number, filled(join, {"SHARD_ID": shard_id, "10.0.0.2": f"10.0.0.{number}", "id=2": f"id={number}"}))
        self.shell(2, export + add)
        until(lambda: "All is well" in self.shell(2, export + "raftkv-cli doctor || true"), 30, "a healthy cluster", pause=0.2)
        self.await_reply(2, "-p 7001 GET a", "MOVED 15495 10.0.0.1:7001")

        first.kill()
        self.await_reply(2, "SET after 2", "OK")
        rejoin = filled(rejoin, {"SHARD_ID": shard_id})
        first = self.start(1, rejoin)
        for number in self.machines:
            self.await_reply(number, "MGET before after", "1\n2")

        first.kill()
        first.wait()
        self.shell(1, "rm -r /var/lib/redis/raftkv-data")
        self.start(1, rejoin)
        until(lambda: "17001" in self.shell(1, "ss -ltn"), 30, "the empty node listens", pause=0.1)
        self.assertRegex(self.shell(1, "redis-cli SET after 3", code=1), "closed the connection|reset by peer")
        self.await_reply(2, "GET after", "2")


class Addresses(unittest.TestCase):
    def test_loopback_and_network_addresses_are_mixed_only_while_members_move(self):
        with Cluster(1) as cluster:
            def members(verb, node, host):
                return cluster.call("RAFT.MEMBERS", verb, node, f"{host}:{node}", f"{host}:{10 + node}")

            self.assertIn("members update --id 1", members("ADD", 2, "198.51.100.2"))
            self.assertEqual([members("ADD", 2, HOST), members("UPDATE", 2, "198.51.100.2")], ["OK", "OK"])
            self.assertIn("node 2 and its clients cannot reach the new node", members("ADD", 3, "localhost"))
            finding = json.loads(cluster.run_cli("doctor", "--json").stdout)["findings"][0]
            self.assertEqual(finding["rule"], "member-address")
            self.assertIn("members update --id 1", finding["advice"])

    def test_a_shard_with_a_loopback_address_is_not_joined_with_a_remote_one(self):
        with ShardedCluster(1, nodes=1) as sharded:
            (node,) = sharded.start_shard(2).nodes
            self.assertEqual(node.call("RAFT.MEMBERS", "UPDATE", 1, sharded.address_of(2), "198.51.100.2:17001"), "OK")
            for verb in ("add", sharded.address_of(2)), ("create", sharded.address_of(1), sharded.address_of(2)):
                self.assertIn("members update --id 1", sharded.run_cli("shards", *verb).stderr)
