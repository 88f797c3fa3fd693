"""The tools for operators: raftkv-cli, and commands that concern one node."""

import ctypes
import os
import resource
import signal
import subprocess
import time
import unittest

import pytest

from tests.harness.cluster import CLI, HOST, LONG_LIMITS_MS, TIME_FACTOR, Cluster, ClusterTestCase, die_with_parent, patience, until
from tests.harness.wire import Connection


def single(node):
    return Connection((HOST, node.single_port), patience(10))


class OperatorMistakes(ClusterTestCase):
    NODES = 3
    SINGLE = True

    def events(self):
        result = self.cluster.run_cli("events")
        self.assertEqual(result.returncode, 0, result)
        return result.stdout

    def test_shutdown_on_the_standalone_port_stops_no_node(self):
        leader = self.cluster.wait_leader(agreed=True)
        for node in self.cluster.nodes:
            with single(node) as client:
                reply = client.call("SHUTDOWN", "NOSAVE")
                self.assertIn("SHUTDOWN applies to a single node", reply)
                self.assertIn(f"{HOST}:{leader.port}", reply)
                self.assertIn("CONFIG REWRITE applies to a single node", client.call("CONFIG", "REWRITE"))
                self.assertEqual(client.call("CONFIG", "SET", "timeout", "0"), "OK")
        self.assertTrue(leader.answers())

    def test_the_events_show_who_deleted_all_keys(self):
        with single(self.cluster.followers()[0]) as client:
            address = "%s:%d" % client.socket.getsockname()
            self.assertIn("ERR", client.call("FLUSHALL", "NOW"))
            self.assertNotIn("All keys were deleted", self.events())
            self.assertEqual(client.call("EVAL", "return redis.call('FLUSHALL')", 0), "OK")
            until(lambda: f"All keys were deleted by FLUSHALL from client {address}" in self.events(), 10, "the event", 0.2)

    def test_reaching_the_client_limit_is_reported_clearly(self):
        node = self.cluster.followers()[0]
        with node.connect() as last:
            self.assertEqual(last.call("CONFIG", "SET", "maxclients", "1"), "OK")
            try:
                said = subprocess.run(
                    [CLI, "doctor", "--nodes", f"localhost:{node.port}"], capture_output=True, text=True, timeout=30
                )
                self.assertEqual(said.returncode, 2, said)
                self.assertIn("max number of clients reached", said.stderr)
                self.assertIn("Increase maxclients", said.stderr)
                said = self.cluster.run_cli("doctor")
                self.assertIn("Increase maxclients in its settings file", said.stdout)
                self.assertNotIn("firewall", said.stdout)
                self.assertIn("error (ERR max number", self.cluster.run_cli("status").stdout)
                rejected = int(last.call("INFO", "stats").decode().split("rejected_connections:")[1].split()[0])
                with single(node) as another:
                    self.assertIn("max number of clients", another.call("PING"))
                self.assertIn(f"rejected_connections:{rejected + 1}\r\n", last.call("INFO", "stats").decode())
            finally:
                last.call("CONFIG", "SET", "maxclients", "10000")

    def test_a_proxied_client_counts_as_one_connection(self):
        node = self.cluster.followers()[0]
        clients = [single(node) for _ in range(5)]
        try:
            self.assertEqual([client.call("PING") for client in clients], ["PONG"] * 5)
            self.assertEqual(node.call("CONFIG", "SET", "maxclients", "5"), "OK")
            words = f"n{node.id} has 5 client connections; maxclients is 5."
            until(lambda: words in self.cluster.run_cli("doctor").stdout, 10, words, 0.3)
        finally:
            for client in clients:
                client.close()
            until(node.answers, 10, "there is room again")
            self.assertEqual(node.call("CONFIG", "SET", "maxclients", "10000"), "OK")

    def test_the_cli_fails_if_it_cannot_write_its_output(self):
        command = [CLI, "status", "--nodes", self.cluster.node_list]
        with open("/dev/full", "w") as full:
            result = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=patience(30))
        self.assertEqual(result.returncode, os.EX_IOERR)
        self.assertIn("could not write the output: No space left", result.stderr)
        # Python and most services ignore SIGPIPE, so the program itself has to notice this.
        for restore in (True, False):
            reader, writer = os.pipe()
            os.close(reader)
            result = subprocess.run(
                [CLI, "events", "--follow", "--nodes", self.cluster.node_list],
                stdout=writer,
                stderr=subprocess.PIPE,
                text=True,
                timeout=patience(30),
                restore_signals=restore,
            )
            os.close(writer)
            self.assertEqual((result.returncode, result.stderr), (-signal.SIGPIPE, ""))


class DuringClusterChanges(unittest.TestCase):
    def test_events_are_followed_through_restarts_and_to_new_members(self):
        with Cluster(3, spare=1) as cluster:
            path = os.path.join(cluster.home, "events")
            with open(path, "w") as file:
                # With two addresses, of which the first is another name for a member.
                nodes = f"localhost:{cluster.nodes[0].port},{cluster.nodes[1].host}:{cluster.nodes[1].port}"
                follower = subprocess.Popen(
                    [CLI, "events", "--follow", "--nodes", nodes], stdout=file, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent
                )

            def lines(words):
                with open(path) as written:
                    return [line for line in written if words in line]

            try:
                until(lambda: len(lines("This node is running release")) == 3, 20, "each node has begun")
                first = cluster.nodes[0]
                first.kill()
                first.start()
                cluster.wait_all()
                until(lambda: len(lines("n1   note     This node is running")) == 2, 20, "the new process is followed")
                new = cluster.new_node(4)
                until(new.answers, 20, f"{new} answers")
                added = cluster.run_cli("members", "add", "--id", "4", "--client", f"{HOST}:{new.port}", "--peer", f"{HOST}:{new.peer_port}")
                self.assertEqual(added.returncode, 0, added)
                until(lambda: lines("n4   note     This node is running"), 20, "the new member is followed")
                time.sleep(1.5)  # time for two more requests
                told = lines("")
                self.assertEqual(len(told), len(set(told)), "an event is told twice")
            finally:
                follower.kill()
                follower.wait()

    def test_a_new_node_at_the_address_of_one_that_runs_is_explained(self):
        with Cluster(3) as cluster:
            old = cluster.followers()[0]
            # A new member counts as unresponsive only after an election timeout.
            deadline_s = round(LONG_LIMITS_MS["election_timeout_ms"] / 1000 + 2 * TIME_FACTOR)
            flags = ["--client", f"{HOST}:{old.port}", "--peer", f"{HOST}:{old.peer_port}", "--deadline", str(deadline_s)]
            result = cluster.run_cli("members", "replace", "--id", str(old.id), "--new_id", "7", *flags)
            self.assertEqual(result.returncode, 3, result)
            self.assertIn(f"still in use by node {old.id}; stop that node and start node 7 there", result.stderr)
            self.assertIn("removed", cluster.run_cli("status").stdout)

    @pytest.mark.timing
    def test_without_a_quorum_a_leadership_transfer_fails_fast_and_says_why(self):
        with Cluster(3) as cluster:
            for node in cluster.nodes[1:]:
                node.kill()
            alone = cluster.nodes[0]
            until(lambda: alone.raft()["raft_leader_id"] == "0", 20, f"{alone} knows no leader")
            began = time.monotonic()
            result = cluster.run_cli("transfer")
            self.assertLess(time.monotonic() - began, 30 * TIME_FACTOR)
            self.assertEqual(result.returncode, 1, result)
            self.assertIn("waiting for a leader", result.stderr)
            self.assertIn("Nothing was changed", result.stderr)


class FewDescriptors(unittest.TestCase):
    """The limit on open files can't be raised, so it limits the clients, and not --maxclients."""

    CLIENTS = 5
    RESERVED = 256  # server/net/fd_limit.h
    DROP_FROM_BOUNDS = 24  # PR_CAPBSET_DROP
    SYS_RESOURCE = 24

    def at_birth(self):
        die_with_parent()
        ctypes.CDLL(None).prctl(self.DROP_FROM_BOUNDS, self.SYS_RESOURCE, 0, 0, 0)
        limit = self.RESERVED + self.CLIENTS
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))

    def test_a_leader_serves_as_many_clients_on_the_standalone_port(self):
        cluster = Cluster(1, single=True)
        node = cluster.nodes[0]
        node.at_birth = self.at_birth
        with cluster:
            for connect in (node.connect, lambda: single(node)):
                clients = []
                for _ in range(self.CLIENTS):  # one at a time, so that the node first sees the end of earlier connections
                    clients.append(connect())
                    self.assertEqual(clients[-1].call("PING"), "PONG")
                with connect() as refused:
                    self.assertIn("max number of clients", refused.call("PING"))
                for client in clients:
                    client.close()
                until(node.answers, 10, "there is room again")
