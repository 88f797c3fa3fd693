"""Fields of INFO count what happens, and settings of Redis have their effects."""

import time

from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, ClusterTestCase, until
from tests.harness.wire import Connection, ConnectionLost

USUAL_LIMITS = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60"


class InfoAndConfig(ClusterTestCase):
    NODES = 2
    SINGLE = True
    FLAGS = ONE_LEADER

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader()
        self.leader.call("CONFIG", "RESETSTAT")

    def connect(self):
        connection = self.leader.connect()
        self.addCleanup(connection.close)
        return connection

    def number(self, name):
        return int(self.leader.info("all")[name])

    def get(self, name, node=None):
        return (node or self.leader).call("CONFIG", "GET", name)[1].decode()

    def set(self, name, value):
        """Until the end of the test."""
        self.addCleanup(self.leader.call, "CONFIG", "SET", name, self.get(name))
        self.assertEqual(self.leader.call("CONFIG", "SET", name, value), "OK")

    def test_info_counts_clients_keys_channels_and_scripts(self):
        for command in ("SUBSCRIBE a", "PSUBSCRIBE a*", "SSUBSCRIBE b", "WATCH x y z", "WATCH z", "AUTH nobody x"):
            self.connect().call(*command.split())
        self.connect().send("BLPOP", "p", "q", 0)
        until(lambda: self.number("total_blocking_keys") == 2, 20, "the client blocks")
        self.assertEqual(self.number("total_blocking_keys_on_nokey"), 0)
        self.leader.call("XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM")
        self.connect().send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "stream", ">")
        until(lambda: self.number("total_blocking_keys_on_nokey") == 1, 20, "the consumer blocks")
        self.connect().pipeline([("EVAL", f"return {number}", 0) for number in range(503)])
        expected = {
            **{"pubsub_clients": 3, "pubsub_channels": 1, "pubsub_patterns": 1, "pubsubshard_channels": 1},
            **{"watching_clients": 2, "total_watched_keys": 3, "acl_access_denied_auth": 1, "evicted_scripts": 3},
        }
        self.assertEqual({name: self.number(name) for name in expected}, expected)
        self.assertGreaterEqual(min(self.number("total_reads_processed"), self.number("total_writes_processed")), 7)
        self.assertLessEqual(self.number("used_memory_startup"), self.number("used_memory"))

    def test_used_memory_follows_the_data_and_not_the_log(self):
        client = self.connect()
        before = self.number("used_memory")
        for number in range(2000):
            client.send("SET", f"overwritten:{number % 200}", "v" * 10_000)
        self.assertEqual({client.read() for _ in range(2000)}, {"OK"})
        self.assertIn((self.number("used_memory") - before) >> 20, range(1, 6))

    def test_info_shows_the_buffers_of_clients(self):
        client = self.connect()
        client.send_raw(b"*2\r\n$4\r\nECHO\r\n$500000\r\n" + b"x" * 400_000)
        until(lambda: self.number("client_recent_max_input_buffer") >= 400_000, 20, "the buffer is seen")
        self.assertGreaterEqual(self.number("mem_clients_normal"), 400_000)
        client.close()
        until(lambda: self.number("client_recent_max_input_buffer") < 400_000, 20, "the buffer is forgotten")

    def test_a_request_above_the_query_limit_is_counted(self):
        self.set("client-query-buffer-limit", "1mb")
        client = self.connect()
        client.send_raw(b"*2\r\n$4\r\nECHO\r\n$2000000\r\n")
        self.assertTrue(client.closed_within(20 * TIME_FACTOR))
        self.assertEqual(self.number("client_query_buffer_limit_disconnections"), 1)

    def test_output_limits_count_by_class(self):
        name, counter = "client-output-buffer-limit", "client_output_buffer_limit_disconnections"
        self.assertEqual(self.get(name), USUAL_LIMITS)
        self.assertIn("Invalid client class", self.leader.call("CONFIG", "SET", name, "master 1 1 1"))
        self.set(name, "normal 100kb 0 0")
        self.assertEqual(self.get(name), USUAL_LIMITS.replace("normal 0", "normal 102400"))
        self.assertRaises(ConnectionLost, self.connect().call, "ECHO", "x" * 110_000)
        self.assertEqual(self.number(counter), 1)

        # More than the default allows, to a subscriber that does not read.
        self.set(name, "pubsub 0 0 0")
        self.connect().call("SUBSCRIBE", "news")
        publisher = self.connect()
        for _ in range(12):
            self.assertEqual(publisher.call("PUBLISH", "news", b"x" * (4 << 20)), 1)
        self.assertEqual(self.number("pubsub_clients"), 1)
        self.set(name, "pubsub 0 1mb 0")
        until(lambda: self.number(counter) == 2, 20, "the soft limit ends the subscriber")
        self.assertEqual(self.number("pubsub_clients"), 0)

    def test_tcp_keepalive_reaches_the_sockets_of_both_ports(self):
        def has_keepalive(port):
            with Connection((HOST, port)) as client:
                client.call("PING")
                ends = [f":{port:04X}", f":{client.socket.getsockname()[1]:04X}"]

                def timer():
                    with open("/proc/net/tcp") as table:
                        rows = [row.split() for row in table]
                    # The kernel shows 01 instead while the reply is not acknowledged. It may also list a socket twice
                    # while other sockets are being opened.
                    return {row[5][:2] for row in rows if [row[1][-5:], row[2][-5:]] == ends} - {"01"}

                return until(timer, 20, "the socket is idle") == {"02"}

        ports = (self.leader.port, self.leader.single_port)
        self.assertEqual(list(map(has_keepalive, ports)), [True, True])
        self.set("tcp-keepalive", 0)
        self.assertEqual(list(map(has_keepalive, ports)), [False, False])

    def test_loglevel_leaves_out_messages(self):
        self.assertIn("one of the following: debug, verbose", self.leader.call("CONFIG", "SET", "loglevel", "x"))
        self.set("loglevel", "warning")
        self.leader.call("EVAL", "redis.log(redis.LOG_NOTICE, 'quiet') redis.log(redis.LOG_WARNING, 'loud')", 0)
        self.set("loglevel", "verbose")
        self.leader.call("EVAL", "redis.log(redis.LOG_VERBOSE, 'chatty')", 0)
        log = self.leader.log_tail()
        self.assertEqual([f"script: {word}" in log for word in ("quiet", "loud", "chatty")], [False, True, True])

    def test_one_call_sets_settings_of_the_cluster_of_the_node_and_without_effect(self):
        wanted = {"maxmemory-policy": "allkeys-lru", "timeout": "77", "maxmemory-samples": "9", "hz": "50"}
        wanted["lazyfree-lazy-eviction"] = "yes"
        call = ["CONFIG", "SET", *(word for pair in wanted.items() for word in pair)]
        follower = self.cluster.followers()[0]
        self.assertRegex(follower.call(*call), "^MOVED")
        self.assertIn("'maxclients'", self.leader.call(*call, "maxclients", "x"))
        self.assertIn("duplicate", self.leader.call(*call, "maxmemory-samples", "1"))
        self.assertIn("inside MULTI", self.connect().pipeline([["MULTI"], call])[1])
        for node in self.cluster.nodes:
            self.assertEqual((self.get("timeout", node), self.get("maxmemory-policy", node)), ("0", "noeviction"))
        self.assertEqual(self.leader.call(*call), "OK")
        self.assertEqual({name: self.get(name) for name in wanted}, wanted)
        until(lambda: self.get("maxmemory-samples", follower) == "9", 20, "the follower has the setting")

    def test_cluster_links_has_both_directions(self):
        links = [dict(zip(link[::2], link[1::2])) for link in self.leader.call("CLUSTER", "LINKS")]
        other = self.cluster.followers()[0].call("CLUSTER", "MYID")
        self.assertEqual([(link[b"direction"], link[b"node"]) for link in links], [(b"to", other), (b"from", other)])
        for link in links:
            self.assertAlmostEqual(link[b"create-time"] / 1000, time.time(), delta=600)
