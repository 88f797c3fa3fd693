"""The members of a cluster are stored from its first start on. No edit of a flag changes them or loses data."""

import os
import shutil
import subprocess
import unittest
import urllib.error
import urllib.request

from tests.harness.cluster import CLI, HOST, PEER_OFFSET, Cluster, Node, patience, until
from tests.harness.wire import moved_to

GIVEN_ID = "--shard_id=" + "a" * 40
PASSWORD = "a-password-that-is-long-enough"


class Unstarted(Cluster):
    """The test starts the nodes."""

    def start(self):
        for node in self.nodes:
            node.expected_to_end = True


def list_of(*nodes):
    return ",".join(f"{node.id}@{HOST}:{node.port}@{HOST}:{node.peer_port}" for node in nodes)


def start(cluster, nodes, listed):
    cluster.members = list_of(*listed)
    for node in nodes:
        node.start()
    for node in nodes:
        until(node.answers, 20, f"{node} answers")


def move(cluster, node):
    node.port = cluster.spare_ports.pop(0)
    node.peer_port, node.address = node.port + PEER_OFFSET, (HOST, node.port)


def password_flag(cluster):
    path = os.path.join(cluster.home, "password")
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(PASSWORD)
    return f"--requirepass_file={path}"


def readiness(node):
    try:
        with urllib.request.urlopen(f"http://{HOST}:{node.http_port}/readyz?verbose", timeout=patience(10)) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def member_ids(node):
    fields = node.raft()
    return [value.split(",")[0] for name, value in fields.items() if name.removeprefix("raft_member").isdigit()]


class Founding(unittest.TestCase):
    def test_a_quorum_waits_for_the_last_node_and_says_so(self):
        with Unstarted(3) as cluster:
            one, two, three = cluster.nodes
            start(cluster, [one, two], cluster.nodes)
            until(lambda: "waiting for n3 (" in str(one.call("SET", "a", "b")), 10, "clients are told")
            self.assertIn("waiting for n3", one.log_tail(200))
            status, text = readiness(one)
            self.assertEqual(status, 503)
            self.assertIn("waiting for n3", text)
            for command in ("doctor", "status"):
                said = cluster.run_cli(command)
                self.assertNotEqual(said.returncode, 0)
                self.assertIn("waiting for n3", said.stdout)
            one.kill()
            start(cluster, [one, three], cluster.nodes)
            cluster.wait_all()
            self.assertEqual(cluster.call("SET", "a", "b"), "OK")
            (shard_id,) = {node.raft()["raft_shard_id"] for node in cluster.nodes}
            self.assertRegex(shard_id, "^[0-9a-f]{40}$")
            # From now on a quorum is enough.
            for node in cluster.nodes:
                node.kill()
            start(cluster, [two, three], cluster.nodes)
            self.assertEqual(cluster.call("GET", "a", seconds=30), b"b")
            self.assertEqual(two.raft()["raft_shard_id"], shard_id)

    def test_a_founder_that_missed_the_founding_is_told_not_to_join(self):
        with Unstarted(2) as cluster:
            one, two = cluster.nodes
            start(cluster, [two], cluster.nodes)
            two.kill()
            before = shutil.copytree(two.data_dir, os.path.join(cluster.home, "before"))
            start(cluster, cluster.nodes, cluster.nodes)
            self.assertEqual(cluster.call("SET", "a", "b"), "OK")
            cluster.shard_id()
            cluster.kill_all()
            shutil.rmtree(two.data_dir)
            shutil.move(before, two.data_dir)
            start(cluster, [one], cluster.nodes)
            two.join = True
            self.assertEqual(two.start().process.wait(timeout=patience(30)), os.EX_CONFIG)
            self.assertIn("--cluster instead of --join", two.log_tail())
            two.join = False
            start(cluster, [two], cluster.nodes)
            self.assertEqual(cluster.call("GET", "a", seconds=30), b"b")


class EditedFlags(unittest.TestCase):
    def test_a_longer_list_founds_no_second_cluster(self):
        with Unstarted(3, [GIVEN_ID]) as cluster:
            one, two, three = cluster.nodes
            start(cluster, [one], [one])
            self.assertEqual(cluster.call("SET", "precious", "1"), "OK")
            one.terminate()
            start(cluster, [two, three], cluster.nodes)
            start(cluster, [one], cluster.nodes)
            self.assertEqual(member_ids(one), ["id=1"])
            self.assertEqual(cluster.call("GET", "precious"), b"1")
            self.assertIn("The stored membership takes precedence", str(one.call("RAFT.EVENTS")))
            for node in (two, three):
                until(lambda node=node: "--join" in str(node.call("SET", "a", "b")), 20, f"{node} is refused")
                self.assertEqual(node.raft()["raft_last_index"], "0")
            self.assertIn("already belongs to a cluster", cluster.run_cli("doctor").stdout)
            # The advice works, with the same data directory.
            two.terminate()
            two.join = True
            start(cluster, [two], [])
            where = (f"{HOST}:{two.port}", f"{HOST}:{two.peer_port}")
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", 2, *where), "OK")
            cluster.wait_caught_up(two)

    def test_a_list_of_itself_alone_makes_no_second_leader(self):
        with Cluster(3, [GIVEN_ID]) as cluster:
            self.assertEqual(cluster.call("SET", "x", "1"), "OK")
            node = cluster.followers()[0]
            node.terminate()
            start(cluster, [node], [node])
            self.assertEqual(member_ids(node), ["id=1", "id=2", "id=3"])
            self.assertEqual(cluster.call("SET", "x", "2"), "OK")
            cluster.wait_caught_up(node)

    def test_a_wiped_lone_founder_exits_when_its_cluster_dials_it(self):
        with Cluster(1, [GIVEN_ID], spare=1) as cluster:
            one = cluster.nodes[0]
            two = cluster.new_node(2)
            until(two.answers, 20, f"{two} answers")
            where = (f"{HOST}:{two.port}", f"{HOST}:{two.peer_port}")
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", 2, *where), "OK")
            cluster.wait_caught_up(two)
            one.kill()
            two.kill()
            shutil.rmtree(one.data_dir)
            start(cluster, [one], [one])
            one.expected_to_end = True
            two.start()
            self.assertEqual(one.process.wait(timeout=patience(30)), os.EX_CONFIG)
            self.assertIn("members replace --id 1", one.log_tail())

    def test_settings_that_lock_out_the_stored_members_fail_the_start(self):
        with Cluster(1) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", 2, "127.0.0.1:1", "127.0.0.1:2"), "OK")
            self.assertEqual(cluster.call("RAFT.MEMBERS", "UPDATE", 2, "198.51.100.2:7001", "198.51.100.2:17001"), "OK")
            node.terminate()
            password = password_flag(cluster)
            for left_out, said in (("--cluster=", "would listen on the loopback address"), ("--cluster_secret", "requires a cluster secret")):
                arguments = [one for one in node.arguments() if not one.startswith(left_out)]
                ended = subprocess.run(
                    [*arguments, password], capture_output=True, text=True, timeout=patience(30)
                )
                self.assertEqual(ended.returncode, os.EX_CONFIG, ended)
                self.assertIn(said, ended.stderr)

    def test_a_node_with_a_password_and_no_secret_adds_no_member(self):
        with Unstarted(1) as cluster:
            node = cluster.nodes[0]
            arguments = [one for one in node.arguments() if not one.startswith("--cluster_secret")]
            node.arguments = lambda: [*arguments, password_flag(cluster)]
            node.start()

            def refused():
                where = ("--client", f"{HOST}:1", "--peer", f"{HOST}:2")
                command = [CLI, "members", "add", "--nodes", cluster.node_list, "--id", "2", *where, "--deadline", "3"]
                said = subprocess.run(command, env={"REDISCLI_AUTH": PASSWORD}, capture_output=True, text=True, timeout=patience(60))
                return "requires a cluster secret" in said.stderr

            until(refused, 20, "the addition is refused")


class NewAddresses(unittest.TestCase):
    def check_addresses(self, cluster):
        """Redirects and the slot map must name the ports at which the nodes listen now."""

        def right():
            leader = cluster.wait_leader(30, agreed=True)
            for node in cluster.nodes:
                slots = node.call("CLUSTER", "SLOTS")
                if not slots or {owner[1] for owner in slots[0][2:]} != {one.port for one in cluster.nodes}:
                    return False
            return all(moved_to(node.call("SET", "a", "b")) == leader.address for node in cluster.nodes if node is not leader)

        until(right, 30, "all nodes name the new addresses")

    def test_all_nodes_move_at_once(self):
        with Cluster(3, [GIVEN_ID], spare=3) as cluster:
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            for node in cluster.nodes:
                cluster.wait_caught_up(node)
                self.assertEqual(node.call("SAVE"), "OK")
            first_list = cluster.members
            for node in cluster.nodes:
                node.kill()
                move(cluster, node)
            start(cluster, cluster.nodes, cluster.nodes)
            self.check_addresses(cluster)
            self.assertEqual(cluster.call("GET", "k"), b"v")
            # Once the addresses are in the log, the list is not needed any more.
            for node in cluster.nodes:
                where = ("--client", f"{HOST}:{node.port}", "--peer", f"{HOST}:{node.peer_port}")
                updated = cluster.run_cli("members", "update", "--id", str(node.id), *where)
                self.assertEqual(updated.returncode, 0, updated)
            for node in cluster.nodes:
                cluster.wait_caught_up(node)
            for node in cluster.nodes:
                node.kill()
            cluster.members = first_list
            cluster.start()
            self.check_addresses(cluster)
            for node in cluster.nodes:
                self.assertNotIn("members update", str(node.call("RAFT.EVENTS")), "it would lead back")

    def test_only_the_client_ports_change(self):
        with Cluster(3, spare=3) as cluster:
            for node in cluster.nodes:
                node.kill()
                node.port = cluster.spare_ports.pop(0)
                node.address = (HOST, node.port)
            start(cluster, cluster.nodes, cluster.nodes)
            self.check_addresses(cluster)

    def test_the_only_node_moves(self):
        with Cluster(1, spare=1) as cluster:
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            cluster.nodes[0].terminate()
            move(cluster, cluster.nodes[0])
            start(cluster, cluster.nodes, cluster.nodes)
            self.check_addresses(cluster)
            self.assertEqual(cluster.call("GET", "k"), b"v")


class Copies(unittest.TestCase):
    def test_a_copy_of_a_running_member_is_refused_and_exits(self):
        with Cluster(3, spare=1) as cluster:
            original = cluster.followers()[0]
            original.terminate()
            copy = Node(cluster, original.id, cluster.spare_ports[0], os.path.join(cluster.home, "copy"))
            shutil.copytree(original.data_dir, copy.data_dir)
            original.start()
            cluster.wait_all()
            # A node at which the copy arrives first would take the original for the second process.
            dialled = lambda: original.log_tail(500).split("serves clients on")[-1].count(": connected\n")
            until(lambda: dialled() >= 2, 10, f"{original} has connected to both peers")
            copy.start()
            try:
                self.assertEqual(copy.process.wait(timeout=patience(30)), os.EX_CONFIG)
            finally:
                copy.kill()
            self.assertIn("a copy of the other's data directory", copy.log_tail())
            self.assertEqual(cluster.call("SET", "goes", "on"), "OK")
            cluster.wait_caught_up(original)

    def test_copies_of_all_running_members_form_no_second_cluster(self):
        with Cluster(3, spare=3) as cluster:
            self.assertEqual(cluster.call("SET", "k", "v"), "OK")
            cluster.kill_all()
            copies = []
            for node, port in zip(cluster.nodes, cluster.spare_ports):
                copies.append(Node(cluster, node.id, port, os.path.join(cluster.home, f"copy{node.id}")))
                shutil.copytree(node.data_dir, copies[-1].data_dir)
            cluster.start()
            for node in cluster.nodes:
                dialled = lambda node=node: node.log_tail(500).split("serves clients on")[-1].count(": connected\n")
                until(lambda dialled=dialled: dialled() >= 2, 10, f"{node} has connected to both peers")
            cluster.members = list_of(*copies)
            for copy in copies:
                self.addCleanup(copy.start().kill)
            for copy in copies:
                self.assertEqual(copy.process.wait(timeout=patience(30)), os.EX_CONFIG)
                self.assertNotIn(": connected\n", copy.log_tail(500))
            self.assertEqual(cluster.call("GET", "k"), b"v")
