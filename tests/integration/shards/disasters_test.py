"""The operator's pages with two shards: a drill, a mistaken replacement, a loss after a move, a dead node."""

import datetime
import glob
import json
import re
import shutil
import subprocess
import time
from pathlib import Path
from unittest import mock

from tests.harness.cluster import BUILD_DIR, ROOT, Cluster, until
from tests.harness.firewall import Firewall
from tests.harness.shards import ShardedCluster, grant_token, shard_state
from tests.integration.shards.files_test import LIBRARY, FilesTestCase, contents, offline
from tests.integration.shards.monitoring_test import fetch, status

ACCEPT = "--yes_i_accept_data_loss"


class Replacements(FilesTestCase):
    def start_restored(self, name, *flags):
        """Restores shard 2 at new addresses. From now on it is self.shards[2]."""
        (file,) = self.restore(name, "--shard=2", *flags)
        return self.sharded.start_shard(2, [f"--import_rdb={file}"])

    def test_a_copy_evicts_no_running_shard_and_a_mistaken_replacement_can_be_undone(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        backed_up = self.data
        self.write({b"key:%d" % i: b"second" for i in range(100)})
        original = self.shards[2]
        copy = self.start_restored("copy")
        refused = copy.run_cli("shards", "replace", self.sharded.address_of(2), ACCEPT, seconds=60)
        self.assertIn("is still running, or was last seen", refused.stderr)
        self.assertEqual(shard_state(original)["phase"], "serving")

        original.nodes[0].kill()
        self.assertRegex(self.sharded.change("replace", self.sharded.address_of(2), "--dry_run"), r"8192-16383: rolled back to 20\d\d-")
        preview = self.cli("shards", "replace", self.sharded.address_of(2), "--dry_run")
        self.assertTrue(preview["dry_run"])
        self.assertEqual(preview["slots"], [{"shard": 2, "slots": "8192-16383", "data": "earlier", "time_ms": mock.ANY}])
        self.assertAlmostEqual(preview["slots"][0]["time_ms"] / 1000, time.time(), delta=300)
        self.sharded.change("replace", self.sharded.address_of(2), ACCEPT)
        self.assertEqual(set(contents(self.sharded).values()), {b"first", b"second"})
        self.assertEqual(contents(self.sharded).keys(), backed_up.keys())
        original.start()
        until(lambda: shard_state(original)["phase"] == "detached", 10, "the old group hears that it was replaced")
        listed = original.run_cli("shards", "--json")
        self.assertIn("used to belong to shard 2, but that shard was replaced. Stop", listed.stderr)
        self.assertEqual(json.loads(listed.stdout)["shards"][1]["leader"], self.sharded.address_of(2))

        copy.nodes[0].kill()
        self.shards[2] = original
        self.sharded.change("replace", self.sharded.address_of(2), ACCEPT)
        self.assertEqual(contents(self.sharded), self.data)

    def test_a_time_between_the_archives_of_a_shard_and_its_replacement_leads_to_times_that_work(self):
        self.start(2)
        self.follow()
        self.wait_archived(1, 2)
        before = self.data
        self.shards[2].nodes[0].kill()
        self.start_restored("copy")
        lost = datetime.datetime.now(datetime.UTC).isoformat()
        self.sharded.change("replace", self.sharded.address_of(2), ACCEPT)
        self.wait_archived(2)
        self.wait_archived(1)  # beyond the beginning of the replacement's archive
        self.assertRegex(offline("backup", "list", self.archive).stdout, "\nreplaced  20.* to 20")
        refused = offline("restore", self.archive, "--out", f"{self.folder}/no.rdb", "--until", lost)
        earlier, later = re.findall(r"--until '(.*?)'", refused.stderr)
        for name, moment in (("earlier", earlier), ("later", later)):
            self.assertEqual(self.imported(self.restore(name, "--until", moment)), before)

    def test_list_claims_no_time_that_needs_the_deleted_archive_of_a_removed_shard(self):
        self.start(2)
        archiver = self.follow()
        self.wait_archived(1, 2)
        (folder,) = glob.glob(f"{self.archive}/*{self.shards[2].shard_id()}")
        self.sharded.change("remove", 2)
        self.wait_archived(1)
        archiver.kill()
        shutil.rmtree(folder)
        listed = json.loads(offline("backup", "list", self.archive, "--json").stdout)
        (common,) = listed["common_periods"]
        self.assertGreater(common["first"], listed["shards"][0]["periods"][0]["first"]["time"])
        self.assertEqual(self.imported(self.restore("first", "--until", common["first"])), self.data)

    def test_a_shard_that_was_removed_by_force_is_told_how_to_be_added_again(self):
        self.start(1)
        removed = self.sharded.add(2)
        node = removed.nodes[0]
        node.kill()
        self.sharded.change("remove", 2, "--force")
        removed.start()
        until(lambda: shard_state(removed)["phase"] == "detached", 10, "it hears that it was removed")
        until(lambda: re.search("To reuse a removed shard.*shards add", str(status(node)["findings"])), 10, "fitting advice")
        self.assertIn("that shard was removed", removed.run_cli("shards").stderr)

    def test_shards_add_says_what_to_do_with_a_restored_shard(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        original = self.shards[2]
        copy = self.start_restored("copy")
        address = self.sharded.address_of(2)
        self.assertIn(f"shards replace {address} --dry_run", self.sharded.run_cli("shards", "add", address).stderr)
        self.shards[2] = original
        self.sharded.change("remove", 2)
        self.shards[2] = copy
        refusal = self.sharded.run_cli("shards", "add", address).stderr
        self.assertIn("raftkv-server --set_data_aside", refusal)
        saved = offline(*re.search(r"raftkv-cli (export .*) FILE', and", refusal)[1].split(), f"{self.folder}/saved.rdb")
        self.assertEqual(saved.returncode, 0, saved.stderr)
        node = copy.nodes[0]
        node.terminate()
        copy.flags[:] = [flag for flag in copy.flags if not flag.startswith("--import_rdb")]
        subprocess.run([*node.arguments(), "--set_data_aside"], check=True, capture_output=True)
        copy.start()
        self.sharded.change("add", address, "--force")
        self.assertGreater(self.cli("import", f"{self.folder}/saved.rdb")["imported"], 0)

    def test_a_replacement_gets_each_slot_from_the_archive_with_its_newest_state(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        # 8192-9999 are newer in the archive of shard 1, where they have been meanwhile; 0-4095 are only there.
        self.sharded.change("move", "8192-9999", "--to", 1)
        self.write({key: b"second" if i % 2 else None for i, key in enumerate(self.shards[1].call("KEYS", "*"))})
        expiring = self.sharded.key_of(1, "expiring")
        self.sharded.call("SET", expiring, "v", "EXAT", 4_000_000_000)
        self.data[expiring.encode()] = b"v"
        self.sharded.change("move", "0-9999", "--to", 2)
        self.cli("backup", "--to", self.archive, "--shard=1")
        self.shards[2].nodes[0].kill()

        self.start_restored("own")
        refused = self.sharded.run_cli("shards", "replace", self.sharded.address_of(2), ACCEPT)
        (slots,) = re.findall(r"--shard 2 --slots ([-,\d]+\d)", refused.stderr)
        self.shards[2].nodes[0].kill()
        self.start_restored("all", f"--slots={slots}")
        report = self.sharded.change("replace", self.sharded.address_of(2), ACCEPT)
        self.assertRegex(report, "0-9999: rolled back to .*\n  10000-16383: rolled back to ")
        self.assertEqual(contents(self.sharded), self.data)
        self.assertEqual(self.sharded.call("EXPIRETIME", expiring), 4_000_000_000)

    def test_a_shard_that_is_newer_than_the_backup_gets_its_slots_from_the_former_single_cluster(self):
        self.start(1)
        self.cli("backup", "--to", self.archive)
        self.sharded.add(2)
        self.sharded.change("move", "0-8000", "--to", 2)
        self.shards[2].nodes[0].kill()
        self.start_restored("moved", "--slots=0-8000")
        self.sharded.change("replace", self.sharded.address_of(2), ACCEPT)
        self.assertEqual(contents(self.sharded), self.data)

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


class Losses(FilesTestCase):
    def age_a_backup(self, *flags):
        """Afterwards --keep=1s needs nothing from before this call."""
        self.cli("backup", "--to", self.archive, *flags)
        begun = time.monotonic()
        until(lambda: time.monotonic() > begun + 2, 10, "the snapshot is older than the period", pause=0.1)

    def test_keep_removes_nothing_while_moved_keys_have_no_other_backup(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.sharded.change("move", "0-4095", "--to", 2)
        self.age_a_backup("--shard=1")
        keep = ("backup", "--to", self.archive, "--keep=1s", "--shard=1")
        self.assertIn("shard 2 has not been backed up since it received slots", self.sharded.run_cli(*keep).stderr)
        preview = self.cli(*keep, "--dry_run")
        self.assertIn("not been backed up since", preview["obstacle"])
        self.assertGreater(preview["removed_files"], 0)
        self.cli("backup", "--to", f"{self.folder}/temporary", "--shard=2", "--max_age=none")
        self.assertIn("shard 2 has not been backed up since it received slots", self.sharded.run_cli(*keep).stderr)
        self.shards[2].nodes[0].kill()
        self.assertIn("shard 2 is unreachable", self.sharded.run_cli(*keep).stderr)
        moved = self.restore("moved", "--shard=2", "--slots=0-4095,8192-16383")
        self.shards[2].start()
        self.assertEqual(self.imported(moved).keys(), set(self.shards[2].call("KEYS", "*")))
        self.cli("backup", "--to", self.archive, "--shard=2")
        self.assertGreater(self.cli(*keep)["removed_files"], 0)

    def test_a_shard_and_its_backup_stay_until_its_last_handoff_has_arrived(self):
        firewall = Firewall(self)
        self.start(3, prepare=firewall.protect)
        source, target = self.shards[3], self.shards[2]
        key = self.sharded.key_of(3, "moved")
        self.age_a_backup()
        slots = next(shard["ranges"] for shard in status(source.nodes[0])["shards"] if shard["number"] == 3)
        epoch = source.call("RAFT.SHARD", "FENCE", slots)
        self.assertEqual(target.call("RAFT.SHARD", "LEARN", shard_state(source)["record"].split("\n", 1)[1]), "OK")
        self.assertEqual(target.call("RAFT.SHARD", "IMPORT", "token", slots, epoch), "OK")

        link = self.enterContext(source.nodes[0].connect())
        link.send("PSYNC", "?", -1, "SLOTS", slots)
        replication_id = next(value for kind, value in iter(link.read, None) if kind == "BEGIN")
        firewall.block((3, 2))
        offset = source.call("RAFT.SHARD", "PAUSE", 1000)
        self.assertEqual(source.call("RAFT.SHARD", "HANDOFF", slots, epoch, 2, grant_token(target), replication_id, offset), "OK")

        refused = self.sharded.run_cli("shards", "remove", "3", "--patience_s=1", "--dry_run")
        self.assertIn("has not been notified of the last handoff from shard 3", refused.stderr)
        kept = self.sharded.run_cli("backup", "--to", self.archive, "--keep=1s", "--shard=3")
        self.assertIn("while slots are moving between shards", kept.stderr)
        for command in (["shards"], ["shards", "rebalance"]):
            self.assertRegex(self.sharded.run_cli(*command, "--timeout_ms=3000").stderr, "served by no shard|have no owner")
        firewall.block()
        self.sharded.change("remove", 3)
        source.nodes[0].kill()
        self.assertEqual(target.call("SET", key, "served"), "OK")

    def test_a_dry_run_of_keep_names_the_new_beginning_of_each_archive(self):
        self.start(2)
        self.cli("backup", "--to", self.archive)
        self.age_a_backup()
        files = glob.glob(f"{self.archive}/*/*")
        keep = ("backup", "--to", self.archive, "--keep=1s")
        self.assertRegex(self.sharded.run_cli(*keep, "--dry_run").stdout, "shard 2: .* slots 8192-16383 would (still )?start at 20")
        previews = self.cli(*keep, "--dry_run", "--follow")["shards"]
        self.assertEqual(glob.glob(f"{self.archive}/*/*"), files)
        for preview, done in zip(previews, self.cli(*keep)["shards"], strict=True):
            self.assertLess(preview["begins_ms"], preview["would_begin_ms"])
            self.assertEqual(preview["removed_files"], done["removed_files"])

    def test_an_import_brings_back_only_the_selected_keys(self):
        self.start(2)
        other = self.sharded.key_of(1)
        client = self.enterContext(self.shards[1].wait_leader().connect())
        self.assertEqual(client.pipeline([("SELECT", 3), ("SET", other, "v"), ("FUNCTION", "LOAD", LIBRARY)]), ["OK", "OK", b"greetings"])
        self.cli("export", "--out", f"{self.folder}/dump.rdb")
        self.write(dict.fromkeys(self.data))
        self.assertEqual(client.pipeline([("DEL", other), ("FUNCTION", "FLUSH")]), [1, "OK"])
        command = ("import", *self.files("dump"))
        self.assertIn("select none of the keys", self.sharded.run_cli(*command, "--match=key:*", "--database=3").stderr)
        self.assertEqual(self.cli(*command, "--database=0", "--dry_run")["keys"], 100)
        self.cli(*command, "--match=key:[12]", "--match=*99")
        self.assertIsNone(client.call("GET", other))
        self.cli(*command, "--database=3")
        self.assertEqual(client.pipeline([("GET", other), ("FUNCTION", "LIST")]), [b"v", []])
        self.assertCountEqual(contents(self.sharded), [b"key:1", b"key:2", b"key:99"])

    def test_a_dry_run_of_import_names_what_would_be_overwritten(self):
        self.start(2)
        self.write({b"large": b"x" * (5 << 20)})
        self.shards[1].call("FUNCTION", "LOAD", LIBRARY)
        self.cli("export", "--out", f"{self.folder}/dump.rdb")
        self.write({b"key:1": b"second", b"key:2": None, b"large": b"y"})
        self.shards[1].call("FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("hello", "bye"))
        dry_run = ("import", *self.files("dump"), "--replace", "--dry_run")
        self.assertIn("Of 101 keys to import, 2 would be overwritten", self.sharded.run_cli(*dry_run).stdout)
        preview = self.cli(*dry_run)
        self.assertEqual((preview["existing"], preview["libraries_existing"]), (2, [mock.ANY]))
        self.assertIn("key:1", str(preview["some_existing"]))
        self.assertFalse(preview["may_evict"])
        self.shards[1].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        self.assertIn("other keys would be evicted", self.sharded.run_cli(*dry_run).stdout)
        self.assertEqual(contents(self.sharded), self.data)
        self.assertEqual(self.shards[1].call("FCALL", "greet", 0), b"bye")


class OneView(FilesTestCase):
    def test_only_the_silent_shard_is_unhealthy(self):
        self.start(3)
        self.shards[3].nodes[0].kill()
        for number in (1, 2):
            node = self.shards[number].nodes[0]
            until(lambda node=node: status(node)["findings"][0]["rule"] == "shard-silent", 20, f"{node} misses shard 3", pause=0.1)
        until(lambda: all(shard["problem"] for shard in status(node)["shards"][:2]), 10, "both summaries name it", pause=0.1)
        healthy = re.compile(r'shard_healthy\{other="(\d)".*\} (\d)')
        until(lambda: dict(healthy.findall(fetch(node, "/metrics")[1])) == {"1": "1", "2": "1", "3": "0"}, 20, "the metric", pause=0.1)

    def test_a_shard_without_the_backup_of_the_others_is_a_warning_everywhere(self):
        self.start(1)
        self.cli("backup", "--to", self.archive)
        self.sharded.add(2)
        self.sharded.change("rebalance")
        for node in self.sharded.nodes:
            until(lambda node=node: status(node)["findings"][0]["rule"] == "shard-backup", 10, f"{node} warns")
            self.assertIsNone(status(node)["backup_age_s"])
            self.assertRegex(fetch(node, "/metrics")[1], r'shard_backup_missing\{other="2".*\} 1')
        self.assertEqual(self.sharded.run_cli("doctor").returncode, 1)
        self.cli("backup", "--to", self.archive)
        until(lambda: self.sharded.run_cli("doctor").returncode == 0, 10, "all is well")

    def test_all_nodes_show_a_dead_follower(self):
        sharded = self.enterContext(ShardedCluster(2))
        dead = sharded.shards[2].followers()[0]
        dead.kill()

        def is_marked(node):
            listed = [entry[1] for row in node.call("CLUSTER", "SLOTS") for entry in row[2:]]
            line = next(line for line in node.call("CLUSTER", "NODES").decode().splitlines() if f":{dead.port}@" in line)
            page = status(node)
            health = {one["id"]: one["health"] for one in page["shards"][1]["nodes"]}
            shown = page["findings"][0]["severity"] == page["shards"][1].get("severity") == "warning" and health[dead.id] == "failed"
            return len(listed) == 5 and dead.port not in listed and line.split()[2] == "slave,fail" and shown

        others = [node for node in sharded.nodes if node is not dead]
        until(lambda: all(map(is_marked, others)), 10, "all agree", pause=0.1)
        # On a busy machine, a warning about a starved node may come first for a while.
        headline = "Shard 2 reports: .* In shard 1, .* Do not stop any node"
        until(lambda: re.match(headline, status(others[0])["findings"][0]["what"]), 20, headline, pause=0.5)
        dead.start()
        until(lambda: all(dead.port in [entry[1] for entry in node.call("CLUSTER", "SLOTS")[1][2:]] for node in others), 20, "it is back")
