"""Clusters that are broken on purpose. `raftkv-cli doctor`, which asks one node, must say what is wrong."""

import contextlib
import http.client
import json
import os
import secrets
import shutil
import subprocess
import unittest

from tests.harness.cluster import CLI, ONE_LEADER, TIME_FACTOR, Cluster, main, until
from tests.integration.storage.disk_full_test import SmallDisks, fill

# All nodes of a test run on one machine, whose disk may be slow.
USUAL = {"one-machine", "disk-slow"}


def doctor(node, *more):
    command = [CLI, "doctor", "--nodes", f"{node.host}:{node.port}", *more]
    return subprocess.run(command, capture_output=True, text=True, timeout=30 * TIME_FACTOR)


def verdict(node):
    """By rule and node: the text of each finding, without those that every test has."""
    result = doctor(node, "--json")
    if result.returncode not in (0, 1):
        raise AssertionError(result.stderr)
    findings = json.loads(result.stdout)["findings"]
    return {(one["rule"], one["node"]): one["what"] for one in findings if one["rule"] not in USUAL}


class Doctor(unittest.TestCase):
    def await_finding(self, asked, rule, node=0, seconds=20):
        """Returns the text of the finding, once that is the only one."""

        def only():
            found = verdict(asked)
            return found.get((rule, node)) if len(found) == 1 else None

        return until(only, seconds, rule, 0.2)

    def await_peace(self, asked):
        until(lambda: not verdict(asked), 30, "nothing is found", 0.2)

    def test_a_killed_node_another_setting_and_little_memory_are_found(self):
        with Cluster(nodes=3) as cluster:
            one, other = cluster.followers()
            self.await_peace(other)
            until(lambda: "All voters run on one machine" in doctor(other).stdout, 10, "they share a machine", 0.2)

            one.kill()
            self.assertIn("2 of 3 nodes answer", self.await_finding(other, "silent", one.id))
            self.assertEqual(doctor(other).returncode, 1)

            cluster.flags.append("--maxclients=500")
            one.start()
            self.assertIn(f"500 on n{one.id}", self.await_finding(other, "settings"))
            self.assertEqual(one.call("CONFIG", "SET", "maxclients", "10000"), "OK")
            self.await_peace(other)

            self.assertEqual(cluster.call("SETRANGE", "k", 9_500_000, "x"), 9_500_001)
            self.assertEqual(one.call("CONFIG", "SET", "maxmemory", "10mb"), "OK")
            self.assertIn(f"that n{one.id} allows", self.await_finding(other, "memory"))

            for node in cluster.nodes:
                node.kill()
            result = doctor(other)
            self.assertEqual(result.returncode, 2)
            self.assertIn("Connection refused", result.stderr)

    def test_a_node_with_another_secret_is_found_from_both_sides(self):
        with Cluster(nodes=3) as cluster:
            leader = cluster.wait_leader()
            lost = cluster.followers()[0]
            lost.kill()
            common = cluster.secret_file
            cluster.secret_file = os.path.join(cluster.home, "another.secret")
            with open(cluster.secret_file, "w") as file:
                file.write(secrets.token_hex(32) + "\n")
            lost.start()
            cluster.secret_file = common
            wanted = {("silent", lost.id), ("cut-off", lost.id)}
            for asked in (leader, lost):
                until(lambda asked=asked: set(verdict(asked)) == wanted, 20, f"{asked} names {lost}", 0.2)

    def test_followers_that_the_leader_refuses_for_their_clients_are_found_and_not_ready(self):
        def ready(node):
            with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=10)) as connection:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200

        cluster = Cluster(nodes=3, flags=[*ONE_LEADER, "--maxclients=100"], single=True)
        for node in cluster.nodes:
            node.secret_file = shutil.copy(cluster.secret_file, f"{cluster.secret_file}.{node.id}")
            node.arguments = lambda node=node, usual=node.arguments: [*usual(), f"--cluster_secret_file={node.secret_file}"]
        with cluster:
            leader = cluster.wait_leader(agreed=True)
            followers = cluster.followers()
            until(lambda: all(map(ready, cluster.nodes)), 20, "all nodes are ready")
            with open(leader.secret_file, "w") as file:
                file.write(secrets.token_hex(32) + "\n")
            self.assertIn("no secret in common", self.await_finding(leader, "proxy"))
            self.assertEqual([ready(node) for node in (leader, *followers)], [True, False, False])
            shutil.copy(cluster.secret_file, leader.secret_file)
            until(lambda: all(map(ready, followers)), 20, "they are ready again, without a client")
            self.await_peace(leader)

    def test_a_full_disk_is_found(self):
        with SmallDisks(nodes=3) as cluster:
            full = cluster.followers()[0]
            fill(full)
            said = until(lambda: verdict(full).get(("disk-full", full.id)), 20, "the full disk", 0.2)
            self.assertIn(f"The disk of n{full.id} is full", said)


if __name__ == "__main__":
    main()
