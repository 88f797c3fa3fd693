"""Clients that cache what they read (CLIENT TRACKING). They must get invalidations, whichever node they use."""


from tests.harness.beside_redis import BesideRedis, rounds, seeds
from tests.harness.cluster import HOST, SANITIZED, patience, until
from tests.harness.wire import Connection


class Tracking(BesideRedis):
    SINGLE = True

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.wait_leader(agreed=True)

    def keep(self, port, key, *first):
        """Returns a client that has read the key and may cache it."""
        connection = Connection((HOST, port), timeout=patience(10))
        self.addCleanup(connection.close)
        for command in (("HELLO", "3"), *first, ("CLIENT", "TRACKING", "ON")):
            connection.call(*command)
        self.assertEqual(connection.call("GET", key), self.cluster.call("GET", key))
        return connection

    def test_clients_get_the_same_invalidations_as_from_redis(self):
        for seed in seeds():
            with self.subTest(seed=seed):
                self.compare("diff_tracking", self.leader, "--seed", seed, "--rounds", rounds(1000))

    def test_each_node_notifies_its_own_clients(self):
        self.cluster.call("SET", "kept", "1")
        kept = [self.keep(node.port, "kept", ("READONLY",)) for node in self.cluster.nodes]
        kept += [self.keep(node.single_port, "kept") for node in self.cluster.nodes]
        self.assertEqual(self.cluster.call("SET", "kept", "2"), "OK")
        for connection in kept:
            self.assertEqual(connection.read(), [b"invalidate", [b"kept"]])

    def test_a_client_is_never_left_with_a_stale_cache(self):
        """The client's node does not hear from the other nodes any more."""
        follower, other = self.cluster.followers()
        connection = self.keep(follower.port, "kept", ("READONLY",))
        other.pause()
        self.addCleanup(other.resume)
        self.leader.pause()
        self.addCleanup(self.leader.resume)
        self.assertEqual(connection.read(), [b"invalidate", None])

    def test_tracking_memory_is_bounded(self):
        limit = self.leader.call("CONFIG", "GET", "tracking-table-max-keys")
        self.assertEqual(limit, [b"tracking-table-max-keys", b"1000000"])
        self.assertEqual(self.leader.call("CONFIG", "SET", "tracking-table-max-keys", "100"), "OK")
        self.addCleanup(self.leader.call, "CONFIG", "SET", "tracking-table-max-keys", "1000000")
        connection = self.keep(self.leader.port, "first")
        connection.send("MGET", *(f"k{i}" for i in range(100)))
        until(lambda: self.leader.info("stats")["tracking_total_keys"] == "100", 10, "the table is full")
        self.assertEqual(connection.read(), [None] * 100)
        self.assertEqual(connection.read(), [b"invalidate", [b"first"]])

    def test_a_long_key_is_not_copied_for_each_of_its_prefixes(self):
        key = b"x" * (2 << 20)
        connections = [self.enterContext(self.leader.connect(60)) for _ in range(100)]
        for length, connection in enumerate(connections, 1):
            connection.call("HELLO", "3")
            self.assertEqual(connection.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", key[:length]), "OK")
        before = self.leader.peak_resident_bytes()
        self.assertEqual(self.leader.call("SET", key, "1", timeout=60), "OK")
        for connection in connections:
            self.assertTrue(connection.read() == [b"invalidate", [key]])
        if not SANITIZED:  # sanitizers keep freed memory
            self.assertLess(self.leader.peak_resident_bytes() - before, 40 * len(key))
