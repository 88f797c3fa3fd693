"""Who may use a node: passwords, protected mode, and what clients without access can do."""

import os
import re
import signal
import socket
import subprocess
import unittest
from contextlib import suppress

import pytest
import redis

from tests.harness.cluster import CLI, SERVER, Cluster, ClusterTestCase, cmake_setting, patience, until
from tests.harness.own_network import OUTSIDE_ADDRESS
from tests.harness.wire import Connection, ConnectionLost, encode

NOAUTH = "NOAUTH Authentication required."
WRONGPASS = "WRONGPASS invalid username-password pair or user is disabled."


class Password(ClusterTestCase):
    NODES = 3
    PASSWORD = 'open "sesame" \\o/'

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)

    def stranger(self, node=None):
        connection = Connection((node or self.leader).address)
        self.addCleanup(connection.close)
        return connection

    def test_commands_are_refused_without_authentication(self):
        for node in self.cluster.nodes:
            stranger = self.stranger(node)
            for command in (
                ("PING",),
                ("SET", "x", "stolen"),
                ("GET", "x"),
                ("INFO",),
                ("CLUSTER", "SLOTS"),
                ("CONFIG", "SET", "protected-mode", "no"),
                ("RAFT.TRANSFER",),
                ("SHUTDOWN",),
                ("MULTI",),
            ):
                self.assertEqual(stranger.call(*command), NOAUTH, command)
            self.assertEqual(
                stranger.call("EXEC"), f"EXECABORT Transaction discarded because of: {NOAUTH}"
            )
            self.assertTrue(stranger.call("HELLO", "3").startswith("NOAUTH HELLO must be called with"))
            self.assertEqual(stranger.call("AUTH", "sesame"), WRONGPASS)
            self.assertEqual(stranger.call("AUTH", "admin", self.PASSWORD), WRONGPASS)
            self.assertEqual(stranger.call("HELLO", "3", "AUTH", "default", "sesame"), WRONGPASS)
            self.assertEqual(stranger.call("PING"), NOAUTH)
            self.assertEqual(stranger.call("QUIT"), "OK")
        self.assertIsNone(self.leader.call("GET", "x"))

    def test_an_authenticated_client_is_served_until_reset(self):
        client = self.stranger()
        self.assertEqual(client.call("AUTH", self.PASSWORD), "OK")
        self.assertEqual(client.call("SET", "x", "1"), "OK")
        self.assertEqual(client.call("AUTH", "wrong"), WRONGPASS)
        self.assertEqual(client.call("DEL", "x"), 1)
        self.assertEqual(client.call("RESET"), "RESET")
        self.assertEqual(client.call("PING"), NOAUTH)
        # In one packet. The commands after AUTH must be judged after AUTH has run.
        replies = client.pipeline([("AUTH", "default", self.PASSWORD), ("MSET", *["k", "v"] * 20), ("DEL", "k")])
        self.assertEqual(replies, ["OK", "OK", 1])

    def test_client_libraries_log_in(self):
        host, port = self.leader.address
        for options in ({}, {"username": "default"}):
            with redis.Redis(host=host, port=port, password=self.PASSWORD, **options) as client:
                self.assertTrue(client.set("library", "1"))
        with self.assertRaises(redis.AuthenticationError):
            redis.Redis(host=host, port=port).ping()
        with redis.RedisCluster(host=host, port=port, password=self.PASSWORD) as client:
            self.assertEqual(client.delete("library"), 1)

    def test_an_unauthenticated_client_may_send_only_small_requests(self):
        for request, error in (
            (encode(*["x"] * 11), "unauthenticated multibulk length"),
            (encode("AUTH", "x" * 16385), "unauthenticated bulk length"),
        ):
            stranger = self.stranger()
            stranger.send_raw(request)
            self.assertEqual(stranger.read(), f"ERR Protocol error: {error}")
            self.assertTrue(stranger.closed_within(5))
        self.assertEqual(self.stranger().call(*["x"] * 10)[:19], "ERR unknown command")

    def test_an_unauthenticated_client_that_reads_no_reply_takes_little_memory(self):
        stranger = self.stranger().socket
        stranger.settimeout(0.5)
        with self.assertRaises(TimeoutError):
            for _ in range(100):  # far more than fits into the buffers of two sockets
                stranger.sendall(b"PING\r\n" * 200_000)
        buffers = re.findall(rb" (?:qbuf|omem)=(\d+)", self.leader.call("CLIENT", "LIST"))
        self.assertLess(max(map(int, buffers)), 512 << 10)

    def test_no_command_shows_it_and_none_sets_it(self):
        with self.leader.connect() as client:
            self.assertEqual(client.call("CONFIG", "GET", "requirepass"), [b"requirepass", b"(not shown)"])
            for command in (("CONFIG", "GET", "*"), ("CLIENT", "LIST"), ("INFO", "everything")):
                self.assertNotIn("sesame", repr(client.call(*command)))
            self.assertIn("--requirepass_file", client.call("CONFIG", "SET", "requirepass", ""))
        for node in self.cluster.nodes:
            with open(node.log_path) as log:
                self.assertNotIn("sesame", log.read())

    def hang_up(self, words):
        """Sends SIGHUP to every node, and waits until it logs these words."""
        for node in self.cluster.nodes:
            with open(node.log_path) as log:
                log.seek(0, os.SEEK_END)
                node.process.send_signal(signal.SIGHUP)
                said = [""]

                def logged(log=log, said=said):
                    said[0] += log.read()
                    return words in said[0]

                until(logged, 5, f"{node} says {words!r}")

    def test_the_password_changes_while_everybody_is_served(self):
        with self.leader.connect() as connected:
            self.cluster.write_passwords("the new one", self.PASSWORD)
            self.hang_up("are now in effect")
            self.assertEqual(self.stranger().call("AUTH", "the new one"), "OK")
            self.assertEqual(self.stranger().call("AUTH", self.PASSWORD), "OK")
            self.cluster.write_passwords("the new one")
            self.hang_up("are now in effect")
            self.assertEqual(self.stranger().call("AUTH", self.PASSWORD), WRONGPASS)
            self.assertEqual(connected.call("SET", "x", "1"), "OK")
            # A file that is not valid changes nothing.
            self.cluster.write_passwords()
            self.hang_up("The previous passwords remain in effect")
            self.assertEqual(self.stranger().call("PING"), NOAUTH)
            self.assertEqual(self.stranger().call("AUTH", "the new one"), "OK")
            self.cluster.write_passwords(self.PASSWORD)
            self.hang_up("are now in effect")

    def test_the_command_line_client_logs_in(self):
        self.assertEqual(self.cluster.run_cli("put", "--key", "cli", "--value", "2").stdout, "OK\n")
        status = self.cluster.run_cli("status")
        self.assertEqual(status.returncode, 0, status)
        self.assertEqual(self.cluster.run_cli("members", "list").returncode, 0)
        clean = {name: value for name, value in os.environ.items() if name not in ("RAFTKV_PASSWORD", "REDISCLI_AUTH")}
        command = [CLI, "get", "--key", "cli", "--nodes", self.cluster.node_list]

        def run(*more):
            return subprocess.run(
                command + list(more), capture_output=True, text=True, timeout=patience(30), env=clean
            )

        self.assertEqual(run(f"--password_file={self.cluster.password_file}").stdout, "2\n")
        refused = run()
        self.assertEqual(refused.returncode, 1)
        self.assertIn("Specify the password with --password_file", refused.stderr)


class UnauthenticatedConnections(unittest.TestCase):
    def test_connections_that_never_log_in_do_not_fill_a_follower(self):
        with Cluster(3, ["--maxclients=40"], password="sesame", single=True) as cluster:
            follower = cluster.followers()[0]
            for _ in range(45):
                silent = socket.create_connection((follower.host, follower.single_port))
                self.addCleanup(silent.close)

            def logs_in():
                with suppress(ConnectionLost), Connection((follower.host, follower.single_port)) as client:
                    return client.call("AUTH", "sesame") == "OK"

            until(logs_in, 5, "a client gets through, long before the others' 30 seconds are over")


class UnauthenticatedMemory(unittest.TestCase):
    def test_the_buffers_of_strangers_evict_no_user(self):
        unfinished = b"*10\r\n" + (b"$16000\r\n" + b"x" * 16000 + b"\r\n") * 9
        with Cluster(1, ["--maxmemory_clients=16mb"], password="sesame") as cluster, cluster.nodes[0].connect() as user:
            node = cluster.nodes[0]
            self.assertEqual(user.pipeline([["MULTI"], ["SET", "a", "x" * (1 << 20)]]), ["OK", "QUEUED"])
            for _ in range(200):
                stranger = self.enterContext(Connection(node.address))
                with suppress(ConnectionError):
                    stranger.socket.sendall(unfinished)
            until(lambda: int(node.info("clients")["connected_clients"]) < 40, 20, "most strangers are closed")
            self.assertEqual(user.call("EXEC"), ["OK"])


@pytest.mark.own_network
class ProtectedMode(unittest.TestCase):
    def open_to_the_network(self, **options):
        cluster = Cluster(1, **options)
        cluster.flags.append(f"--listen=0.0.0.0:{cluster.nodes[0].port}")
        return cluster

    def from_outside(self, node, *command):
        """The reply that a client from the network gets, for a command or without sending one."""
        with Connection((OUTSIDE_ADDRESS, node.port)) as connection:
            return connection.call(*command) if command else connection.read()

    def test_without_a_password_only_this_machine_is_answered(self):
        with self.open_to_the_network() as cluster:
            node = cluster.nodes[0]
            self.assertTrue(self.from_outside(node).startswith("DENIED Redis is running in protected mode"))
            self.assertEqual(node.call("CONFIG", "GET", "protected-mode"), [b"protected-mode", b"yes"])
            self.assertEqual(node.call("CONFIG", "SET", "protected-mode", "no"), "OK")
            self.assertEqual(self.from_outside(node, "PING"), "PONG")
            self.assertEqual(node.call("CONFIG", "SET", "protected-mode", "yes"), "OK")
            self.assertTrue(self.from_outside(node).startswith("DENIED "))

    def test_a_node_that_can_serve_nobody_says_so(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        node = cluster.nodes[0]
        cluster.flags.append(f"--listen={OUTSIDE_ADDRESS}:{node.port}")
        node.start()
        until(lambda: "All other clients receive a DENIED error" in node.log_tail(100), 20, "the warning")

    def test_a_password_disables_protected_mode(self):
        with self.open_to_the_network(password="x") as cluster:
            self.assertEqual(self.from_outside(cluster.nodes[0], "PING"), NOAUTH)

    def test_it_can_be_off_from_the_start_which_is_logged(self):
        with self.open_to_the_network(flags=["--protected_mode=false"]) as cluster:
            self.assertEqual(self.from_outside(cluster.nodes[0], "PING"), "PONG")
            self.assertIn("can read and modify all data", cluster.nodes[0].log_tail())


class WithoutSecret(unittest.TestCase):
    """Peers can write. So the empty secret, which anybody can prove, authenticates nobody."""

    NO_SECRET = "--cluster_secret_file="
    ADVICE = "requires a cluster secret"

    def test_a_node_with_peers_does_not_start(self):
        cluster = Cluster(3, [self.NO_SECRET])
        self.addCleanup(cluster.close)
        node = cluster.nodes[0].start()
        self.assertEqual(node.process.wait(patience(20)), os.EX_CONFIG)
        self.assertIn(self.ADVICE, node.log_tail())

    def test_a_node_alone_accepts_no_peer(self):
        with Cluster(1, [self.NO_SECRET]) as alone:
            node = alone.nodes[0]
            other = Cluster(1)
            self.addCleanup(other.close)
            other.members += f",2@{node.host}:{node.port}@{node.host}:{node.peer_port}"
            other.nodes[0].start()
            until(lambda: "wrong cluster secret" in node.log_tail(), 20, "the peer is refused")
            self.assertEqual(node.call("SET", "x", "1"), "OK")


class Hardening(unittest.TestCase):
    def test_the_release_build_is_hardened(self):
        if cmake_setting("CMAKE_BUILD_TYPE") != "Release":
            self.skipTest("not applicable: only the release build is hardened")
        described = subprocess.run(["readelf", "-W", "--dynamic", "--dyn-syms", SERVER], capture_output=True, text=True, check=True).stdout
        for sign in (r"\bPIE\b", r"\bNOW\b", "__stack_chk_fail", r"__(?!stack)\w+_chk\b"):
            self.assertTrue(re.search(sign, described), sign)


class HangUp(ClusterTestCase):
    NODES = 1

    def test_a_node_survives_a_terminal_hangup(self):
        node = self.cluster.nodes[0]
        node.process.send_signal(signal.SIGHUP)
        until(lambda: "no files to reload" in node.log_tail(), 5, "the node logs the signal")
        self.assertEqual(node.call("SET", "x", "1"), "OK")
