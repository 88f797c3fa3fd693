"""Switching back to a superseded cluster leaves one cluster serving, and all of its backups usable under the new cluster ID."""

import datetime
import json
from pathlib import Path

import pytest

from tests.harness.background_cli import BackgroundCli
from tests.harness.runbook import RunbookTestCase

pytestmark = pytest.mark.long


def now():
    return datetime.datetime.now(datetime.UTC).isoformat()


def addresses(shards):
    return " ".join(group.node_list for group in shards.values())


class SwitchingBack(RunbookTestCase):
    def setUp(self):
        super().setUp()
        self.start(2)
        self.write(b"first")
        self.back_up()

    def supersede(self):
        """Replaces the cluster by a restored one. Returns the shards that have stopped serving."""
        original = dict(self.shards)
        for number in original:
            self.sharded.start_shard(number, [self.restore(number)])
        self.must(f"shards create --supersede --predecessor {original[1].node_list} {addresses(self.shards)}")
        for group in original.values():
            self.await_detached(group)
        return original

    def switch_back(self, original, flags=None):
        """With `flags`, the successor's nodes are gone."""
        if flags:
            for number in self.shards:
                self.stop(number)
        flags = flags or f"--supersede --predecessor {self.shards[1].node_list}"
        self.shards.update(original)
        self.assertIn("serve under a new ID", self.must(f"shards create {flags} {addresses(original)}"))

    def replace_shard_2(self):
        """Returns the replaced group, which is stopped."""
        replaced = self.shards[2]
        self.stop(2)
        self.sharded.start_shard(2, [self.restore(2)])
        self.replace(2)
        self.write(b"replaced")
        self.back_up()
        return replaced

    @pytest.mark.ci
    def test_the_serving_cluster_must_be_superseded(self):
        self.must("restore archive --shard 1 --out own.rdb")
        self.write(b"second")
        original = self.supersede()
        stopped = self.supersede()
        for flags in (
            "",
            "--supersede",
            f"--predecessor {self.shards[1].node_list}",
            "--supersede --predecessor own.rdb",
            f"--supersede --predecessor {original[1].node_list}",
            f"--supersede --predecessor {stopped[1].node_list}",
        ):
            self.refused(f"shards create {flags} {addresses(original)}", "--supersede --predecessor")
        self.refused(f"shards create {original[1].node_list}", "--supersede --predecessor")
        self.switch_back(original)
        self.assert_recovered()

    def test_a_replaced_shard_is_not_mistaken_for_its_replacement(self):
        replaced = self.replace_shard_2().start()
        self.await_detached(replaced)
        original = self.supersede()
        command = f"shards create --supersede --predecessor {self.shards[1].node_list} {addresses({**original, 2: replaced})}"
        reason = f"was replaced by the nodes at {original[2].node_list}"
        self.refused(command, reason)
        self.assertIn(reason, self.must(f"{command} --force --dry_run"))

    def test_an_earlier_time_is_restored_under_the_former_id(self):
        former_id, before_replacement = self.cluster_id, now()
        self.write(b"second")
        self.back_up()
        self.replace_shard_2()
        before_switch = now()
        original = self.supersede()
        while_superseded = now()
        self.switch_back(original)
        self.back_up()
        for name, flags in enumerate(("", f"--cluster_id {former_id}", f"--cluster_id {self.cluster_id}", "--shard 1 --slots 0-8191")):
            self.must(f"restore archive --until {before_switch} {flags} --out {name}.rdb")
        for cluster_id in (former_id, self.cluster_id):
            command = f"restore archive --until {before_replacement} --cluster_id {cluster_id}"
            self.must(f"{command} --out all-{cluster_id}.rdb")
            self.assertNotIn("not found", self.must(f"{command} --shard 2 --slots 0-16383 --out slots-{cluster_id}.rdb"))
        self.refused(f"restore archive --until {while_superseded} --out last.rdb", "--shard 2")
        self.must(f"restore archive --until {while_superseded} --out last.rdb --shard 2")

        self.must(f"restore archive --until {before_replacement} --out earlier.rdb")
        for number, file in enumerate(sorted(Path(self.folder).glob("earlier*.rdb")), 1):
            self.sharded.start_shard(number, [f"--import_rdb={file}"])
        self.must(f"shards create --supersede --predecessor {original[1].node_list} {addresses(self.shards)}")
        self.expected = dict.fromkeys(self.expected, b"first")
        self.assert_recovered()

    def test_the_new_id_selects_archives_whose_snapshots_have_the_former_id(self):
        self.switch_back(self.supersede())
        BackgroundCli(self, self.shards[1], "backup", "--to", f"{self.folder}/archive", "--follow")
        cluster_id = self.shards[1].wait_leader().raft()["raft_cluster_id"]
        self.eventually(lambda: self.cli(f"restore archive --cluster_id {cluster_id} --out now.rdb")[0] == 0, "the switch is archived")

    def test_backup_list_checks_the_serving_cluster(self):
        def back_up_and_list():
            self.back_up()
            self.assertEqual(json.loads(self.must("backup list archive --json"))["cluster_id"], self.cluster_id)
            listed = json.loads(self.must("backup list archive --shard 2 --json"))
            self.assertEqual(listed["shard_id"], self.shards[2].wait_leader().raft()["raft_shard_id"])
            self.assertNotIn(listed["archive"], listed["earlier_archives"])

        for is_gone in (False, True):
            original = self.supersede()
            back_up_and_list()
            if is_gone:
                self.must(f"restore archive --cluster_id {self.cluster_id} --shard 1 --out gone.rdb")
            self.switch_back(original, "--supersede --predecessor gone.rdb" if is_gone else None)
            back_up_and_list()

    def test_a_time_that_one_archive_has_dropped_is_refused_with_another_time(self):
        too_early = now()
        self.switch_back(self.supersede(), "--force")
        self.assert_recovered()
        self.write(b"second")
        self.back_up()  # so that the archives overlap in time
        archive = Path(self.folder, json.loads(self.must("backup list archive --shard 2 --json"))["archive"])
        min(archive.glob("snapshot-*"), key=lambda file: int(file.name.split("-")[1])).unlink()
        self.refused(f"restore archive --until {too_early} --out no.rdb", "discard later writes, use --until")

    def test_a_shard_that_is_lost_before_its_next_backup_is_imported(self):
        self.switch_back(self.supersede())
        self.stop(2)
        self.must("restore archive --shard 2 --out lost.rdb")
        restored = self.sharded.start_shard(2, [f"--import_rdb={self.folder}/lost.rdb"])
        self.refused(f"shards replace {restored.node_list} --yes_i_accept_data_loss", "raftkv-cli import")
        self.stop(2)
        self.sharded.start_shard(2)
        self.replace(2)
        self.must("import lost.rdb")
        self.assertEqual(self.read(), self.backed_up)
