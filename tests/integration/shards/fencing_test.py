"""Conflicts between shards are reported, dry runs predict failures, and the printed advice keeps the only copy of a key."""

import glob
import os
import re
import shutil
import socket
import subprocess
from unittest import mock, skipUnless

import pytest

from tests.harness.background_cli import BackgroundCli
from tests.harness.firewall import Firewall, shut_down
from tests.harness.runbook import RunbookTestCase, keys_in
from tests.harness.shards import ShardedCluster, shard_state
from tests.harness.wire import moved_to
from tests.integration.shards.monitoring_test import fetch, status

pytestmark = pytest.mark.long


class Conflicts(RunbookTestCase):
    def test_a_drill_with_the_secret_of_production_is_reported_by_both_and_stops_nothing(self):
        self.start(2, nodes=2)
        self.write(b"first")
        self.back_up()
        production = dict(self.shards)
        for number in production:
            self.sharded.start_shard(number, [self.restore(number)], nodes=1)
        self.refused("shards move 0-99 --to 2", "was restored and has not joined")
        self.refused("doctor", "never in a drill")
        self.change("create", 1, 2)
        for node in (node for group in self.groups for node in group.nodes):
            self.eventually(lambda node=node: status(node)["findings"][0]["rule"] == "slot-conflict", f"{node} reports it")
            self.eventually(lambda node=node: any(line.startswith("raftkv_shard_slot_conflict") and line.endswith(" 1")
                                                  for line in fetch(node, "/metrics")[1].splitlines()), "the metric")
        self.refused(f"shards create --supersede {self.sharded.address_of(1)}", "created without --supersede")
        self.refused(f"shards --nodes {production[1].node_list}", "two owners")
        self.refused("doctor", "Another cluster is serving the same slots")
        for number in production:
            self.stop(number)
        self.shards.update(production)
        self.assert_recovered()

    def test_switching_back_to_a_superseded_cluster_stops_its_successor(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        original = dict(self.shards)
        for number in original:
            self.sharded.start_shard(number, [self.restore(number)])
        restored = dict(self.shards)
        for winner, loser in ((restored, original), (original, restored)):
            self.shards.update(winner)
            self.change(f"create --supersede --predecessor {loser[1].node_list}", 1, 2)
            for group in loser.values():
                self.await_detached(group)
        self.assert_recovered()
        self.refused(f"shards --nodes {restored[1].node_list}", "superseded")
        self.refused(f"shards create --predecessor missing.rdb {self.sharded.address_of(1)}", "missing.rdb: No such file")

    def test_a_drill_with_its_own_secret_does_not_disturb_production(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        with ShardedCluster(0, nodes=1) as drill:
            for number in self.shards:
                drill.start_shard(number, [self.restore(number)])
            drill.create()
            self.eventually(lambda: "could not connect" in drill.nodes[0].log_tail(), "the drill has called production")
            self.assert_recovered()

    @pytest.mark.ci
    def test_a_shard_that_lost_only_writes_stops_and_serves_again_with_its_current_disks(self):
        self.start(2)
        self.copy_disks(2)
        self.write(b"first")
        self.assertEqual(self.shards[1].call("ACL", "SETUSER", "later"), "OK")  # so shard 1 has heard shard 2 since
        self.shards[1].nodes[0].pause()
        self.swap_disks(2)
        for _ in range(5):  # elections of the copy
            self.stop(2)
            self.shards[2].start()
        self.shards[1].nodes[0].resume()
        self.await_detached(self.shards[2])
        self.eventually(lambda: "has suspended itself" in self.shards[2].nodes[0].log_tail(), "the log has the reason")
        for command in ("doctor", "shards", "backup --to archive"):
            self.refused(command, "shard 2")
        self.swap_disks(2)
        self.assert_recovered()

    def test_a_removed_shard_does_not_stop_the_next_cluster_that_it_joins(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        self.start_afresh(2)
        for restarts in (1, 0):  # so the first cluster has the higher term
            self.start_afresh(1, self.restore(1))
            self.change("create --force", 1)
            for _ in range(restarts):
                self.stop(1)
                self.shards[1].start()
            self.change("add --force", 2)
            self.must("shards remove 2")
        self.assertEqual(shard_state(self.shards[1])["phase"], "single")

    @pytest.mark.ci
    def test_a_backup_that_predates_sharding_supersedes_the_cluster_that_the_operator_names(self):
        self.start(1)
        self.write(b"first")
        self.must("backup --to archive")
        self.sharded.add(2)
        self.must("shards rebalance")
        del self.shards[2]
        self.sharded.start_shard(1, [self.restore(1), "--wait_to_join"])
        self.change("create --supersede", 1)
        self.assert_recovered()

    @pytest.mark.ci
    def test_a_shard_that_is_newer_than_the_backup_is_found_through_stopped_shards(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        files = {number: self.restore(number) for number in self.shards}
        self.sharded.add(3)
        self.must("shards move 0-999 --to 3")
        self.stop(3)
        newer, old = self.shards.pop(3), list(self.shards.values())
        # Only the first restore receives the answers that the old shards send while they still serve.
        for is_first in (True, False):
            for number, file in files.items():
                if not is_first:
                    self.stop(number)
                self.sharded.start_shard(number, [file])
            self.change("create --supersede", 1, 2)
            for group in old:
                self.await_detached(group)
        self.await_detached(newer.start())
        self.assert_recovered()

    def test_a_shard_that_is_newer_than_the_backup_is_found_through_shards_without_a_quorum(self):
        self.start(2, nodes=2)
        self.write(b"first")
        self.back_up()
        self.sharded.add(3)
        self.must("shards move 0-999 --to 3")
        newer = self.shards.pop(3)
        for number, shard in list(self.shards.items()):
            shard.wait_leader().kill()
            self.groups.remove(shard)
            self.sharded.start_shard(number, [self.restore(number)])
        self.change("create --supersede", 1, 2)
        self.await_detached(newer)
        self.assert_recovered()

    def test_a_second_restore_supersedes_the_first_one_which_returns_after_a_restart(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        files = {number: self.restore(number) for number in self.shards}
        for flag in ("", "--predecessor old.rdb"):
            if flag:
                self.must("backup --to later")
                self.must("restore later --shard 1 --out old.rdb")
            old = list(self.shards.values())
            for number, file in files.items():
                self.stop(number)
                self.sharded.start_shard(number, [file])
            self.change(f"create --supersede {flag}", 1, 2)
        for number, shard in self.shards.items():
            self.stop(number)
            shard.start()
        for group in (*old, self.groups[0]):
            self.await_detached(group.start())
        self.assert_recovered()

    def test_the_backup_of_a_single_shard_keeps_its_predecessors(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        self.stop(2)
        old = self.shards.pop(2)
        self.start_afresh(1, self.restore(1))
        self.change("create --force --supersede", 1)
        shutil.rmtree(f"{self.folder}/archive")
        self.must("backup --to archive")
        self.stop(1)
        self.assertIn("shards create", self.must("restore archive --out single.rdb"))
        self.sharded.start_shard(1, [f"--import_rdb={self.folder}/single.rdb"])
        self.must(f"shards create --supersede {self.sharded.address_of(1)}")
        self.await_detached(old.start())
        self.assertEqual(int(old.nodes[0].raft()["raft_shard_outdated"]), 1)
        self.assertEqual(self.read(), self.expected)

    def test_a_copy_can_forget_its_predecessor_and_supersede_it_later(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        for number in (1, 2):
            self.sharded.start_shard(number, [self.restore(number)])
        self.change("create", 1, 2)
        self.eventually(lambda: self.cli("shards")[0] == 1, "the conflict is reported")
        self.change("create --forget_predecessors", 1, 2)
        self.eventually(lambda: self.cli("shards")[0] == 0, "the conflict ends")
        self.assertEqual(self.most_grants(), 2)
        self.change("create --supersede", 1, 2)
        self.assert_recovered()

    @pytest.mark.ci
    def test_an_empty_shard_1_that_waits_to_join_takes_no_write(self):
        self.start(2, flags=["--wait_to_join"])
        self.write(b"first")
        self.stop(1)
        self.assertEqual(self.sharded.start_shard(1).nodes[0].call("SET", "k", 1).code, "CLUSTERDOWN")
        self.refused(f"shards create --forget_predecessors {self.sharded.address_of(1)}", "cannot form a cluster on its own")
        self.seed = 2
        self.replace(1)
        self.assert_recovered()


@pytest.mark.ci
class Superseding(RunbookTestCase):
    def start_copy(self, *flags):
        """Returns the original shards, and the command that supersedes them without naming them."""
        self.start(2, flags=list(flags))
        self.write(b"first")
        self.back_up()
        original = dict(self.shards)
        copies = [self.sharded.start_shard(number, [self.restore(number)]) for number in original]
        return original, "shards create --supersede " + " ".join(group.node_list for group in copies)

    def test_a_serving_cluster_stops_only_if_it_is_named_and_then_says_how_to_revive_it(self):
        original, create = self.start_copy()
        self.assertNotIn(original[2].node_list, self.cli("shards")[1])
        self.refused(f"{create} --force", "add --predecessor")
        create += f" --predecessor {self.cluster_id}"
        summary = self.must(f"{create} --dry_run").splitlines()[:-1]
        self.assertIn(f"  shard 2 stops serving: {original[2].node_list}", summary)
        self.assertEqual(self.must(create).splitlines()[:-1], summary)
        self.assertEqual([shard_state(group)["phase"] for group in original.values()], ["detached"] * 2)
        self.must(create)
        self.must(create.replace(self.cluster_id, original[1].node_list))

        original[1].kill_all()
        original[1].start()
        advice = f"(?s)superseded by cluster .*{self.sharded.address_of(2)}.*first stop.*shards create --force"
        self.eventually(lambda: re.search(advice, self.cli(f"doctor --nodes {original[1].node_list}")[1]), "a restarted node names the cause")
        self.refused(f"export --out old.rdb --nodes {original[1].node_list}", "restored or outdated")
        for number in original:
            self.stop(number)
        self.shards.update(original)
        self.change("create --force", 1, 2)
        self.assertEqual(self.read(), self.expected)

    def test_the_cause_is_stored_from_cluster_version_4(self):
        original, create = self.start_copy()
        self.must(f"{create} --predecessor {self.cluster_id}")
        advice = f"(?s)superseded by cluster .*{self.sharded.address_of(2)}.*first stop.*shards create --force"
        original[2].call("SAVE")  # shard 1 replays its log instead
        for group in self.groups:
            group.nodes[0].kill()
        for group in original.values():
            self.await_detached(group.start())
            self.assertIn("\nsuspension superseded it ", shard_state(group)["record"])
            self.eventually(lambda node=group.nodes[0]: any(re.search(advice, one["what"] + one["advice"]) for one in status(node)["findings"]),
                            "the node names the cause")

    def test_the_cause_is_not_stored_while_a_rollback_is_possible(self):
        original, create = self.start_copy("--max_cluster_version=3")
        self.must(f"{create} --predecessor {self.cluster_id}")
        self.assertNotIn("suspension", shard_state(original[1])["record"])

    def test_a_stalled_cluster_is_not_mistaken_for_a_stopped_one(self):
        original, create = self.start_copy()
        for group in original.values():
            group.nodes[0].pause()
        self.refused(f"{create} --force", "may be running")
        self.refused(f"{create} --predecessor {self.cluster_id}", "cannot confirm")
        self.assertIn("accepts connections", self.cli(f"doctor --tls --insecure --nodes {original[1].node_list}")[1], "a stalled handshake")
        for group in original.values():
            group.nodes[0].resume()

    def test_a_cluster_is_found_by_its_peer_ports(self):
        original, create = self.start_copy()
        for group in original.values():
            group.nodes[0].kill()
        node = original[1].nodes[0]
        with socket.create_server((node.host, node.peer_port)):
            self.refused(f"{create} --force", f"may be running at {original[1].node_list}")

    def test_a_rerun_checks_the_old_cluster_again(self):
        self.firewall = Firewall(self)
        original, create = self.start_copy()
        for group in original.values():
            group.nodes[0].kill()
            self.firewall.numbers[group.nodes[0]] = 9
            shut_down(self.firewall.listeners[group.nodes[0]])
        self.firewall.block((9, 1), (9, 2))
        named = f"{create} --predecessor {self.cluster_id}"
        for command in (create, create, named):
            self.assertIn("keep them stopped", self.must(command))
        original[1].start()
        self.refused(create, f"is serving at {original[1].node_list}")
        self.refused(named, "could not stop the old one")

    def test_a_firewall_fails_the_command_and_a_stopped_shard_does_not(self):
        self.firewall = Firewall(self)
        original, create = self.start_copy()
        create += f" --predecessor {original[1].node_list}"
        self.firewall.numbers[original[2].nodes[0]] = 9
        self.firewall.block((1, 9), (9, 1))
        self.refused(create, "could not stop the old one")
        self.assertEqual([shard_state(group)["phase"] for group in self.groups], ["serving"] * 2 + ["detached"] * 2)
        original[2].nodes[0].kill()
        shut_down(self.firewall.listeners[original[2].nodes[0]])
        self.assertIn(f"keep them stopped: {original[2].node_list}", self.must(create))
        self.assertEqual(self.most_grants(), 1)


class CopyAtAnotherAddress(RunbookTestCase):
    def setUp(self):
        super().setUp()
        self.start(2)
        self.write(b"first")
        self.original = self.shards[2]
        self.copy = self.sharded.start_shard(2)
        self.stop(2)
        self.shards[2] = self.original
        self.eventually(lambda: self.cli("doctor")[0] == 0, "the shards have settled")
        source, target = self.original.nodes[0], self.copy.nodes[0]
        shutil.rmtree(target.data_dir)
        source.pause()
        subprocess.run(["cp", "-a", "--sparse=always", source.data_dir, target.data_dir], check=True)
        source.resume()

    def outdate_the_copy(self):
        self.write(b"second")
        self.assertEqual(self.shards[1].call("ACL", "SETUSER", "later"), "OK")  # so shard 1 has heard shard 2 since

    def assert_the_original_prevails(self):
        self.await_detached(self.copy)
        self.copy.nodes[0].kill()
        self.assertEqual(moved_to(self.shards[1].nodes[0].call("GET", keys_in("8192-16383")[0])), self.original.nodes[0].address)
        self.stop(2)
        self.original.start()
        self.assert_recovered()

    def test_a_stale_copy_stops(self):
        self.outdate_the_copy()
        self.copy.nodes[0].start()
        self.assert_the_original_prevails()

    def test_a_stale_copy_stops_while_the_original_is_down(self):
        self.outdate_the_copy()
        self.stop(2)
        self.eventually(lambda: "shard-" in str([each["rule"] for each in status(self.shards[1].nodes[0])["findings"]]), "shard 2 is silent")
        self.copy.nodes[0].start()
        self.assert_the_original_prevails()

    def test_a_current_copy_is_reported_and_stops_once_the_original_commits(self):
        self.copy.nodes[0].start()
        self.eventually(lambda: "A second copy of shard 2" in self.cli("doctor")[1], "the conflict is reported")
        self.eventually(lambda: self.cli("shards")[0] == 1, "the periodic health summary has it, too")
        self.outdate_the_copy()
        self.assert_the_original_prevails()


class DryRuns(RunbookTestCase):
    @pytest.mark.ci
    def test_a_shard_1_that_others_expect_does_not_become_a_cluster(self):
        self.start(1)
        self.write(b"first")
        self.must("backup --to archive")
        self.sharded.add(2)
        self.must("shards rebalance")
        self.start_afresh(1, self.restore(1), "--wait_to_join")
        self.eventually(lambda: f"shard 2 at {self.sharded.address_of(2)}" in self.cli("doctor")[1], "the doctor names the sender")
        self.refused(f"shards create {self.sharded.address_of(1)} --dry_run", "other shards expect")

    def test_a_restore_that_cannot_record_its_predecessor_warns(self):
        self.start(2, flags=["--max_cluster_version=2"])
        self.must("backup --to archive")
        nodes = [self.sharded.start_shard(number, [self.restore(number)]).node_list for number in (1, 2)]
        self.assertIn("stop all old nodes", self.must(f"shards create {' '.join(nodes)} --dry_run"))

    @skipUnless("RAFTKV_SERVER_1_1" in os.environ, "RAFTKV_SERVER_1_1 must name the server of release 1.1")
    def test_a_dry_run_that_an_old_leader_lacks_is_explained(self):
        with mock.patch("tests.harness.cluster.SERVER", os.environ["RAFTKV_SERVER_1_1"]):
            self.start(2)
        self.refused("changes create events --parts=2 --dry_run", "release 1.2 or later")

    def test_a_move_needs_its_link_and_shard_1(self):
        self.firewall = Firewall(self)
        self.start(3)
        move = "shards move 6000 --to 3 --dry_run"
        self.must(move)
        for link in ((2, 3), (3, 1)):
            self.firewall.block(link)
            self.refused(move, f"receives no messages from shard {link[0]}")
        self.stop(1)
        self.seed = 2
        self.refused(move, "shard 1")

    def test_an_abort_does_not_need_the_links_of_other_shards(self):
        self.firewall = Firewall(self)
        self.start(3)
        epoch = self.shards[1].call("RAFT.SHARD", "FENCE", 0)
        self.eventually(lambda: self.shards[2].call("RAFT.SHARD", "IMPORT", "mover", 0, epoch) == "OK", "shard 2 imports")
        self.firewall.block((1, 3))
        self.refused("shards abort", "shard 3")  # which cannot be told of the result
        self.assertEqual(self.sharded.listing()[2]["importing"], "")

    @pytest.mark.ci
    def test_a_replacement_does_not_wait_for_the_lost_shard(self):
        self.start(2)
        self.stop(2)
        done = self.sharded.run_cli("shards", "replace", self.sharded.start_shard(2).node_list, "--dry_run", "--timeout_ms=3600000")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_adding_a_shard_needs_only_shard_1(self):
        self.start(2)
        self.stop(2)
        self.assertIn("Warning: shard 2", self.must(f"shards add {self.sharded.start_shard(3).node_list}"))

    @pytest.mark.ci
    def test_a_replacement_that_lacks_a_rule_with_a_hash_tag_is_refused(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        without_rule = self.restore(2)
        self.must("changes create {a}changes --prefix={a}")
        self.eventually(lambda: "\nrules " in shard_state(self.shards[1])["record"], "shard 1 has the checksum")
        self.back_up()
        self.start_afresh(2, without_rule)
        replace = f"shards replace {self.sharded.address_of(2)} --yes_i_accept_data_loss"
        self.refused(replace, "change stream rules of shard 2 differ")
        self.start_afresh(2, self.restore(2))
        self.must(replace)

    def test_a_replacement_with_a_higher_cluster_version_is_refused(self):
        self.start(2, flags=["--max_cluster_version=2"])
        self.shards[2].flags.remove("--max_cluster_version=2")
        self.start_afresh(2)
        self.refused(f"shards replace {self.sharded.address_of(2)} --yes_i_accept_data_loss", "max_cluster_version = 2")

    def test_a_backup_is_not_taken_for_a_client_that_uses_dbsize(self):
        self.start(1)
        self.must("backup --to archive")
        add = f"shards add {self.sharded.start_shard(2).node_list} --dry_run"
        self.assertNotIn("DBSIZE", self.must(add))
        self.shards[1].call("DBSIZE")
        self.assertIn("DBSIZE", self.must(add))


class Advice(RunbookTestCase):
    @pytest.mark.ci
    def test_a_survivor_that_missed_a_move_keeps_its_newer_keys(self):
        self.start(2, nodes=3)
        self.write(b"first")
        self.back_up()
        self.write(b"second")
        survivor = self.shards[2].followers()[0]
        self.shards[2].wait_caught_up(survivor)
        survivor.kill()
        self.must("shards move 0-2999 --to 2")
        self.force(2, survivor)
        self.replace(2)
        self.expected.update(dict.fromkeys(keys_in("0-2999"), b"first"))
        self.assert_recovered()

    @pytest.mark.ci
    def test_an_undone_replacement_first_saves_the_keys_of_moved_slots(self):
        self.start(2)
        self.write(b"first")
        old, everything = self.shards[2], dict(self.expected)
        self.stop(2)
        self.sharded.start_shard(2)
        self.replace(2)
        self.must("shards move 12288-16383 --to 1")
        self.stop(2)
        self.shards[2] = old.start()
        self.await_detached(old)
        self.replace(2)
        self.assertIn("12288-16383: owned by another shard", self.transcript)
        self.must("import saved.rdb --replace")
        self.assertEqual(self.read(), everything)

    @pytest.mark.ci
    def test_a_subdirectory_does_not_prove_that_moved_keys_are_lost(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        self.must("shards move 0-4095 --to 2")
        self.assertIn("no usable archive of shard 1", self.must(f"restore archive/*{self.shards[2].shard_id()} --shard 2 --slots 0-4095,8192-16383 --out part.rdb"))
        self.start_afresh(2, f"--import_rdb={self.folder}/part.rdb")
        self.replace(2)
        self.assertEqual(self.read(), self.backed_up)

    @pytest.mark.ci
    def test_slots_that_no_archive_has_are_not_searched_for_twice(self):
        self.start(2)
        self.write(b"first")
        self.back_up()
        self.must("shards move 0-4095 --to 2")
        shutil.rmtree(*glob.glob(f"{self.folder}/archive/*{self.shards[2].shard_id()}"))
        self.start_afresh(2, self.restore(2, "--slots 0-4095,8192-16383"))
        self.assertNotIn("no record of receiving", self.cli(f"shards replace {self.sharded.address_of(2)} --dry_run")[1])
        self.replace(2)
        self.assertEqual(self.read(), self.backed_up | dict.fromkeys(keys_in("8192-16383")))

    @pytest.mark.ci
    def test_a_shard_that_was_backed_up_alone_gets_only_its_planned_slots(self):
        self.start(2)
        self.write(b"first")
        self.must("shards remove 2")
        self.stop(2)
        del self.shards[2]
        self.must("backup --to archive")
        self.sharded.add(3)
        self.must("shards move 0-4095 --to 3")
        self.must("backup --to later")
        shutil.move(*glob.glob(f"{self.folder}/later/*{self.shards[3].shard_id()}"), f"{self.folder}/archive")
        self.assertIn("shard 1: 12288 slots", self.must("restore archive --plan"))
        self.assertIn("4096-16383", self.must("restore archive --shard 1 --out one.rdb"))

    def test_one_shard_without_any_copy_does_not_block_the_others(self):
        self.start(3)
        self.write(b"first")
        for number in (1, 2):
            self.force(number)
        self.start_afresh(3)
        self.change("create", 1, 2, 3)
        self.assertEqual([key for key, value in self.expected.items() if value is None], keys_in("10922-16383"))
        self.assertIn("slots 10922 16383 3", shard_state(self.shards[1])["record"])
        self.assert_recovered()

    def test_the_data_of_a_removed_shard_is_kept_until_a_backup_has_its_keys(self):
        self.start(2)
        self.write(b"first")
        self.must("shards remove 2")
        self.eventually(lambda: "until 'raftkv-cli backup verify'" in str(status(self.shards[2].nodes[0])["findings"]), "the advice")
        self.stop(2)
        del self.shards[2]
        self.must("backup --to archive")
        self.must("backup verify archive")
        self.start_afresh(1, self.restore(1))
        self.assertEqual(self.read(), self.expected)

    @pytest.mark.ci
    def test_a_reader_notices_that_its_stream_was_lost(self):
        self.start(2)
        part = self.must("changes create changes --parts=2").split()[1]
        self.write(b"first")
        reader = BackgroundCli(self, self.shards[1], "changes", "follow", part, "--after=0")
        self.eventually(reader.output, "the first event")
        self.start_afresh(2)
        self.replace(2)
        for output in (self.cli("doctor")[1], self.must("changes list")):
            self.assertIn("has no part for slots 8192-16383", output)
        self.assertEqual(reader.exit_code(), 1)
        self.assertIn("no longer exists", reader.output())
