"""raftkv-recover on a machine with two shards."""

import json
import os
import subprocess
from pathlib import Path

from tests.harness.cluster import BUILD_DIR, ROOT
from tests.harness.recover import run_recover
from tests.integration.shards.files_test import FilesTestCase, contents


class Recover(FilesTestCase):
    def setUp(self):
        super().setUp()
        self.start(2)

    def recover(self, code, *args):
        done = run_recover(self.folder, self.shards, *args)
        self.assertEqual(done.returncode, code, done)
        return done.stdout + done.stderr

    def test_only_the_named_shard_is_restored(self):
        self.cli("backup", "--to", self.archive)
        self.shards[2].kill_all()
        restore = ("restore", "--from", self.archive)
        self.assertIn("Specify the shard", self.recover(2, *restore))
        self.assertIn("a machine that hosts shard 3", self.recover(2, *restore, "--shard=3"))
        self.assertIn("has a leader and a quorum", self.recover(1, "force-new-cluster", "--shard=1"))
        output = self.recover(0, *restore, "--shard", "2")
        self.assertIn("systemctl enable --now raftkv@2.", output)
        self.assertNotIn("systemctl stop raftkv.", output)
        self.shards[2].start()
        self.assertIn("only needs to join", self.recover(1, "force-new-cluster", "--shard=2"))
        self.sharded.change("replace", self.sharded.address_of(2), "--yes_i_accept_data_loss")
        self.assertEqual(contents(self.sharded), self.data)

    def test_one_command_restores_all_shards_of_a_machine(self):
        self.cli("backup", "--to", self.archive)
        restore = ("restore", "--from", self.archive, "--shard=all")
        preview = self.recover(0, *restore, "--dry_run")
        self.assertEqual((preview.count("  slots "), preview.count("systemctl")), (2, 0))
        objects = map(json.loads, run_recover(self.folder, self.shards, *restore, "--dry_run", "--json").stdout.splitlines())
        self.assertEqual([one["slots"][0]["slots"] for one in objects], ["0-8191", "8192-16383"])
        for shard in self.shards.values():
            shard.kill_all()
        self.assertIn("applies to a single shard", self.recover(2, *restore, "--before_index=5"))
        self.assertEqual(self.recover(0, *restore).count("systemctl enable"), 2)
        for shard in self.shards.values():
            shard.start()
        self.sharded.create()
        self.assertEqual(contents(self.sharded), self.data)

    def test_a_shard_that_is_newer_than_the_backup_is_disabled_and_keeps_its_data(self):
        self.cli("backup", "--to", self.archive)
        newer = self.sharded.add(3).nodes[0]
        for node in self.sharded.nodes:
            node.kill()
        restore = ("restore", "--from", self.archive, "--shard=all")
        self.assertNotIn("systemctl", self.recover(1, *restore, "--until=2001-01-01T00:00:00Z"))
        self.assertRegex(self.recover(0, *restore), "(?m)^systemctl disable --now raftkv@3")
        self.assertTrue(Path(newer.data_dir, "IDENTITY").exists())

    def test_no_node_stops_unless_all_shards_can_be_restored(self):
        archives = [one["archive"] for one in self.cli("backup", "--to", self.archive)["shards"]]
        del self.shards[2]  # it is on another machine

        def assert_refused(reason, *flags):
            output = self.recover(1, "restore", "--shard=all", "--from", *flags)
            self.assertIn(reason, output)
            self.assertNotIn("systemctl", output)

        for archive in archives:
            assert_refused("Specify the whole backup location", archive)
        assert_refused("omit --until", self.archive, "--until=2201-01-01T00:00:00Z")
        self.assertEqual(self.recover(0, "restore", "--dry_run", "--shard=all", f"--from={self.archive}").count("keys="), 1)
        (snapshot,) = Path(archives[1]).glob("snapshot-*")
        for length in (-1, 20):
            snapshot.write_bytes(snapshot.read_bytes()[:length])
            assert_refused(snapshot.name, self.archive)

    def test_the_restore_job_of_the_chart_follows_the_plan(self):
        first = self.cli("backup", "--to", self.archive)["shards"][0]["archive"]
        script = Path(ROOT, "packaging/helm/raftkv/files/restore.sh").read_text().partition("RCLONE_PASS=")[0].replace("/tmp/", "./")
        stubs = 'use_shard() { :; }; count_ready() { echo 0; }; transfer() { mv "$3" "served.${4##*:}"; }\n'
        for location, shards, files in ((first, "1", 0), (self.archive, "3", 0), (self.archive, "2", 2)):
            environment = {"PATH": f"{BUILD_DIR}:{os.environ['PATH']}", "FROM": location, "SHARDS": shards, "CLUSTER_ID": ""}
            done = subprocess.run(["sh", "-c", stubs + script], cwd=self.folder, env=environment, capture_output=True)
            self.assertEqual((done.returncode == 0, len(self.files("served"))), (files != 0, files), done.stderr)
        self.assertEqual(self.imported(self.files("served")), self.data)

    def test_a_shard_that_has_lost_its_quorum_is_forced_only_after_the_dry_run(self):
        node = self.shards[2].nodes[0]
        node.kill()
        identity = Path(node.data_dir, "IDENTITY")
        before = identity.read_bytes()
        force = ("force-new-cluster", "--shard=2", "--yes_i_accept_data_loss")
        self.recover(0, *force, "--dry_run")
        self.assertEqual(identity.read_bytes(), before)
        self.assertIn("systemctl start raftkv@2.", self.recover(0, *force))
        self.shards[2].start()
        self.sharded.change("replace", self.sharded.address_of(2), "--yes_i_accept_data_loss")
        self.assertEqual(contents(self.sharded), self.data)

    def test_the_file_of_another_shard_replaces_no_data(self):
        self.cli("export", "--out", f"{self.folder}/dump.rdb")
        self.shards[2].kill_all()
        self.assertIn("contains the data of shard 1", self.recover(1, "restore", "--shard=2", "--from", self.files("dump")[0]))
        self.shards[2].start()
        self.assertEqual(contents(self.sharded), self.data)
