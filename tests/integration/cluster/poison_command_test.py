"""A command crashes every node that replays it, because the machines have too little memory for it and the settings do
not say so. The leader had enough when it executed the command. This test recovers the cluster."""

import re
import resource
import unittest
from pathlib import Path

from tests.harness.certificates import Authority
from tests.harness.cluster import SANITIZED, Cluster, die_with_parent, until
from tests.harness.wire import ConnectionLost

MIB = 1 << 20
ROOM = 200 * MIB
FLAGS = ["--maxmemory=0", "--snapshot_write_bytes=0", "--snapshot_rate_bytes=0"]
POISON = ("SETRANGE", "poison", 300_000_000, "x")


def address_space(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmSize:"))


def limit_later_processes(node, limit):
    def at_birth():
        die_with_parent()
        resource.setrlimit(resource.RLIMIT_AS, (limit, limit))

    node.at_birth = at_birth


def harden(cluster):
    """As in production: TLS, and the user `default` is off."""
    authority, users = Authority(cluster.home), Path(cluster.home, "users.acl")
    users.write_text("user default off\nuser admin on >admin ~* &* +@all\n")
    cluster.flags += [*authority.server_flags(authority.issue("node")), "--tls_auth_clients=no", f"--aclfile={users}"]
    cluster.tls, cluster.user, cluster.password = authority.context(), "admin", "admin"


def make_cluster():
    """With any limit the allocator takes less address space. So the first processes have one, too."""
    cluster = Cluster(nodes=3, flags=list(FLAGS))
    harden(cluster)
    for node in cluster.nodes:
        limit_later_processes(node, 64 << 30)
    return cluster


def find_command(node, flag):
    told = re.search(rf"CRASHED \d+ TIMES WHILE APPLYING command \d of entry \d+ \(SETRANGE\).*--skip_command=({flag});", node.log_text())
    return told and told.group(1)


@unittest.skipIf(SANITIZED, "not applicable: a sanitizer does not bear a limit of the address space")
class PoisonCommandRecovery(unittest.TestCase):
    def keep_running(self, nodes, condition, what):
        """Restarts nodes that have ended, as a service manager does, until the condition holds."""

        def look():
            for node in nodes:
                node.expected_to_end = True
                if not node.alive():
                    node.start().expected_to_end = True
            return condition()

        return until(look, 90, what, pause=0.2)

    def poison(self, cluster, nodes, times=1):
        """Lets these nodes end in the middle of a command, again and again. Returns the command's place."""
        leader = cluster.wait_leader()
        self.assertEqual(leader.call("SET", "early", "1"), "OK")
        for node in nodes:
            limit = address_space(node) + ROOM
            limit_later_processes(node, limit)
            if node is not leader:
                resource.prlimit(node.process.pid, resource.RLIMIT_AS, (limit, limit))
        with leader.connect(60) as connection:
            for command in (("MULTI",), ("SET", "before", "1"), *[POISON] * times, ("SET", "after", "1")):
                connection.call(*command)
            self.assertEqual(connection.call("EXEC")[-1], "OK")
        if leader in nodes:
            leader.kill()
        return self.wait_for_advice(nodes, r"\d+:2")

    def wait_for_advice(self, nodes, flag):
        """Stops the nodes when one of them advises such a value of --skip_command, and returns the value."""
        told = self.keep_running(
            nodes, lambda: next(filter(None, (find_command(node, flag) for node in nodes)), None), "a node says why"
        )
        for node in nodes:
            if node.alive():
                node.kill()
        return told

    def serves(self, cluster):
        """Whether a node leads and has its data."""
        for node in cluster.nodes:
            try:
                if node.alive() and node.call("GET", "early", timeout=1.0) == b"1":
                    return True
            except (OSError, ConnectionLost):
                pass
        return False

    def expect_data(self, cluster, poison_length):
        # A node that never ended in this command gets no flag to skip it, and skips it because the others do.
        self.keep_running(cluster.nodes, lambda: self.serves(cluster), "the cluster serves")
        leader = cluster.wait_leader()
        for key in ("before", "after"):
            self.assertEqual(leader.call("GET", key), b"1", key)
        self.assertEqual(leader.call("STRLEN", "poison"), poison_length)
        self.assertEqual(leader.call("SET", "new", "1"), "OK")
        for node in cluster.nodes:
            cluster.wait_caught_up(node, 120)  # perhaps by a snapshot of 300 MB

    def test_all_nodes_go_on_without_a_command_that_was_sent_twice(self):
        with make_cluster() as cluster:
            command = self.poison(cluster, cluster.nodes, times=2)
            cluster.flags.append(f"--skip_command={command}")
            cluster.flags[-1] = "--skip_command=" + self.wait_for_advice(cluster.nodes, rf"{command},\d+:\d")
            self.expect_data(cluster, 0)
            # From now on the nodes start without the flag.
            cluster.flags.pop()
            for node in cluster.nodes:
                until(lambda node=node: int(node.raft()["raft_snapshot_index"]) > int(command.split(":")[0]), 60, "a snapshot")
                node.terminate()
                node.start()
            self.expect_data(cluster, 0)

    def test_a_node_that_has_applied_it_gives_its_data_to_the_others(self):
        with make_cluster() as cluster:
            large = cluster.wait_leader(agreed=True)
            small = cluster.followers()
            command = self.poison(cluster, small)
            self.assertTrue(large.alive())
            cluster.flags.append(f"--skip_command={command}")
            for node in small:
                node.at_birth = die_with_parent  # now the nodes have enough memory, but must still skip it
            self.expect_data(cluster, 300_000_001)
            # One of the two may never have ended in this command. Then it has applied it like any other.
            self.assertTrue(any("applied command 2 of entry" in node.log_text() for node in small))
