"""This build reads the files that each release has written (docs/internals/formats.md), and reaches the same digests."""

import glob
import json
import os
import tarfile
import tempfile
import unittest

from tests.harness.archiver import offline
from tests.harness.cluster import BUILD_DIR, ROOT, Cluster, main, until

RELEASES = sorted(glob.glob(os.path.join(ROOT, "tests", "fixtures", "version-*")))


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
                self.assertEqual(f"version-{node.raft()['raft_cluster_version']}", os.path.basename(release))
                # The node computes the digests that its log asks for, and compares them with the logged results.
                until(lambda node=node: node.raft()["raft_digest_last_ok_index"] != "0", 30, "a logged digest is verified")
                self.assertEqual(node.raft()["raft_digest_mismatches"], "0")
                self.assertEqual(client.call("GET", "last"), b"write")
                for prefix in ("snapshot", "log"):
                    self.assertEqual(client.call("JSON.ARRLEN", f"{prefix}:large:json", ".list"), 600)
                self.assertEqual(client.call("FCALL", "late", 1, "{b}late"), 2)
                self.assertEqual(client.call("AUTH", "early", "secret"), "OK")


if __name__ == "__main__":
    main()
