"""Every irreversible command has a dry run, which changes nothing and fails if the command would fail."""

import re
import subprocess
import unittest
from pathlib import Path

import pytest

from tests.harness.cluster import BUILD_DIR, ROOT, newest_cluster_version
from tests.harness.firewall import Firewall
from tests.harness.runbook import RunbookTestCase
from tests.harness.shards import shard_state

pytestmark = pytest.mark.long

# These only read, write keys like any client, or can be undone by another command.
HARMLESS = {"status", "doctor", "events", "put", "get", "bench", "changes list", "changes follow", "members list", "members add",
            "members promote", "members update", "transfer", "upgrade status", "shards", "shards abort", "export", "backup expect",
            "backup end", "backup list", "backup verify", "restore", "migrate status", "compare", "proxy"}


def help_of(*command):
    return subprocess.run([*command, "--help"], capture_output=True, text=True, check=True).stdout


@pytest.mark.ci
class Lists(unittest.TestCase):
    def test_each_command_is_harmless_or_has_a_documented_dry_run(self):
        cli = f"{BUILD_DIR}/raftkv-cli"
        names = set(re.findall(r"^  ([a-z]+(?: [a-z]+)?)  +\w", help_of(cli), re.MULTILINE)) - HARMLESS
        usages = {name: help_of(cli, *name.split()) for name in names}
        usages.update(re.findall(r"^  (raftkv-recover \S+) (.*)", help_of(f"{ROOT}/packaging/raftkv-recover"), re.MULTILINE))
        cells = re.findall(r"^\| (`.*?) \|", Path(ROOT, "docs/internals/shard-recovery.md").read_text(), re.MULTILINE)
        self.assertEqual(set(usages), {name.split(" --")[0] for name in re.findall("`(.*?)`", "".join(cells))})
        for name, usage in usages.items():
            self.assertIn("--dry_run", usage, name)

    def test_no_message_advises_deleting_a_data_directory(self):
        for folder in ("client", "server", "storage"):
            for file in Path(ROOT, folder).rglob("*.cc"):
                text = re.sub(r'"\s+"|// .*', "", file.read_text())
                self.assertEqual(re.findall(r"(?i)(?:delete|empty|wipe|remove) (?:its|their|the) (?:data|copied) director", text), [], file)

    def test_a_pod_with_a_failed_write_advises_keeping_the_only_copy(self):
        script = Path(ROOT, "packaging/helm/raftkv/files/run.sh").read_text().partition("\numask ")[0]
        done = subprocess.run(["sh", "-c", script.replace("/tmp/sync-failed", "/")], capture_output=True, text=True)
        self.assertRegex(done.stderr, "If other pods .* Otherwise, keep the claim")


class DryRuns(RunbookTestCase):
    def both_refused(self, command, reason):
        for flag in (" --dry_run", ""):
            self.refused(command + flag, reason)

    def test_members(self):
        self.start(1, nodes=3)
        leader, (one, other) = self.shards[1].wait_leader(), self.shards[1].followers()
        replace = f"members replace --id {one.id} --client {one.host}:{one.port} --peer {one.host}:{one.peer_port} --new_id"
        self.must(f"{replace} 4 --dry_run")
        self.must(f"members remove --id {leader.id} --dry_run")
        self.both_refused(f"{replace} {other.id}", "already a member")
        other.kill()
        self.eventually(lambda: "unresponsive" in self.must("members list"), "the leader misses the node")
        self.both_refused(f"members remove --id {one.id}", "loss of quorum")
        self.both_refused(f"{replace} 4", "loss of quorum")
        self.must(f"members remove --id {other.id}")
        self.both_refused(f"{replace} {other.id}", "cannot be reused")
        self.assertIn("keep its data until 'raftkv-cli doctor'", self.must(f"members remove --id {one.id}"))
        one.kill()
        self.shards[1].nodes = [leader]
        self.eventually(self.is_well, "the advice can be followed")
        self.both_refused(f"members remove --id {leader.id}", "last voter")

    def test_no_shard_finishes_an_upgrade_unless_all_can(self):
        def versions():
            return {shard_state(shard)["cluster_version"] for shard in self.shards.values()}

        old = 2  # the last version whose nodes have no dry run
        self.firewall = Firewall(self)
        self.start(3, flags=[f"--max_cluster_version={old}"])
        self.refused("upgrade finish --dry_run", "upgrade it first")
        for number, shard in self.shards.items():
            self.stop(number)
            shard.flags.remove(f"--max_cluster_version={old}")
            shard.start()
        self.eventually(lambda: self.cli("upgrade finish --dry_run")[0] == 0, "the shards have heard each other")
        self.firewall.block((1, 3))
        self.eventually(lambda: self.cli("upgrade finish --dry_run")[0] == 1, "the link is missed")
        self.refused("upgrade finish", "Nothing was changed")
        self.assertEqual(versions(), {old})
        self.firewall.block()
        self.must("upgrade finish")
        self.assertEqual(versions(), {newest_cluster_version()})

    @pytest.mark.ci
    def test_a_node_that_has_just_stopped_keeps_all_shards_from_finishing_an_upgrade(self):
        old = newest_cluster_version() - 1
        self.start(0, flags=[f"--max_cluster_version={old}"])
        self.sharded.start_shard(1, nodes=3)
        self.sharded.start_shard(2)
        self.sharded.create()
        for number, shard in self.shards.items():
            self.stop(number)
            shard.flags.remove(f"--max_cluster_version={old}")
            shard.start()
        self.eventually(lambda: self.cli("upgrade finish --dry_run")[0] == 0, "the shards have heard each other")
        self.shards[1].followers()[0].kill()
        self.refused("upgrade finish", "did not confirm that it runs the new release")
        self.assertEqual([shard_state(shard)["cluster_version"] for shard in self.shards.values()], [old, old])

    def test_changes(self):
        self.start(2)
        create = "changes create events --parts=2"
        first, last, notice = self.must(f"{create} --dry_run").splitlines()
        self.assertEqual(notice, "Dry run: nothing was changed.")
        self.sharded.call("SET", last, "a string")
        self.both_refused(create, "holds another type")
        self.assertNotIn(first, self.must("changes list"))
        self.sharded.call("DEL", last)
        self.must(create)
        before = self.must("changes list")
        self.must(f"{create} --only=del --replace --dry_run")
        self.assertEqual(self.must("changes delete events --all_parts --dry_run").splitlines(), [first, last, notice])
        self.both_refused("changes delete events", "--all_parts")
        self.assertEqual(self.must("changes list"), before)
