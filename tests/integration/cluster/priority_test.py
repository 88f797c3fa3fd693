"""The voter with the highest leader_priority leads whenever it can."""

import unittest

from tests.harness.cluster import HOST, TIME_FACTOR, Cluster, until
from tests.harness.load import Load, check_writes
from tests.harness.wire import Connection


class Priority(unittest.TestCase):
    def test_the_setting_is_not_available_at_the_standalone_port(self):
        with Cluster(2, single=True) as cluster:
            with Connection((HOST, cluster.followers()[0].single_port)) as proxied:
                self.assertIn("applies to a single node", proxied.call("CONFIG", "SET", "leader_priority", "100"))
                # Tools write back what they have read.
                self.assertNotIn(b"leader_priority", proxied.call("CONFIG", "GET", "*"))

    def test_the_preferred_node_takes_over_and_no_write_is_lost(self):
        # The transfer starts after 25 election timeouts.
        with Cluster(3, [f"--election_timeout_ms={round(200 * TIME_FACTOR)}"]) as cluster:
            preferred = cluster.followers()[0]
            self.assertEqual(preferred.call("CONFIG", "GET", "leader_priority"), [b"leader_priority", b"50"])
            with Load(cluster) as load:
                load.wait_acknowledged_after(0, seconds=10)
                self.assertEqual(preferred.call("CONFIG", "SET", "leader_priority", "100"), "OK")
                until(lambda: preferred.raft()["raft_role"] == "leader", 60, f"{preferred} leads", pause=0.1)
                records = load.finish()
            check_writes(self, cluster, records)
            preferred.kill()
            self.assertEqual(cluster.call("SET", "k", "v"), "OK", "the others lead without it")
