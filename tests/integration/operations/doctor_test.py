"""Clusters that are broken on purpose. `raftkv-cli doctor`, which asks one node, must say what is wrong."""

import contextlib
import glob
import http.client
import json
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import unittest

from tests.harness.cluster import CLI, ONE_LEADER, PROBE_TIMEOUT, Cluster, die_with_parent, patience, until
from tests.integration.cluster.founding_test import Unstarted, start
from tests.integration.storage.disk_full_test import SmallDisks, fill

# All nodes of a test run on one machine, whose disk may be slow.
USUAL = {"one-machine", "disk-slow"}


def doctor(node, *more):
    command = [CLI, "doctor", "--nodes", f"{node.host}:{node.port}", *PROBE_TIMEOUT, *more]
    return subprocess.run(command, capture_output=True, text=True, timeout=patience(30))


def verdict(node):
    """By rule and node: the text and advice of each finding, in order, without those that every test has."""
    result = doctor(node, "--json")
    if result.returncode not in (0, 1):
        raise AssertionError(result.stderr)
    findings = json.loads(result.stdout)["findings"]
    unusual = [one for one in findings if one["rule"] not in USUAL]
    return {(one["rule"], one["node"]): f"{one['what']}\n{one['advice']}" for one in unusual}


def restore_old_copy(cluster, follower):
    """Stops the follower, and puts a copy that lacks its last write in place of its directory. Returns where that is now."""
    old, newest = follower.data_dir + ".old", follower.data_dir + ".newest"
    follower.terminate()
    shutil.copytree(follower.data_dir, old)
    follower.start()
    # A follower may apply an entry before it acknowledges it, and only the acknowledgement gives the old copy away.
    with cluster.wait_leader().connect() as client:
        followers = len(cluster.nodes) - 1
        assert client.call("SET", "after", "the copy") == "OK"
        until(lambda: client.call("WAIT", followers, 1000) == followers, 30, "all followers acknowledge the write")
    follower.terminate()
    os.rename(follower.data_dir, newest)
    os.rename(old, follower.data_dir)
    return newest


def hang(calls):
    """The arguments with which strace makes these system calls hang."""
    return "-e", f"trace={calls}", "-e", f"inject={calls}:delay_enter=120s", "-o", os.devnull


def end_tracer(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        os.kill(int(re.search(r"TracerPid:\s*([1-9]\d*)", status.read())[1]), signal.SIGKILL)


@contextlib.contextmanager
def background(*command):
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, preexec_fn=die_with_parent)
    with process:
        try:
            yield process
        finally:
            process.terminate()


class Doctor(unittest.TestCase):
    def await_finding(self, asked, rule, node=0, words="", seconds=20):
        """Returns the text of the finding, once that is the only one and has these words."""

        def only():
            found = verdict(asked)
            text = found.get((rule, node))
            return text if text and words in text and len(found) == 1 else None

        return until(only, seconds, rule, 0.2)

    def await_peace(self, asked):
        until(lambda: not verdict(asked), 30, "nothing is found", 0.2)

    def test_a_killed_node_another_setting_and_little_memory_are_found(self):
        with Cluster(nodes=3) as cluster:
            one, other = cluster.followers()
            self.await_peace(other)
            until(lambda: "All voters run on the same machine" in doctor(other).stdout, 10, "they share a machine", 0.2)
            result = doctor(other, "--json")
            alerts = [found["rule"] for found in json.loads(result.stdout)["findings"] if found["severity"] in ("warning", "error")]
            self.assertNotIn("one-machine", alerts)
            self.assertEqual(result.returncode, int(bool(alerts)), "a note is no alert, but a slow disk may be one")

            one.kill()
            self.assertIn("2 of 3 nodes are reachable", self.await_finding(other, "silent", one.id, f"Restart n{one.id}."))
            self.assertEqual(doctor(other).returncode, 1)

            cluster.flags.append("--maxclients=500")
            one.start()
            self.assertIn(f"500 on n{one.id}", self.await_finding(other, "settings"))
            self.assertEqual(one.call("CONFIG", "SET", "maxclients", "10000"), "OK")
            self.await_peace(other)

            self.assertEqual(cluster.call("SETRANGE", "k", 9_500_000, "x"), 9_500_001)
            self.assertEqual(one.call("CONFIG", "SET", "maxmemory", "10mb"), "OK")
            self.assertIn(f"allowed by maxmemory on n{one.id}", self.await_finding(other, "memory"))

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
            for asked in (leader, lost):
                said = self.await_finding(asked, "refused", lost.id)
                self.assertIn("\nUse the same --cluster_secret_file on both nodes", said)

    def test_an_empty_directory_under_an_old_id_is_to_be_replaced(self):
        with Cluster(nodes=3) as cluster:
            wiped, other = cluster.followers()
            self.await_peace(other)
            wiped.kill()
            shutil.rmtree(wiped.data_dir)
            wiped.start()
            cause, advice = self.await_finding(other, "refused", wiped.id).splitlines()
            self.assertIn("its data directory was replaced", cause)
            self.assertIn(f"members replace --id {wiped.id}", advice)

    def test_a_node_with_an_old_copy_of_its_directory_exits_and_is_to_be_replaced(self):
        with Cluster(3, ONE_LEADER) as cluster:
            old, other = cluster.followers()
            newest = restore_old_copy(cluster, old)
            for _ in range(2):  # the second start is refused without the leader
                old.start().expected_to_end = True
                until(lambda: not old.alive(), 30, "the node exits")
                self.assertEqual(old.process.returncode, os.EX_CONFIG)
                self.assertIn("it is an outdated copy", old.log_tail(1))
            self.await_finding(other, "rolled-back", old.id, f"members replace --id {old.id}", seconds=30)
            old.data_dir = newest
            old.start()
            self.await_peace(other)

    def test_two_empty_directories_cannot_be_replaced(self):
        with Cluster(nodes=3) as cluster:
            survivor = cluster.wait_leader()
            wiped = cluster.followers()
            self.await_peace(survivor)
            for node in wiped:
                node.kill()
                shutil.rmtree(node.data_dir)
            for node in wiped:
                node.start()
            said = self.await_finding(survivor, "lost-data", words="have lost their data directories")
            self.assertIn(f"--force_new_cluster' on n{survivor.id}", said)
            self.assertNotIn("members replace", said)
            self.assertIn("lost their data directories", cluster.run_cli("status").stdout)

    def test_a_new_node_at_the_address_of_a_lost_one_is_to_replace_it(self):
        with Cluster(nodes=3) as cluster:
            lost, other = cluster.followers()
            lost.kill()
            cluster.new_node(4, lost.port)
            said = self.await_finding(other, "replacement", lost.id, f"n4 is waiting to join at n{lost.id}'s address")
            command = said.partition("raftkv-cli ")[2].split()
            result = cluster.run_cli(*command)
            self.assertEqual(result.returncode, 0, result.stderr)
            self.await_peace(other)

    def test_nodes_that_were_first_started_alone_are_separate_clusters(self):
        with Unstarted(2) as cluster:
            for node in cluster.nodes:
                start(cluster, [node], [node])
                until(lambda node=node: node.call("SET", "k", "v") == "OK", 20, "it has founded a cluster")
                node.terminate()
            start(cluster, cluster.nodes, cluster.nodes)
            for node in cluster.nodes:
                self.await_finding(node, "alone", words="although its --cluster flag lists 2 nodes")
            self.assertIn("have bootstrapped separate clusters", cluster.run_cli("doctor").stdout)

    def test_a_leader_whose_disk_hangs_is_neither_down_nor_cut_off(self):
        with Cluster(nodes=3) as cluster:
            leader = cluster.wait_leader()
            with background("strace", "-f", "-p", str(leader.process.pid), *hang("fdatasync")) as strace:
                if b"attached" not in strace.stderr.readline():
                    self.skipTest("this user may not trace processes")
                with leader.connect() as client:
                    client.send("SET", "k", "v")
                    successor = cluster.wait_leader(30, besides=leader)
                for asked in (successor, leader):
                    self.await_finding(asked, "disk-hangs", leader.id, f"n{successor.id} is the leader")
            self.await_peace(leader)

    def test_a_learner_behind_a_firewall_is_what_keeps_a_replacement_waiting(self):
        # Like a firewall that drops packets, this port never answers.
        with Cluster(nodes=3, spare=1) as cluster, socket.create_server(("127.0.0.1", 0)) as firewall:
            lost, other = cluster.followers()
            new = cluster.new_node(4)
            lost.kill()
            where = ("--client", f"{new.host}:{new.port}", "--peer", "%s:%d" % firewall.getsockname())
            which = ("--id", str(lost.id), "--new_id", "4")
            with background(CLI, "members", "replace", "--nodes", cluster.node_list, *which, *where):
                wanted = [("cut-off", new.id), ("silent", lost.id)]
                found = until(lambda: list(found := verdict(other)) == wanted and found, 20, "the learner", 0.2)
            self.assertIn("2 of 3 voters are reachable, but the learner is not", found[wanted[0]])
            self.assertIn("\nFix the network or the firewall", found[wanted[0]])
            self.assertIn("unless n4 is replacing it", found[wanted[1]])

    def test_the_only_node_is_not_electing_while_it_loads(self):
        with Cluster(nodes=1) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            self.assertEqual(node.call("SAVE"), "OK")
            node.terminate()
            (snapshot,) = glob.glob(f"{node.data_dir}/snapshots/*.rdb")
            slowly = ["strace", "-D", "-f", "-P", snapshot, *hang("read,pread64"), *node.arguments()]
            node.arguments = lambda: slowly
            node.start()
            try:
                until(node.raft_if_up, 20, "it answers")
                self.assertIn("\nWait for loading to finish. To see the progress", self.await_finding(node, "loading", node.id))
            finally:
                end_tracer(node)
            self.await_peace(node)

    def test_without_a_quorum_the_last_resort_is_named(self):
        with Cluster(nodes=3) as cluster:
            survivor = cluster.wait_leader()
            for node in cluster.followers():
                node.kill()
            said = self.await_finding(survivor, "majority")
            self.assertIn("cannot serve reads or writes", said)
            self.assertRegex(said, "\nStart one of .* permanently lost, use 'raftkv-server --force_new_cluster")

    def test_followers_that_the_leader_refuses_for_their_clients_are_found_and_not_ready(self):
        def ready(node):
            with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=patience(10))) as connection:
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
            self.assertIn("the cluster secrets differ", self.await_finding(leader, "proxy"))
            self.assertEqual([ready(node) for node in (leader, *followers)], [True, False, False])
            shutil.copy(cluster.secret_file, leader.secret_file)
            until(lambda: all(map(ready, followers)), 20, "they are ready again, without a client")
            self.await_peace(leader)

    def test_a_full_disk_is_found(self):
        with SmallDisks(nodes=3) as cluster:
            full = cluster.followers()[0]
            fill(full)
            said = until(lambda: verdict(full).get(("disk-full", full.id)), 20, "the full disk", 0.2)
            self.assertIn(f"The disk on n{full.id} is full", said)
