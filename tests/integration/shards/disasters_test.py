"""The operator's pages with two shards: a drill, a mistaken replacement, a loss after a move, a dead node."""

import re
import subprocess
from pathlib import Path

from tests.harness.cluster import BUILD_DIR, ROOT, Cluster, main, until
from tests.harness.shards import Deployment, shard_state
from tests.integration.shards.files_test import FilesTestCase, contents
from tests.integration.shards.monitoring_test import fetch, status

ACCEPT = "--yes_i_accept_data_loss"


class Replacements(FilesTestCase):
    def start_restored(self, name, *flags):
        """Restores shard 2 at new addresses. From now on it is self.shards[2]."""
        (file,) = self.restore(name, "--shard=2", *flags)
        return self.deployment.start_shard(2, [f"--import_rdb={file}"])

    def test_a_copy_evicts_no_running_shard_and_a_mistaken_replacement_can_be_undone(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        backed_up = self.data
        self.write({b"key:%d" % i: b"second" for i in range(100)})
        original = self.shards[2]
        copy = self.start_restored("copy")
        refused = copy.run_cli("shards", "replace", self.deployment.address_of(2), ACCEPT, seconds=60)
        self.assertIn("still serves", refused.stderr)
        self.assertEqual(shard_state(original)["phase"], "serving")

        original.nodes[0].kill()
        self.assertRegex(self.deployment.change("replace", self.deployment.address_of(2), "--dry_run"), r"8192-16383: back to 20\d\d-")
        self.deployment.change("replace", self.deployment.address_of(2), ACCEPT)
        self.assertEqual(set(contents(self.deployment).values()), {b"first", b"second"})
        self.assertEqual(contents(self.deployment).keys(), backed_up.keys())
        original.start()
        until(lambda: shard_state(original)["phase"] == "detached", 10, "the old group hears that it was replaced")

        copy.nodes[0].kill()
        self.shards[2] = original
        self.deployment.change("replace", self.deployment.address_of(2), ACCEPT)
        self.assertEqual(contents(self.deployment), self.data)

    def test_a_replacement_gets_each_slot_from_the_archive_with_its_newest_state(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        # 8192-9999 are newer in the archive of shard 1, where they have been meanwhile; 0-4095 are only there.
        self.deployment.change("move", "8192-9999", "--to", 1)
        self.write({key: b"second" if i % 2 else None for i, key in enumerate(self.shards[1].call("KEYS", "*"))})
        expiring = self.deployment.key_of(1, "expiring")
        self.deployment.call("SET", expiring, "v", "EXAT", 4_000_000_000)
        self.data[expiring.encode()] = b"v"
        self.deployment.change("move", "0-9999", "--to", 2)
        self.cli("backup", "--to", self.archive, "--shard=1")
        self.shards[2].nodes[0].kill()

        self.start_restored("own")
        refused = self.deployment.run_cli("shards", "replace", self.deployment.address_of(2), ACCEPT)
        (slots,) = re.findall(r"--shard 2 --slots ([-,\d]+\d)", refused.stderr)
        self.shards[2].nodes[0].kill()
        self.start_restored("all", f"--slots={slots}")
        report = self.deployment.change("replace", self.deployment.address_of(2), ACCEPT)
        self.assertRegex(report, "0-9999: back to .*\n  10000-16383: back to ")
        self.assertEqual(contents(self.deployment), self.data)
        self.assertEqual(self.deployment.call("EXPIRETIME", expiring), 4_000_000_000)

    def test_a_shard_that_is_newer_than_the_backup_gets_its_slots_from_the_former_single_cluster(self):
        self.start(1)
        self.cli("backup", "--to", self.archive)
        self.deployment.add(2)
        self.deployment.change("move", "0-8000", "--to", 2)
        self.shards[2].nodes[0].kill()
        self.start_restored("moved", "--slots=0-8000")
        self.deployment.change("replace", self.deployment.address_of(2), ACCEPT)
        self.assertEqual(contents(self.deployment), self.data)

    def test_the_commands_of_the_restore_drill(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        page = Path(ROOT, "docs/operating/restore-drill.md").read_text()
        script = "\n".join(re.findall(r"^\$ (.*)", page, re.MULTILINE))
        with Cluster(1) as scratch:
            script = script.replace("/backups/raftkv", self.archive).replace("127.0.0.1:7101", "%s:%d" % scratch.nodes[0].address)
            script = re.sub(r"^raftkv-server .*|^redis-cli .*", "", script, flags=re.MULTILINE)
            done = subprocess.run(["bash", "-ec", script], cwd=self.folder, env={"PATH": f"{BUILD_DIR}:/usr/bin:/bin"}, capture_output=True)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual({key: scratch.call("GET", key) for key in scratch.call("KEYS", "*")}, self.data)


class OneView(FilesTestCase):
    def test_a_shard_without_the_backup_of_the_others_is_a_warning_everywhere(self):
        self.start(1)
        self.cli("backup", "--to", self.archive)
        self.deployment.add(2)
        self.deployment.change("rebalance")
        for node in self.deployment.nodes:
            until(lambda node=node: status(node)["findings"][0]["rule"] == "shard-backup", 10, f"{node} warns")
            self.assertIsNone(status(node)["backup_age_s"])
            self.assertRegex(fetch(node, "/metrics")[1], r'shard_backup_missing\{other="2".*\} 1')
        self.assertEqual(self.deployment.run_cli("doctor").returncode, 1)
        self.cli("backup", "--to", self.archive)
        until(lambda: self.deployment.run_cli("doctor").returncode == 0, 10, "all is well")

    def test_all_nodes_show_a_dead_follower(self):
        deployment = self.enterContext(Deployment(2))
        dead = deployment.shards[2].followers()[0]
        dead.kill()

        def is_marked(node):
            listed = [entry[1] for row in node.call("CLUSTER", "SLOTS") for entry in row[2:]]
            line = next(line for line in node.call("CLUSTER", "NODES").decode().splitlines() if f":{dead.port}@" in line)
            page = status(node)
            health = {one["id"]: one["health"] for one in page["shards"][1]["nodes"]}
            shown = page["findings"][0]["severity"] == page["shards"][1].get("severity") == "warning" and health[dead.id] == "failed"
            return len(listed) == 5 and dead.port not in listed and line.split()[2] == "slave,fail" and shown

        others = [node for node in deployment.nodes if node is not dead]
        until(lambda: all(map(is_marked, others)), 10, "all agree", pause=0.1)
        self.assertRegex(status(others[0])["findings"][0]["what"], "^Shard 2 reports: .* None may be taken down")
        dead.start()
        until(lambda: all(dead.port in [entry[1] for entry in node.call("CLUSTER", "SLOTS")[1][2:]] for node in others), 20, "it is back")


if __name__ == "__main__":
    main()
