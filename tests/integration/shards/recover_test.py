"""raftkv-recover on a machine with two shards."""

import json
from pathlib import Path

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
        objects = map(json.loads, self.recover(0, *restore, "--dry_run", "--json").splitlines())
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
        self.assertRegex(self.recover(0, *restore), "^systemctl disable --now raftkv@3")
        self.assertTrue(Path(newer.data_dir, "IDENTITY").exists())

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
