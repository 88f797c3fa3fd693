"""Nodes whose settings differ only in their name bootstrap, join and heal a cluster automatically."""

import json
import os
import shutil
import subprocess
import time
import unittest
import urllib.request

from tests.harness.certificates import Authority
from tests.harness.cluster import HOST, SERVER, Node, patience, timeout_flags, until
from tests.harness.wire import ConnectionLost
from tests.integration.cluster.founding_test import PASSWORD, Unstarted
from tests.integration.cluster.host_names_test import UNSHARE
from tests.integration.operations.doctor_test import restore_old_copy


class NamedNode(Node):
    def arguments(self):
        peers = ",".join(f"{self.cluster.host}:{node.peer_port}" for node in self.cluster.all[:3])
        return [
            SERVER,
            f"--node_name=kv-{self.id}",
            f"--listen={HOST}:{self.port}",
            f"--announce={self.cluster.host}",
            f"--peers={peers}",
            f"--bootstrap={self.cluster.bootstrap}",
            f"--cluster_secret_file={self.cluster.secret_file}",
            f"--data_dir={self.data_dir}",
            *timeout_flags(),
            *self.cluster.flags,
            *self.flags,
        ]

    def wipe(self):
        self.kill()
        shutil.rmtree(self.data_dir)

    def status(self, path):
        """Of a health check, which needs no TLS."""
        try:
            return urllib.request.urlopen(f"http://{HOST}:{self.http_port}{path}", timeout=patience(10)).status
        except OSError as error:
            return getattr(error, "code", None)

    def says(self, text):
        until(lambda: text in self.log_tail(9999), 30, f"{self} logs '{text}'")


class Named(Unstarted):
    def __init__(self, count, host=HOST, **more):
        super().__init__(count, **more)
        self.host = host
        self.all = self.nodes = [NamedNode(self, node.id, node.port, node.home) for node in self.nodes]
        for node in self.nodes:
            node.address = (host, node.port)
        self.bootstrap = int(time.time()) + 3600
        self.cli_flags = []

    def run_cli(self, *args):
        return super().run_cli(*args, *self.cli_flags)

    def voters(self):
        """Their ids by name. Nothing while the members change."""
        listed = self.run_cli("members", "list", "--json")
        view = json.loads(listed.stdout)
        if listed.returncode != 0 or view["phase"] != "stable" or any(one["role"] != "voter" for one in view["members"]):
            return {}
        return {one["name"]: one["id"] for one in view["members"]}

    def run(self, nodes):
        """Starts those of `nodes` that are down, and waits until they are the voters. Returns voters()."""
        for node in nodes:
            if not node.alive():
                node.start()

        def done():
            try:
                # First, because without a leader the CLI would wait for its whole timeout.
                if any(node.status("/readyz") != 200 for node in nodes):
                    return False
                voters = self.voters()
                known = {f"kv-{node.id}": int(node.raft()["raft_node_id"]) for node in nodes}
                return voters == known and voters
            except (OSError, ConnectionLost):
                return False

        return until(done, 60, f"{nodes} vote", pause=0.1)


class NamedNodes(unittest.TestCase):
    def test_a_cluster_is_founded_heals_shrinks_and_grows(self):
        # This name usually has an IPv6 address, too, at which nobody listens.
        with Named(4, "localhost", password=PASSWORD) as cluster:
            one, two, three, four = cluster.nodes
            authority = Authority(cluster.home)
            pair = authority.issue("node", hosts=f"IP:{HOST},DNS:localhost")
            cluster.flags += authority.server_flags(pair)
            cluster.tls, cluster.cli_flags = authority.context(pair), authority.cli_flags(pair)
            self.assertEqual(cluster.run(cluster.nodes), {"kv-1": 1, "kv-2": 2, "kv-3": 3, "kv-4": 4})
            self.assertEqual(cluster.call("SET", "precious", "1"), "OK")
            self.assertEqual(cluster.call("ACL", "SETUSER", "app", "on", ">secret", "+get", "~*"), "OK")

            self.assertEqual(cluster.run_cli("members", "remove", "--name", "kv-4").returncode, 0)
            self.assertEqual(cluster.run_cli("members", "remove", "--name", "kv-4").returncode, 1)
            self.assertEqual(cluster.run_cli("members", "remove", "--name", "kv-4", "--missing-ok").returncode, 0)
            two.wipe()
            self.assertEqual(cluster.run([one, two, three])["kv-2"], 5, "a removed node stays out while it runs")

            cluster.kill_all()
            self.assertEqual(cluster.run(cluster.nodes), {"kv-1": 1, "kv-2": 5, "kv-3": 3, "kv-4": 6})
            self.assertLessEqual({"IDENTITY", "log"}, set(os.listdir(os.path.join(four.data_dir, "removed-1"))))
            for node in (two, four):
                with node.connect() as reader:
                    reader.call("READONLY")
                    self.assertEqual(reader.call("GET", "precious"), b"1")

    def test_lost_data_are_reported_and_a_backup_brings_them_back(self):
        with Named(3) as cluster:
            one, two, three = cluster.nodes
            cluster.bootstrap = os.path.join(cluster.home, "bootstrap")
            open(cluster.bootstrap, "w").close()
            # The others are clones of a machine on which the first was waiting.
            one.start().says("cannot bootstrap a cluster: ")
            one.kill()
            for node in (two, three):
                shutil.copytree(one.data_dir, node.data_dir)
            self.assertEqual(cluster.run(cluster.nodes), {"kv-1": 1, "kv-2": 2, "kv-3": 3})
            self.assertFalse(os.path.exists(cluster.bootstrap))
            with open(f"/proc/{one.process.pid}/comm") as name:
                self.assertEqual(name.read(), "raftkv-server\n")
            cluster.call("SET", "precious", "1")
            dump = os.path.join(cluster.home, "dump.rdb")
            self.assertEqual(cluster.run_cli("export", "--out", dump).returncode, 0)

            for node in (one, two):
                node.wipe()
            for node in (one, two):
                node.start().says(") has no leader")
            self.assertIn("CLUSTERDOWN", str(one.call("GET", "precious")))
            self.assertEqual((one.status("/livez"), one.status("/readyz")), (200, 503))
            until(lambda: "n1 and n2 have lost their data" in cluster.run_cli("doctor").stdout, 20, "the doctor knows")

            three.kill()
            forced = [*three.arguments(), "--force_new_cluster", "--yes_i_accept_data_loss"]
            self.assertIn("usual settings", subprocess.run(forced, capture_output=True, text=True, timeout=patience(60)).stdout)
            cluster.run(cluster.nodes)
            self.assertEqual(cluster.call("GET", "precious"), b"1")

            for node in cluster.nodes:
                node.wipe()
            cluster.flags.append(f"--import_rdb={dump}")
            for node in cluster.nodes:
                node.start()
            for node in cluster.nodes:
                node.says("none of its peers belongs to a cluster. It will not bootstrap")
            said = cluster.run_cli("doctor").stdout
            self.assertIn("also use --import_rdb to restore a backup", said)
            self.assertNotIn("different clusters", said)
            open(cluster.bootstrap, "w").close()
            cluster.run(cluster.nodes)
            self.assertEqual(cluster.call("GET", "precious"), b"1")

            os.remove(dump)
            two.wipe()
            self.assertEqual(cluster.run(cluster.nodes)["kv-2"], 4)

    def test_a_node_reports_data_of_another_cluster_and_a_bootstrap_file_that_stays(self):
        with Named(2) as cluster:
            one, two = cluster.nodes
            cluster.bootstrap = cluster.home  # can't be deleted
            for node in cluster.nodes:
                cluster.all = [node]
                node.start()
            for node in cluster.nodes:
                until(lambda node=node: node.status("/readyz") == 200, 60, f"{node} is ready")
            one.says(f"Could not delete {cluster.home}")
            one.kill()
            one.start().says("kv-1 has data from a different cluster")

    def test_a_node_does_not_join_another_shard_of_its_cluster(self):
        with Named(1) as first, Named(1) as second:
            second.secret_file = first.secret_file
            first.flags.append("--cluster_name=shop")
            second.flags.extend(["--cluster_name=shop", "--shard=2"])
            first.run(first.nodes)
            second.nodes[0].flags = [f"--peers={HOST}:{first.nodes[0].peer_port}"]
            second.nodes[0].start()
            first.nodes[0].says("'shop/2'")
            self.assertEqual(first.voters(), {"kv-1": 1})

    def test_a_node_does_not_join_another_cluster_that_has_the_same_secret(self):
        with Named(3) as ours, Named(1) as other:
            other.secret_file = ours.secret_file
            ours.flags.append("--cluster_name=ours")
            one, two, three = ours.nodes
            ours.run(ours.nodes)
            other.run(other.nodes)
            three.wipe()
            peers = "--peers=" + ",".join(f"{HOST}:{node.peer_port}" for node in (*other.nodes, one, two))
            three.flags = [peers]
            self.assertEqual(ours.run(ours.nodes)["kv-3"], 4)
            other.nodes[0].says("the connecting node uses 'ours'")

            # Without names, the node can't tell which cluster is its own.
            ours.flags.pop()
            three.wipe()
            ours.kill_all()
            for node in (one, two):  # first, or only the other cluster might answer
                until(node.start().answers, 30, f"{node} answers")
            three.start().says("its peers belong to different clusters")
            until(lambda: "--cluster_name" in ours.run_cli("doctor").stdout, 30, "the doctor's advice")
            self.assertEqual(other.voters(), {"kv-1": 1})
            other.nodes[0].kill()
            self.assertEqual(ours.run(ours.nodes)["kv-3"], 5)

    def test_a_node_sets_an_old_copy_of_its_directory_aside_and_joins_anew(self):
        with Named(3) as cluster:
            cluster.run(cluster.nodes)
            old = cluster.followers()[0]
            restore_old_copy(cluster, old)
            old.start().says("the data directory is an outdated copy")
            self.assertEqual(cluster.run(cluster.nodes)[f"kv-{old.id}"], 4)
            self.assertIn("IDENTITY", os.listdir(os.path.join(old.data_dir, "removed-1")))

    def test_a_node_with_no_promote_stays_a_learner_until_it_is_promoted(self):
        with Named(5) as cluster:
            *voters, learner, later = cluster.nodes
            cluster.run(voters)
            learner.flags.append("--no_promote")
            learner.start()
            until(lambda: learner.raft_if_up().get("raft_membership") == "learner", 30, f"{learner} joins")
            cluster.wait_caught_up(learner)
            # By the time that a later node votes, the leader would have promoted the first one, too.
            later.start()
            until(lambda: later.raft_if_up().get("raft_membership") == "voter", 30, f"{later} votes")
            self.assertEqual(learner.raft()["raft_membership"], "learner")
            self.assertEqual(cluster.run_cli("members", "promote", "--id", learner.raft()["raft_node_id"]).returncode, 0)
            cluster.run(cluster.nodes)

    def test_host_names_may_resolve_late(self):
        if subprocess.run([*UNSHARE, "mount", "--bind", "/etc/hosts", "/etc/hosts"], capture_output=True).returncode:
            self.skipTest("this user can't make a mount namespace")
        with Named(2, "late.invalid") as cluster:
            hosts = os.path.join(cluster.home, "hosts")
            open(hosts, "w").close()
            for node in cluster.nodes:
                command = [*UNSHARE, "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *node.arguments()]
                node.arguments = lambda command=command: command
                node.start()
            cluster.nodes[0].says("cannot bootstrap a cluster: late.invalid")
            with open(hosts, "w") as file:
                file.write(f"{HOST} late.invalid\n")
            for node in cluster.nodes:
                node.says("Members as of log entry 0 (stable): 1 voter")
                until(lambda node=node: node.status("/readyz") == 200, 20, f"{node} is ready")
