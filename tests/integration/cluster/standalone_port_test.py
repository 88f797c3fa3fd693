"""The standalone port: unmodified clients without cluster support, whichever node leads."""

import contextlib
import json
import os
import subprocess
import sys
import threading
import time
import unittest

import pytest
import redis

from tests.harness.cluster import CLI, HOST, MEMORY_FACTOR, ONE_LEADER, TIME_FACTOR, patience
from tests.harness.cluster import Cluster, ClusterTestCase, until
from tests.harness.node_clients import install_node_clients
from tests.harness.own_network import OUTSIDE_ADDRESS
from tests.harness.wire import Connection, ConnectionLost

NO_CLUSTER = "ERR This instance has cluster support disabled"
BACK_WITHIN_S = 1.0  # once there is a leader again


def single(node, timeout=30.0):
    """Without a leader, a connection is held for five election timeouts."""
    return Connection((HOST, node.single_port), patience(timeout))


class StandalonePort(ClusterTestCase):
    NODES = 3
    SINGLE = True

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)
        self.follower = self.cluster.followers()[0]

    def connect(self, node=None):
        connection = single(node or self.follower)
        self.addCleanup(connection.close)
        return connection

    def test_a_backup_can_be_made_there(self):
        self.assertEqual(self.connect().call("SET", "saved", "1"), "OK")
        out = os.path.join(self.cluster.home, "single.rdb")
        command = [CLI, "export", "--out", out, "--nodes", f"{HOST}:{self.follower.single_port}"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=patience(60))
        self.assertEqual(done.returncode, 0, done)
        self.assertTrue(os.path.exists(out))

    def test_each_node_says_that_it_is_one_master(self):
        for node in self.cluster.nodes:
            client = redis.Redis(HOST, node.single_port, decode_responses=True)
            self.assertEqual(client.info("server")["redis_mode"], "standalone")
            self.assertEqual(client.info("cluster")["cluster_enabled"], 0)
            self.assertEqual(client.config_get("cluster-enabled"), {"cluster-enabled": "no"})
            self.assertEqual(client.info("replication")["role"], "master")
            self.assertEqual(client.execute_command("ROLE")[0], "master")
            raw = self.connect(node)
            hello = raw.call("HELLO", "3")
            self.assertEqual(hello[hello.index(b"mode") + 1], b"standalone")
            for command in (("CLUSTER", "SLOTS"), ("CLUSTER", "HELP"), ("READONLY",), ("ASKING",)):
                self.assertEqual(raw.call(*command), NO_CLUSTER, command)
            self.assertEqual(raw.call("SELECT", "16"), "ERR DB index is out of range")
            client.set("who", node.id)
            self.assertEqual(client.get("who"), str(node.id))
            client.close()

    def test_the_leader_knows_who_its_clients_are(self):
        client = self.connect()
        self.assertEqual(client.call("PING"), "PONG")
        own = "%s:%d" % client.socket.getsockname()
        with self.leader.connect() as other:
            listed = other.call("CLIENT", "LIST").decode()
            self.assertIn(f"addr={own} laddr={HOST}:{self.follower.single_port} ", listed)
            until(lambda: self.follower.info("clients")["proxied_clients"] == "1", 10, "only this client is proxied")
            self.assertEqual(other.call("CLIENT", "KILL", "ADDR", own), 1)
        with self.assertRaises(ConnectionLost):
            client.call("PING")
        until(lambda: self.follower.info("clients")["proxied_clients"] == "0", 5, "the relay ends")

    def test_a_half_closed_connection_still_gets_all_replies(self):
        client = self.connect()
        client.send_raw(b"PING\r\n" * 1000)
        client.socket.shutdown(1)
        self.assertEqual([client.read() for _ in range(1000)], ["PONG"] * 1000)
        with self.assertRaises(ConnectionLost):
            client.read()

    def test_a_blocked_client_and_a_subscriber_are_served(self):
        waiting, listening, other = self.connect(), self.connect(), self.connect()
        waiting.send("BLPOP", "queue", "0")
        self.assertEqual(listening.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
        self.assertEqual(other.call("PUBLISH", "news", "one"), 1)
        self.assertEqual(listening.read(), [b"message", b"news", b"one"])
        other.call("RPUSH", "queue", "element")
        self.assertEqual(waiting.read(), [b"queue", b"element"])
        # Both connections must end when their leader steps down.
        waiting.send("BLPOP", "queue", "0")
        other.call("RAFT.TRANSFER")
        for connection in (waiting, listening):
            with self.assertRaises(ConnectionLost):
                connection.read()

    def test_a_leadership_transfer_answers_its_caller_and_never_redirects(self):
        for node in self.cluster.nodes:
            self.cluster.wait_all()
            client = self.connect(node)
            leader = self.cluster.wait_leader(agreed=True)
            replies = client.pipeline([("INCR", "n")] * 20 + [("RAFT.TRANSFER",)] + [("INCR", "n")] * 20)
            self.assertEqual(replies[20], "OK")
            self.assertEqual(len(replies), 21)
            self.assertIsNot(self.cluster.wait_leader(), leader)
            again = self.connect(node)
            self.assertEqual(again.call("INCR", "n"), replies[19] + 1)

    def test_a_thousand_clients_come_back_after_a_kill(self):
        victim = self.leader
        clients = [self.connect(self.follower) for _ in range(1000)]
        for client in clients:
            client.send("PING")
        self.assertEqual({client.read() for client in clients}, {"PONG"})
        victim.kill()
        try:
            for client in clients:
                with self.assertRaises(ConnectionLost):
                    client.read()
            again = [self.connect(self.follower) for _ in range(1000)]
            for client in again:
                client.send("PING")
            self.assertEqual({client.read() for client in again}, {"PONG"})
        finally:
            victim.start()

    @pytest.mark.timing
    def test_a_frozen_leader_does_not_leave_its_clients_hanging(self):
        clients = [self.connect() for _ in range(20)]
        self.assertEqual([client.call("PING") for client in clients], ["PONG"] * 20)
        self.leader.pause()
        try:
            for client in clients:
                client.send("INCR", "still")
            leader = self.cluster.wait_leader(besides=self.leader)
            since = time.monotonic()
            for client in clients:
                with self.assertRaises(ConnectionLost):
                    client.read()
            self.assertEqual(self.connect(self.follower).call("SET", "moved-on", leader.id), "OK")
            self.assertLess(time.monotonic() - since, BACK_WITHIN_S * TIME_FACTOR)
        finally:
            self.leader.resume()

    def test_a_stopping_node_still_forwards_replies(self):
        for stopping in (self.follower, self.leader):
            client = self.connect(stopping)
            client.call("DEL", "passing")
            client.send_raw(b"INCR passing\r\n" * 5000)
            self.assertEqual(client.read(), 1)
            try:
                self.assertEqual(stopping.terminate(), 0)
                replies = 1
                try:
                    while True:
                        replies += 1
                        self.assertEqual(client.read(), replies)
                except ConnectionLost:
                    pass
                self.assertGreaterEqual(int(self.cluster.call("GET", "passing")), replies - 1)
            finally:
                stopping.start()
                self.cluster.wait_all()

    def test_an_idle_client_is_disconnected_by_the_leader(self):
        client, admin = self.connect(), self.enterContext(self.leader.connect())
        self.assertEqual(client.call("PING"), "PONG")
        admin.pipeline([("HELLO", 3), ("SUBSCRIBE", "admin")])  # exempts it from the timeout
        self.assertEqual(admin.call("CONFIG", "SET", "timeout", "1"), "OK")
        self.addCleanup(admin.call, "CONFIG", "SET", "timeout", "0")
        with self.assertRaises(ConnectionLost):
            client.read()

    def test_limits_and_a_cluster_without_a_leader(self):
        admin = self.enterContext(self.follower.connect())
        alone = {b"connected_clients:1", b"proxied_clients:0"}
        until(lambda: alone <= set(admin.call("INFO", "clients").split()), 10, "the clients of earlier cases are gone")
        self.assertEqual(admin.call("CONFIG", "SET", "maxclients", "4"), "OK")
        try:
            clients = [self.connect() for _ in range(3)]
            self.assertEqual([client.call("PING") for client in clients], ["PONG"] * 3)
            late = self.connect()
            self.assertEqual(late.read(), "ERR max number of clients reached")
        finally:
            self.assertEqual(admin.call("CONFIG", "SET", "maxclients", "10000"), "OK")
        others = [node for node in self.cluster.nodes if node is not self.follower]
        for node in others:
            node.pause()
        try:
            until(lambda: self.follower.raft()["raft_leader_id"] == "0", 10, "no leader is known")
            begin = time.monotonic()
            client = self.connect()
            client.send("PING")
            with self.assertRaises(ConnectionLost):
                client.read()
            self.assertGreater(time.monotonic() - begin, 1.9 * TIME_FACTOR)
            client = self.connect()
            client.send("PING")
            # The old leader stays paused: it might accept the client just before it steps down, and disconnect it.
            next(node for node in others if node is not self.leader).resume()
            self.assertEqual(client.read(), "PONG")
        finally:
            for node in others:
                node.resume()


class SlowElections(unittest.TestCase):
    def test_a_new_connection_waits_for_five_election_timeouts(self):
        with Cluster(3, flags=["--election_timeout_ms=700"], single=True) as cluster:
            cluster.wait_all()
            alone, *others = cluster.nodes
            for node in others:
                node.pause()
            until(lambda: alone.raft()["raft_leader_id"] == "0", 10, "no leader is known")
            begin = time.monotonic()
            with single(alone) as client, self.assertRaises(ConnectionLost):
                client.call("PING")
            self.assertGreater(time.monotonic() - begin, 3.4)

    def test_a_client_that_gives_up_waiting_frees_its_slot(self):
        with Cluster(3, flags=["--maxclients=5"], single=True) as cluster:
            cluster.wait_all()
            for node in cluster.nodes:
                node.kill()
            cluster.flags += ["--election_timeout_ms=60000"]
            alone = cluster.nodes[0]
            alone.start()

            def has_room():
                with contextlib.suppress(ConnectionLost, OSError), Connection((HOST, alone.port)) as client:
                    return client.call("PING") == "PONG"

            until(has_room, 10, "the node listens")
            with contextlib.ExitStack() as clients:
                until(lambda: clients.enter_context(single(alone)) and not has_room(), 10, "all places are taken")
            until(has_room, 10, "their places are free again")


class BulkTraffic(ClusterTestCase):
    NODES = 3
    SINGLE = True
    FLAGS = ONE_LEADER

    def test_bulk_traffic_passes_both_ways_with_bounded_buffers(self):
        follower = self.cluster.followers()[0]
        client = single(follower)
        self.addCleanup(client.close)
        value = os.urandom(1 << 20) * 24
        before = follower.resident_bytes()
        client.send("SET", "large", value)
        self.assertEqual(client.read(), "OK")
        # The client reads nothing for longer than the limit for dead connections.
        for _ in range(8):
            client.send("GET", "large")
        time.sleep(7)
        grown = follower.resident_bytes() - before
        for _ in range(8):
            self.assertEqual(client.read(), value)
        self.assertEqual(client.call("DEL", "large"), 1)
        # The node also has the value itself, and its entry in the log.
        self.assertLess(grown, 8 * len(value) * MEMORY_FACTOR)
        replies = client.pipeline([("INCR", "many")] * 50000)
        self.assertEqual(replies, list(range(1, 50001)))
        client.call("DEL", "many")


class WithPassword(ClusterTestCase):
    NODES = 3
    SINGLE = True
    PASSWORD = "open sesame"

    def test_the_leader_asks_for_the_password(self):
        for node in self.cluster.nodes:
            with single(node) as client:
                self.assertEqual(client.call("GET", "x"), "NOAUTH Authentication required.")
                self.assertEqual(client.call("AUTH", self.PASSWORD), "OK")
                self.assertIsNone(client.call("GET", "x"))


class PasswordOfOneNode(unittest.TestCase):
    def test_a_leader_without_a_password_refuses_the_clients_of_that_node(self):
        with Cluster(3, single=True) as cluster:
            cluster.wait_leader(agreed=True)
            guarded, unguarded = cluster.followers()
            guarded.kill()
            cluster.write_passwords("open sesame")
            # It must not become the leader.
            cluster.flags += [f"--requirepass_file={cluster.password_file}", "--election_timeout_ms=60000"]
            guarded.start()

            def first_words():
                try:
                    with single(guarded) as client:
                        return str(client.read())
                except (OSError, ConnectionLost):
                    return None

            self.assertIn("but the leader has none", until(first_words, 30, "the client is refused"))
            with single(unguarded) as client:
                self.assertEqual(client.call("PING"), "PONG")


@pytest.mark.own_network
class ProtectedMode(unittest.TestCase):
    def test_proxy_and_leader_both_apply_protected_mode_to_a_remote_client(self):
        cluster = Cluster(3, single=True)
        for node in cluster.nodes:
            node.single_host = "0.0.0.0"
        with cluster:
            leader = cluster.wait_leader(agreed=True)
            follower = cluster.followers()[0]

            def answer(node):
                with Connection((OUTSIDE_ADDRESS, node.single_port)) as client:
                    client.send("PING")
                    return client.read()

            self.assertTrue(answer(leader).startswith("DENIED "))
            self.assertTrue(answer(follower).startswith("DENIED "))
            # The leader does not depend on the settings of another node.
            follower.call("CONFIG", "SET", "protected-mode", "no")
            self.assertTrue(answer(follower).startswith("DENIED "))
            leader.call("CONFIG", "SET", "protected-mode", "no")
            self.assertEqual(answer(follower), "PONG")


class LearnerPort(unittest.TestCase):
    def test_a_learner_proxies_like_any_other_node(self):
        with Cluster(3, single=True, spare=1) as cluster:
            learner = cluster.new_node(4)
            until(learner.answers, 20, f"{learner} answers")
            addresses = (f"{HOST}:{learner.port}", f"{HOST}:{learner.peer_port}")
            self.assertEqual(cluster.call("RAFT.MEMBERS", "ADD", "4", *addresses, "NOPROMOTE"), "OK")
            cluster.wait_all()
            for number in range(3):
                with single(learner) as client:
                    self.assertEqual(client.call("INCR", "n"), number + 1)
                    self.assertEqual(client.call("RAFT.TRANSFER"), "OK")


class PythonClient:
    """redis.Redis with one address. Records what it writes, when that was acknowledged, and what it reads."""

    def __init__(self, port, key):
        self.client = redis.Redis(HOST, port, socket_timeout=patience(5))
        self.key = key
        self.acknowledged = []
        self.errors = []
        self.last = 0
        self.wrong = None
        self.stopping = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        number = 0
        while not self.stopping and self.wrong is None:
            number += 1
            try:
                self.client.set(self.key, number)
                self.last = number
                self.acknowledged.append(time.monotonic())
                seen = int(self.client.get(self.key))
                if seen != number:
                    self.wrong = f"wrote {number}, then read {seen}"
            except redis.RedisError as error:
                self.errors.append(f"{type(error).__name__}: {error}")
            time.sleep(0.002)

    def finish(self):
        self.stopping = True
        self.thread.join(timeout=patience(20))


class NodeClient:
    """The same with ioredis and node-redis: node/standalone_port.js."""

    def __init__(self, home, library, port, key):
        self.key = key
        script = os.path.join(home, "standalone_port.js")
        self.process = subprocess.Popen(
            ["node", script, library, str(port), key],
            cwd=home,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.wrong = None

    def finish(self):
        out, errors = self.process.communicate(timeout=patience(60))
        if self.process.returncode != 0:
            self.wrong = errors
            return
        told = json.loads(out)
        self.last, self.acknowledged, self.errors = told["last"], told["acknowledged"], told["errors"]


class ThroughFaults(ClusterTestCase):
    NODES = 3
    SINGLE = True
    SECONDS = 12

    @classmethod
    def setUpClass(cls):
        cls.home = install_node_clients()
        super().setUpClass()

    def test_the_scripts_of_the_client_port_pass(self):
        follower = self.cluster.followers()[0]
        for name in ("ioredis_single.js", "node_redis_single.js"):
            command = ["node", os.path.join(self.home, name), str(follower.single_port)]
            result = subprocess.run(command, cwd=self.home, capture_output=True, text=True, timeout=patience(60))
            self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    @pytest.mark.timing
    def test_every_library_survives_kills_and_leadership_transfers(self):
        """The clients know the port of a node that always runs. The other nodes lead in turn."""
        home = self.cluster.followers()[0]
        port = home.single_port
        clients = [PythonClient(port, "one:redis-py")]
        for library in ("ioredis", "node-redis"):
            clients.append(NodeClient(self.home, library, port, f"one:{library}"))
        for client in clients:
            until(lambda key=client.key: self.cluster.call("GET", key), 60, f"{client.key} is written")
        end = time.monotonic() + self.SECONDS * TIME_FACTOR
        leaders_since = []
        kill = True
        while time.monotonic() < end:
            leader = self.cluster.wait_leader(agreed=True)
            if kill and leader is not home:
                leader.kill()
            else:
                # The leader may not have heard yet from a node that has just restarted.
                until(lambda leader=leader: leader.call("RAFT.TRANSFER") == "OK", 10, "leadership is handed over")
            self.cluster.wait_leader(besides=leader)
            leaders_since.append(time.monotonic())
            kill = not kill
            time.sleep(1.2 * TIME_FACTOR)
            if not leader.alive():
                leader.start()
                self.cluster.wait_all()
        for client in clients:
            client.finish()
            self.assertIsNone(client.wrong, client.key)
            stored = int(self.cluster.call("GET", client.key))
            self.assertGreaterEqual(stored, client.last, f"{client.key}: an acknowledged write is lost")
            waits = [min(at - since for at in client.acknowledged if at > since) for since in leaders_since]
            print(
                f"{client.key}: {len(client.acknowledged)} writes, {len(client.errors)} errors, after a change "
                + " ".join(f"{wait * 1000:.0f}" for wait in waits)
                + " ms",
                file=sys.stderr,
            )
            self.assertFalse([error for error in client.errors if "MOVED" in error])
            self.assertLess(max(waits), BACK_WITHIN_S * TIME_FACTOR, client.key)
