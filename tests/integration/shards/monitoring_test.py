"""What an operator sees of shards, and what becomes of the standalone and Sentinel ports."""

import json
import re
import signal
import unittest
import urllib.error
import urllib.request
from pathlib import Path

from tests.harness.cluster import HOST, ROOT, patience, until
from tests.harness.shards import ShardedCluster
from tests.harness.wire import Connection, ConnectionLost, moved_to


def fetch(node, path):
    """The status and the body."""
    try:
        with urllib.request.urlopen(f"http://{HOST}:{node.http_port}{path}", timeout=patience(10)) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def status(node):
    return json.loads(fetch(node, "/api/status")[1])


def has_event(node, text):
    return any(text in event["text"] for event in status(node)["events"])


def at_standalone_port(node):
    return Connection((HOST, node.single_port), patience(10))


def mode_at_standalone_port(node):
    try:
        with at_standalone_port(node) as client:
            return re.search(r"redis_mode:(\w+)", client.call("INFO", "server").decode())[1]
    except (OSError, ConnectionLost):
        return None


class SecondShard(unittest.TestCase):
    """A cluster of three nodes, and a second one that waits to be added."""

    def setUp(self):
        self.sharded = self.enterContext(ShardedCluster(1, sentinel=True))
        self.first = self.sharded.shards[1]
        self.sharded.size = 1
        self.second = self.sharded.start_shard(2).nodes[0]

    def add(self):
        self.sharded.change("add", self.sharded.address_of(2), "--force")

    def await_finding(self, nodes, rule):
        for node in nodes:
            until(lambda node=node: status(node)["findings"][0]["rule"] == rule, 30, f"{node} finds {rule}", pause=0.1)

    def test_probes_findings_metrics_and_events_follow_the_shards(self):
        self.await_finding([self.second], "shard-waiting")
        until(lambda: fetch(self.second, "/readyz?exclude=shard")[0] == 200, 10, "it has caught up")
        self.assertEqual([fetch(self.second, path)[0] for path in ("/livez", "/readyz")], [200, 503])
        for node in self.first.nodes:
            until(lambda node=node: fetch(node, "/readyz")[0] == 200, 10, f"{node} is ready")
            for path in ("/metrics", "/api/status", "/readyz?verbose"):
                self.assertNotRegex(fetch(node, path)[1], r'raftkv_shard|shard=|"shards?"|\] shard|Shard \d', path)

        self.add()
        self.assertEqual(fetch(self.second, "/readyz")[0], 200)
        self.await_finding(self.sharded.nodes, "well")
        until(lambda: has_event(self.second, "Shard 2 has joined"), 10, "an event")
        until(lambda: len(status(self.first.nodes[0]).get("shards", ())) == 2, 10, "the page lists both")
        listed = status(self.first.nodes[0])["shards"]
        self.assertEqual([shard["slots"] for shard in listed], [16384, 0])
        self.assertEqual(listed[1]["nodes"][0]["page"], f"http://{HOST}:{self.second.http_port}/")

        until(lambda: "raftkv_shard_silent_seconds" in fetch(self.second, "/metrics")[1], 10, "it hears shard 1")
        samples = [line for line in fetch(self.second, "/metrics")[1].splitlines() if not line.startswith("#")]
        self.assertEqual([line for line in samples if 'shard="2"}' not in line], [])
        used = Path(ROOT, "packaging/prometheus/raftkv.rules.yml").read_text() + Path(ROOT, "packaging/grafana/raftkv.json").read_text()
        self.assertLessEqual(set(re.findall(r"raftkv_shard_\w+", used)), {line.split("{")[0] for line in samples})

        self.second.kill()
        self.await_finding(self.first.nodes, "shard-silent")
        self.second.start()
        self.await_finding(self.first.nodes, "well")
        until(lambda: any(has_event(node, "Shard 2 is responding again") for node in self.first.nodes), 10, "an event")

    def test_the_standalone_port_becomes_a_seed_and_sentinel_asks_for_a_cluster_client(self):
        plain = [self.enterContext(at_standalone_port(node)) for node in self.first.nodes]
        for client in plain:
            self.assertIn(b"redis_mode:standalone", client.call("INFO", "server"))
        self.add()
        for client in plain:
            with self.assertRaises((ConnectionLost, ConnectionError)):
                client.read()
        for node in self.sharded.nodes:
            until(lambda node=node: mode_at_standalone_port(node) == "cluster", 10, f"{node} is a seed")
            with Connection(node.sentinel_address, patience(10)) as sentinel:
                until(lambda sentinel=sentinel: "a Redis Cluster client" in str(sentinel.call("SENTINEL", "MASTERS")), 10, "Sentinel refuses")
        with at_standalone_port(self.second) as client:
            until(lambda: moved_to(client.call("GET", "k")) == self.first.wait_leader().address, 10, "it redirects")

        # A proxy would wait for a leader.
        survivor, *others = self.first.nodes
        for node in others:
            node.kill()
        until(lambda: survivor.raft()["raft_leader_id"] == "0", 10, "shard 1 has no leader")
        with at_standalone_port(survivor) as client:
            ports = set(map(int, re.findall(r":(\d+)@", client.call("CLUSTER", "NODES").decode())))
        self.assertEqual(ports, {node.port for node in self.sharded.nodes})

    def test_only_the_operator_changes_users_before_the_join(self):
        change = ("ACL", "SETUSER", "admin", "on", ">secret", "+@all")
        self.assertEqual(self.second.call(*change).code, "CLUSTERDOWN")
        password = Path(self.second.data_dir, "operator_password")
        password.touch(0o600)
        password.write_text("s" * 32)
        self.second.process.send_signal(signal.SIGHUP)
        with self.second.connect() as client:
            until(lambda: client.call("AUTH", "operator", "s" * 32) == "OK", 10, "the operator logs in")
            self.assertEqual(client.call(*change), "OK")
        self.assertEqual(self.second.call("AUTH", "admin", "secret"), "OK")

    def test_the_ports_are_as_before_once_the_second_shard_is_removed(self):
        self.add()
        self.sharded.change("remove", 2)
        self.assertEqual(fetch(self.second, "/readyz")[0], 503)
        for node in self.first.nodes:
            until(lambda node=node: mode_at_standalone_port(node) == "standalone", 10, f"{node} passes for one Redis")
            with Connection(node.sentinel_address, patience(10)) as sentinel:
                until(lambda sentinel=sentinel: isinstance(sentinel.call("SENTINEL", "MASTERS"), list), 10, "Sentinel answers")
