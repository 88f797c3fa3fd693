"""This build reads the files that each release has written (docs/internals/formats.md), and reaches the same digests."""

import glob
import json
import os
import subprocess
import tarfile
import tempfile
import time
import unittest

from tests.harness.archiver import offline
from tests.harness.cluster import BUILD_DIR, ROOT, SERVER, Cluster, patience, until
from tests.harness.ports import HOST, free_port_base
from tests.harness.sidecar import SidecarLink

RELEASES = sorted(map(os.path.dirname, glob.glob(os.path.join(ROOT, "tests", "fixtures", "version-*", "digests.json"))))
PROXY_SESSION_TTL_S = 10 * 365 * 86400  # the maximum


def unpack(release, home, name):
    """`name` is that of a tar file, or a directory in it."""
    path = os.path.join(home, name)
    if not os.path.exists(path):
        with tarfile.open(f"{release}/{name.partition('/')[0]}.tar.xz") as tar:
            tar.extractall(home)
    return path


def restored_digests(release, home, name, *flags):
    """One digest for each shard."""
    with tempfile.TemporaryDirectory(dir=home) as out:
        result = offline("restore", unpack(release, home, name), "--out", f"{out}/restored.rdb", *flags)
    assert result["ok"], result
    if name == "data":  # each of these restores ends at a digest that the running node has logged
        assert result["compared_index"] == result["index"], result
    return [file["digest"] for file in result.get("shards", [result])]


class ReleasedFiles(unittest.TestCase):
    def test_restores_reach_the_recorded_digests(self):
        self.assertTrue(RELEASES)
        for release in RELEASES:
            home = self.enterContext(tempfile.TemporaryDirectory(dir=BUILD_DIR))
            with open(f"{release}/digests.json") as file:
                for restore, digests in json.load(file).items():
                    with self.subTest(release=release, restore=restore):
                        self.assertEqual(restored_digests(release, home, *restore.split()), digests)

    def test_a_node_starts_on_the_data_directory(self):
        for release in RELEASES:
            cluster = Cluster(1, ["--databases=1024"])
            (node,) = cluster.nodes
            unpack(release, node.home, "data")
            with self.subTest(release=release), cluster, node.connect() as client:
                version = int(node.raft()["raft_cluster_version"])
                self.assertEqual(f"version-{version}", os.path.basename(release))
                # The node computes the digests that its log asks for, and compares them with the logged results.
                until(lambda node=node: node.raft()["raft_digest_last_ok_index"] != "0", 30, "a logged digest is verified")
                self.assertEqual(node.raft()["raft_digest_mismatches"], "0")
                self.assertEqual(client.call("GET", "last"), b"write")
                for prefix in ("snapshot", "log"):
                    self.assertEqual(client.call("JSON.ARRLEN", f"{prefix}:large:json", ".list"), 600)
                self.assertEqual(client.call("FCALL", "late", 1, "{b}late"), 2)
                if version == 1:
                    self.assertIn("requires a cluster version newer than 1", client.call("RAFT.CHANGES", "SET", "changes"))
                else:
                    self.check_change_streams(client, b"{snapshot}")
                    self.check_change_streams(client, b"{log}")
                if version < 3:
                    self.assertEqual(client.call("RAFT.PROXY", "LEADER").code, "NOPROXY")
                else:
                    self.check_receipts(node, "snapshot")
                    self.check_receipts(node, "log")
                    self.assertEqual(client.call("CONFIG", "GET", "maxmemory-policy")[1], b"volatile-lrm")
                    # The file .declared names this setting, so a start without its flag resets it.
                    self.assertEqual(client.call("CONFIG", "GET", "lfu-decay-time")[1], b"1")
                if version >= 4:  # this write follows a message in its log entry
                    self.assertEqual(client.call("GET", "log:published"), b"1")
                if version >= 5:
                    self.assertEqual(client.call("CONFIG", "GET", "maxmemory-evict-only")[1], b"1/* */late:*")
                self.assertEqual(client.call("AUTH", "early", "secret"), "OK")

    def test_the_recorded_last_write_reveals_a_truncated_log(self):
        home = self.enterContext(tempfile.TemporaryDirectory(dir=BUILD_DIR))
        data = unpack(RELEASES[2], home, "data")
        os.truncate(max(glob.glob(data + "/log/*.log")), 1 << 15)
        done = subprocess.run([SERVER, f"--data_dir={data}", f"--listen={HOST}:{free_port_base(1)}"], capture_output=True, text=True, timeout=patience(60))
        self.assertIn("had been synced", done.stderr)

    def check_receipts(self, node, name):
        session = int(node.call("GET", f"{name}:proxy-session"))
        if session / 1e6 + PROXY_SESSION_TTL_S < time.time():  # the ID is the time of opening
            return  # the session has expired, so only the digests cover its receipts
        replies = [b"+OK\r\n", b"$-1\r\n", b":1\r\n", b"+OK\r\n", b"+QUEUED\r\n", b"*1\r\n:2\r\n", b":3\r\n"]
        for connection, first, stored in ((1, 0, replies), (2, 0, None), (2, 6, replies[6:]), (3, 0, [])):
            with SidecarLink(node.address) as link:
                self.assertEqual(link.attach(session, connection, first), stored)

    def check_change_streams(self, client, tag):
        listed = (dict(zip(words[::2], words[1::2])) for words in client.call("RAFT.CHANGES", "LIST"))
        rules = {rule[b"stream"]: rule for rule in listed}
        self.assertNotIn(tag + b"ended", rules)
        self.assertGreater(rules[tag + b"dropped"][b"dropped"], 0)
        self.assertEqual(client.call("SET", tag + b":new", 1), "OK")
        slot = client.call("CLUSTER", "KEYSLOT", tag)
        for stream, options in (
            (tag + b"defaults", [b"", b"put,del,expired,evicted", 0, 16 << 20, 0, b"0-16383"]),
            (tag + b"options", [tag + b":", b"put,expired", 1 << 10, 1 << 20, 1, b"%d-%d" % (slot - 1, slot + 1)]),
        ):
            self.assertEqual([rules[stream][name] for name in b"prefix only values maxbytes keep slots".split()], options)
            ((event_id, fields),) = client.call("XREVRANGE", stream, "+", "-", "COUNT", 1)
            self.assertEqual(int(event_id.partition(b"-")[2]), rules[stream][b"last"] + 1)
            self.assertEqual(fields[:4], [b"op", b"put", b"key", tag + b":new"])
