"""A restore is one step: the same file and their normal settings on all nodes."""

import hashlib
import os
import tempfile
import unittest
import urllib.request
from pathlib import Path
from unittest import mock

from tests.harness.cluster import HOST, ROOT, Cluster, patience, until
from tests.integration.cluster.founding_test import Unstarted, readiness

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


class Restore(unittest.TestCase):
    def setUp(self):
        self.dump = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "dump.rdb")

    def export(self, cluster, path):
        self.assertEqual(cluster.run_cli("export", "--out", path).returncode, 0)

    def test_all_founders_need_the_same_file_and_then_have_the_same_state(self):
        other = self.dump + ".other"
        with Cluster(1) as old:
            self.export(old, other)
            old.call("SADD", "set", *range(1000), "text")
            old.call("FUNCTION", "LOAD", LIBRARY)
            old.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+get")
            old.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
            old.call("SET", "later", "v", "EX", 3600)
            old.call("SET", "soon", "v", "PX", 1000)
            self.export(old, self.dump)
            old_id = old.shard_id()
        with Unstarted(3, [f"--import_rdb={self.dump}", "--digest_interval_s=1"]) as cluster:
            one, two, three = cluster.nodes
            three.flags = [f"--import_rdb={other}"]
            for node in cluster.nodes:
                node.start()
            until(one.answers, 20, "n1 answers")
            with open(other, "rb") as file:
                refusal = f"node 3: SHA-256 {hashlib.sha256(file.read()).hexdigest()}"
            until(lambda: refusal in readiness(one)[1], 20, "the file that differs is named")
            self.assertIn("must use the same --import_rdb file", cluster.run_cli("doctor").stdout)
            three.kill()
            three.flags = []
            three.start()
            until(lambda: all("] imported " in node.log_tail(999) for node in cluster.nodes), 30, "all import")
            leader = cluster.wait_all()
            self.assertNotEqual(cluster.shard_id(), old_id)
            until(lambda: cluster.call("DBSIZE") == 2, 20, "the key expires")
            self.assertEqual(cluster.call("FCALL", "one", 0), 1)
            self.assertEqual(cluster.call("ACL", "USERS"), [b"app", b"default"])
            self.assertEqual(cluster.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
            self.assertLess(cluster.call("OBJECT", "IDLETIME", "later"), 600)
            cluster.call("SPOP", "set", 10)
            cluster.wait_compared(30)

            os.remove(self.dump)
            leader.kill()
            leader.start()
            cluster.wait_all()
            self.assertIn("is ignored", leader.log_tail(999))
            self.assertEqual(cluster.call("SCARD", "set"), 991)

    def test_health_checks_are_answered_during_the_import(self):
        with Cluster(1) as old:
            self.export(old, self.dump)
        with Unstarted(1, [f"--import_rdb={self.dump}"]) as cluster:
            node = cluster.nodes[0]
            # The import stands still while it opens this for reading.
            os.makedirs(node.data_dir)
            identity = Path(node.data_dir, "IDENTITY")
            os.mkfifo(identity)
            with mock.patch.dict(os.environ, RAFTKV_TEST_LOADING_DELAY_MS="0"):
                node.start()
            identity.write_bytes(b"")  # for the reader that chooses the ports, and ignores errors

            def alive():
                try:
                    return urllib.request.urlopen(f"http://{HOST}:{node.http_port}/livez", timeout=patience(10)).status == 200
                except OSError:
                    return False

            until(alive, 20, "/livez answers")
            self.assertEqual(readiness(node), (503, "not ready: the node is loading its data\n"))

    def test_a_founder_checks_the_files_of_other_servers_before_the_founding(self):
        files = sorted(Path(ROOT, "tests/fixtures/rdb").glob("*.rdb"))
        self.assertTrue(files)
        for file in files:
            with self.subTest(file.name), Unstarted(2, [f"--import_rdb={file}"]) as cluster:
                node = cluster.nodes[0].start()
                node.expected_to_end = file.match("redis-8.*-unsupported.rdb")  # vector sets
                verdict = "--skip_unsupported" if node.expected_to_end else hashlib.sha256(file.read_bytes()).hexdigest()
                until(lambda node=node, verdict=verdict: verdict in node.log_text(), 20, verdict)

    def test_a_founder_refuses_a_damaged_container_in_a_file_without_a_checksum(self):
        Path(self.dump).write_bytes(b"REDIS0010\xfe\x00\x10\x04hash\x07damaged\xff" + bytes(8))
        with Unstarted(2, [f"--import_rdb={self.dump}"]) as cluster:
            node = cluster.nodes[0].start()
            node.expected_to_end = True
            self.assertEqual(node.process.wait(patience(20)), 1)
            self.assertIn("key 'hash'", node.log_text())
