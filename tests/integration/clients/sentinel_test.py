"""--sentinel_listen: its replies beside those of a real Sentinel, its events, and redis-py through a failover."""

import re
import socket
import time
import unittest

import pytest
import redis
from redis.sentinel import MasterNotFoundError, Sentinel

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, Cluster, ClusterTestCase, patience, until
from tests.harness.wire import Connection, encode

NAME = "mymaster"
PASSWORD = "open-sesame"


def connect(node):
    return Connection(node.sentinel_address, patience(20))


def ask(node, *args):
    with connect(node) as connection:
        return connection.call("SENTINEL", *args)


def fields(flat):
    return {name.decode(): value.decode() for name, value in zip(flat[::2], flat[1::2])}


def master_port(node):
    """The port that the node names, or its error."""
    reply = ask(node, "GET-MASTER-ADDR-BY-NAME", NAME)
    return int(reply[1]) if isinstance(reply, list) else reply


def wait_acquainted(cluster):
    """Waits until each node has heard all others. Returns the leader."""
    for node in cluster.nodes:

        def knows_all(node=node):
            flags = [fields(one)["flags"] for one in ask(node, "SENTINELS", NAME)]
            return flags == ["sentinel"] * (len(cluster.nodes) - 1)

        until(knows_all, 20, f"{node} knows the other Sentinels")
    return cluster.wait_leader(agreed=True)


def raw_reply(connection, *args):
    """The bytes of a reply, which also show its types."""
    connection.send_raw(encode(*args) + encode("PING", "the end"))
    received = b""
    while not received.endswith(b"the end\r\n"):
        data = connection.socket.recv(65536)
        assert data, f"closed after {received}"
        received += data
    return received


class Replies(ClusterTestCase):
    NODES = 3
    SENTINEL = True
    FLAGS = ONE_LEADER

    def setUp(self):
        super().setUp()
        self.leader = wait_acquainted(self.cluster)
        self.followers = self.cluster.followers()

    def real_sentinel(self):
        """It watches the same master, and knows a replica and a Sentinel."""
        config = (
            f"sentinel monitor {NAME} {HOST} {self.leader.single_port} 2\n"
            f"sentinel down-after-milliseconds {NAME} 600000\n"
            f"sentinel known-replica {NAME} {HOST} 1\n"
            f"sentinel known-sentinel {NAME} {HOST} 2 {'a' * 40}\n"
        )
        return Connection((HOST, start_redis(self, ["--sentinel"], config)), patience(20))

    def test_they_are_those_of_a_real_sentinel(self):
        same_bytes = (
            "PING|PING hi|ROLE|GET a|SELECT 0|MULTI|RESET|AUTH x|AUTH nobody x|HELLO 4|CLIENT|CLIENT SETNAME web|"
            "CLIENT GETNAME|CLIENT NONSENSE|SENTINEL|SENTINEL NONSENSE|SENTINEL MASTER|SENTINEL MASTERS x|"
            "SENTINEL MASTER x|SENTINEL MASTER MYMASTER|SENTINEL REPLICAS x|SENTINEL SLAVES x|SENTINEL SENTINELS x|"
            "SENTINEL CKQUORUM x|SENTINEL FAILOVER x|SENTINEL RESET x*|SENTINEL PENDING-SCRIPTS|SENTINEL FLUSHCONFIG|"
            "SENTINEL get-master-addr-by-name x|SENTINEL get-master-addr-by-name mymaster|"
            "SUBSCRIBE +switch-master +sdown|PSUBSCRIBE x*|PING|ROLE|UNSUBSCRIBE +sdown|UNSUBSCRIBE|PUNSUBSCRIBE"
        )
        with self.real_sentinel() as real, connect(self.followers[0]) as ours:
            for protocol in (2, 3):
                theirs, mine = (each.call("HELLO", protocol) for each in (real, ours))
                self.assertEqual((mine[::2], mine[5], mine[9]), (theirs[::2], protocol, b"sentinel"))
                for kind, *name in (["MASTERS"], ["MASTER", NAME], ["REPLICAS", NAME], ["SENTINELS", NAME]):
                    theirs, mine = (each.call("SENTINEL", kind, *name) for each in (real, ours))
                    if kind != "MASTER":
                        theirs, mine = theirs[0], mine[0]
                    self.assertEqual(list(fields(mine)), list(fields(theirs)), kind)
                theirs, mine = (raw_reply(each, "SENTINEL", "MASTER", NAME) for each in (real, ours))
                self.assertEqual(mine[:5], theirs[:5])  # an array or a map
                theirs, mine = (each.call("INFO", "sentinel").decode().splitlines() for each in (real, ours))
                self.assertLessEqual(set(theirs[1:-1]), set(mine))
                self.assertEqual(mine[-1].split(",slaves")[0], theirs[-1].split(",slaves")[0])
                for command in same_bytes.split("|"):
                    self.assertEqual(raw_reply(ours, *command.split()), raw_reply(real, *command.split()), command)

    def test_each_node_describes_the_whole_cluster(self):
        ids = {node.sentinel_address[1]: ask(node, "MYID").decode() for node in self.cluster.nodes}
        for node in self.cluster.nodes:
            master = fields(ask(node, "MASTER", NAME))
            self.assertEqual(
                [master[name] for name in ("ip", "port", "flags", "num-slaves", "num-other-sentinels", "quorum")],
                [HOST, str(self.leader.single_port), "master", "2", "2", "2"],
            )
            self.assertEqual(master["runid"], self.leader.info("server")["run_id"])
            replicas = {int(fields(one)["port"]) for one in ask(node, "REPLICAS", NAME)}
            self.assertEqual(replicas, {follower.single_port for follower in self.followers})
            others = {int(one["port"]): one["runid"] for one in map(fields, ask(node, "SENTINELS", NAME))}
            self.assertEqual(others, {port: name for port, name in ids.items() if port != node.sentinel_address[1]})
            self.assertRegex(ask(node, "CKQUORUM", NAME), "^OK 3 usable Sentinels")
        client = redis.Redis(*self.leader.sentinel_address)
        self.assertEqual(client.info()["redis_mode"], "sentinel")
        self.assertEqual(client.command_count(), len(client.execute_command("COMMAND INFO")))
        self.assertIn("raftkv-cli members", ask(self.leader, "REMOVE", NAME))
        self.assertIn("CKQUORUM <master-name>", ask(self.leader, "HELP"))

    def test_replicas_show_each_acknowledged_write(self):
        sentinel = Sentinel([node.sentinel_address for node in self.followers])
        sentinel.master_for(NAME).set("fresh", "yes")
        self.assertEqual(sentinel.slave_for(NAME).get("fresh"), b"yes")

    def test_a_failover_is_announced_by_each_node_and_other_messages_are_not(self):
        subscribers = [connect(node) for node in self.cluster.nodes]
        for subscriber in subscribers:
            self.addCleanup(subscriber.close)
            subscriber.call("PSUBSCRIBE", "[+]s[wl]*")
        self.assertEqual(self.leader.call("PUBLISH", "+switch-master", "forged"), 0)
        self.assertEqual(ask(self.followers[0], "FAILOVER", NAME), "OK")
        old, new = self.leader.single_port, self.cluster.wait_leader(besides=self.leader).single_port
        for subscriber in subscribers:
            self.assertEqual(subscriber.read()[2:], [b"+switch-master", f"{NAME} {HOST} {old} {HOST} {new}".encode()])
            demoted = [b"+slave", f"slave {HOST}:{old} {HOST} {old} @ {NAME} {HOST} {new}".encode()]
            self.assertIn(demoted, [subscriber.read()[2:] for _ in self.followers])


class Roles(ClusterTestCase):
    NODES = 3
    SENTINEL = True
    FLAGS = ONE_LEADER

    @staticmethod
    def roles(node, source):
        """What ROLE, INFO and HELLO say at the node's standalone port, to a client on the host `source`."""
        with socket.create_connection((HOST, node.single_port), 20 * TIME_FACTOR, (source, 0)) as client:
            client.sendall(encode("ROLE") + encode("INFO", "replication") + encode("HELLO") + encode("QUIT"))
            text = client.makefile("rb").read().decode()
        return re.findall(r"(?:^\*\d\r\n\$\d\r\n|role:|role\r\n\$\d\r\n|master_port:)(\w+)", text)

    def test_a_replica_says_so_only_to_a_host_that_has_asked_for_replicas(self):
        leader = wait_acquainted(self.cluster)
        first, second = self.cluster.followers()
        self.assertEqual(self.roles(first, HOST), ["master"] * 3)
        ask(second, "REPLICAS", NAME)
        self.assertEqual(self.roles(first, HOST), ["slave", "slave", str(leader.single_port), "replica"])
        self.assertEqual(self.roles(leader, HOST), ["master"] * 3)
        self.assertEqual(self.roles(first, "127.0.0.2"), ["master"] * 3)


class NodeFailures(unittest.TestCase):
    @pytest.mark.quick
    def test_redis_py_goes_on_and_loses_nothing_until_the_quorum_is_lost(self):
        with Cluster(3, sentinel=True) as cluster:
            leader = wait_acquainted(cluster)
            nodes = [leader, *cluster.followers()]
            sentinel = Sentinel([node.sentinel_address for node in nodes], min_other_sentinels=2)
            client = sentinel.master_for(NAME)
            acknowledged = []

            def write():
                value = str(time.monotonic_ns()).encode()
                try:
                    client.rpush("list", value)
                except (redis.ConnectionError, redis.ResponseError):
                    return False
                acknowledged.append(value)
                return True

            for _ in range(20):
                until(write, 20, "a write")
            killed = leader.kill()
            for node in nodes[1:]:
                self.assertNotEqual(master_port(node), leader.single_port, "a dead address is never given out")
            until(write, 20, "a write after the leader was killed")
            print(f"redis-py went on after {time.monotonic() - killed:.2f} s ", end="", flush=True)
            self.assertEqual([one for one in client.lrange("list", 0, -1) if one in acknowledged], acknowledged)

            cluster.wait_leader(besides=leader).kill()
            (last,) = (node for node in nodes if node.alive())
            until(lambda: str(master_port(last)).startswith("NOQUORUM"), 30, "it sends clients elsewhere")
            self.assertRegex(ask(last, "CKQUORUM", NAME), "^NOQUORUM 1 usable")
            self.assertRaises(MasterNotFoundError, sentinel.discover_master, NAME)


class Access(unittest.TestCase):
    def test_only_a_failover_needs_the_password(self):
        with Cluster(1, password=PASSWORD, sentinel=True) as cluster, connect(cluster.nodes[0]) as client:
            self.assertEqual(client.call("HELLO", 3)[5], 3)
            self.assertEqual(master_port(cluster.nodes[0]), cluster.nodes[0].single_port)
            self.assertRegex(client.call("SENTINEL", "FAILOVER", NAME), "^NOAUTH")
            self.assertRegex(client.call("CLIENT", "LIST"), "^ERR unknown subcommand")
            self.assertRegex(client.call("SUBSCRIBE", "x" * 65), "^ERR .* 32 subscriptions, and each name is limited to 64 bytes")
            self.assertRegex(client.call("AUTH", "wrong"), "^WRONGPASS")
            self.assertEqual(client.call("AUTH", PASSWORD), "OK")
            self.assertRegex(client.call("SENTINEL", "FAILOVER", NAME), "^NOGOODSLAVE")
            self.assertEqual(cluster.nodes[0].terminate(), 0)

    def test_settings_choose_name_address_and_password(self):
        flags = ["--sentinel_requirepass", "--sentinel_name=cache", "--standalone_announce=kv.example:6380"]
        with Cluster(1, flags, password=PASSWORD, sentinel=True) as cluster, connect(cluster.nodes[0]) as client:
            question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache")
            self.assertRegex(client.call(*question), "^NOAUTH")
            self.assertRegex(client.call("HELLO", 3), "^NOAUTH")
            client.call("AUTH", PASSWORD)
            self.assertEqual(client.call(*question), [b"kv.example", b"6380"])


class Strangers(unittest.TestCase):
    """They ask for long replies, and do not read them."""

    def setUp(self):
        self.node = self.enterContext(Cluster(1, ["--maxmemory_clients=16mb"], password=PASSWORD, sentinel=True)).nodes[0]

    def strangers(self, count):
        return [self.enterContext(socket.create_connection(self.node.sentinel_address, source_address=("127.0.0.2", 0))) for _ in range(count)]

    def test_a_few_large_ones_do_not_get_the_subscribers_of_a_busier_host_closed(self):
        subscribers = [self.enterContext(connect(self.node)) for _ in range(20)]
        for subscriber in subscribers:
            subscriber.call("SUBSCRIBE", "+switch-master")
        for stranger in self.strangers(10):
            stranger.sendall(encode("COMMAND", "DOCS") * 1000)
        until(lambda: int(self.node.info("stats")["rejected_connections"]) > 0, 20, "strangers are closed")
        for subscriber in subscribers:
            self.assertEqual(subscriber.call("PING")[0], b"pong")

    def test_a_user_does_not_wait_for_the_replies_to_all_of_them(self):
        def answered(connection):
            return int(re.search(rb"total_net_output_bytes:(\d+)", connection.call("INFO", "stats"))[1])

        with self.node.connect() as user:
            strangers = self.strangers(200)
            until(lambda: int(self.node.info("clients")["connected_clients"]) > 200, 20, "all are accepted")
            self.node.pause()
            for stranger in strangers:
                stranger.sendall(encode("COMMAND", "DOCS") * 100)
            self.node.resume()
            totals = [answered(user) for _ in range(20)]
        steps = [after - before for before, after in zip(totals, totals[1:])]
        self.assertLess(min(step for step in steps if step > 100_000), 1 << 20)
