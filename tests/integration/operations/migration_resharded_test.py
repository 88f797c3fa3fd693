"""raftkv-cli migrate and compare, with a Redis Cluster that has traces of a resharding as the source."""

import re
import time

from tests.chaos.migration import NO_PSYNC, checked, cli
from tests.chaos.migration_resharded import Resharding, fix_as_advised
from tests.harness.cluster import HOST, until
from tests.harness.wire import ConnectionLost
from tests.integration.operations.migration_test import MigrationTestCase


def fill(source):
    """Writes ten keys into one slot of each primary, and returns their names."""
    keys = [f"{{{tag}}}{i}" for tag in "abc" for i in range(10)]
    for key in keys:
        checked(source.server_of(key).call("SET", key, "value of " + key))
    return keys


class Resharded(MigrationTestCase):
    def start_resharding(self, config=""):
        """Prepares the move of a slot to a new primary."""
        self.start_source(config + "enable-debug-command yes\n", cluster=True)
        self.keys = fill(self.source)
        new = self.source.add_primary()
        self.source.wait_agreed()
        return Resharding(self.source, "{b}", new)

    def add_stray_keys(self):
        """The primaries of {a} and {b} each get an old copy of the other's key 0, and a key that it has deleted."""
        for tag, other in (("{a}", "{b}"), ("{b}", "{a}")):
            move = Resharding(self.source, tag, self.source.server_of(other))
            move.run("importing")
            for key in (tag + "0", tag + "deleted"):
                checked(move.target.pipeline([("ASKING",), ("SET", key, "stale")])[-1])
            move.abandon()

    def assert_no_stray_key_has_arrived(self):
        self.assertEqual(self.ours.call("MGET", "{a}0", "{b}0"), [b"value of {a}0", b"value of {b}0"])
        self.assertEqual(self.ours.call("DBSIZE"), len(self.keys))

    def test_a_half_moved_slot_is_refused_until_it_is_fixed(self):
        resharding = self.start_resharding()
        resharding.run("a key on both")
        self.assertEqual(resharding.owner.call("SET", "{b}5", "newer", "GET"), b"value of {b}5")
        refused = self.cluster.run_cli("migrate", "--from", self.source.address)
        self.assertEqual(refused.returncode, 1)
        fix_as_advised(self.source, refused.stderr)
        self.source.wait_agreed()
        self.migrate().wait_following()
        self.cut_over()
        self.assertEqual(self.ours.pipeline([("EXISTS", *self.keys), ("GET", "{b}5")]), [len(self.keys), b"newer"])

    def test_a_resharding_after_the_copy_is_noticed_and_leads_to_a_new_copy(self):
        resharding = self.start_resharding()
        migrate = self.migrate().wait_following()
        resharding.run("some keys")
        until(lambda: self.ours.call("DBSIZE") == len(self.keys) - 5, 20, "the old owner's deletions have arrived")
        self.fails("is missing in RaftKV", "compare", "--from", self.source.address)
        self.fails("--cluster fix", "migrate", "cutover")
        resharding.run("both assigned")
        migrate.wait_for_text("now following the source", times=2)
        self.cut_over()
        self.assertEqual(self.ours.call("EXISTS", *self.keys), len(self.keys))

    def test_the_status_names_the_slot_that_migrate_waits_for(self):
        self.start_resharding()
        self.migrate().wait_following()
        move = Resharding(self.source, "{b}", self.source.server_of("{a}"))
        move.run("some keys")
        text = f"is moving slot {move.slot} to {HOST}:{self.source.port_of('{a}')}."
        until(lambda: text in self.cluster.run_cli("migrate", "status").stdout, 20, f"the status says '{text}'")

    def force_slot(self, tag, target):
        """The old owner drops the slot's keys. Redis 7 does not replicate that."""
        move = Resharding(self.source, tag, target)
        move.set_slot(target, "IMPORTING", move.owner)
        move.set_slot(target, "NODE", target)
        self.source.wait_agreed()

    def test_a_slot_that_was_taken_away_and_given_back_needs_a_new_copy(self):
        move = self.start_resharding("cluster-allow-replica-migration no\n")
        # A primary without any keys would look as if it had lost its data.
        tag = next(tag for tag in map(str, range(99)) if self.source.server_of(tag) is move.owner)
        move.owner.pipeline([("SET", f"{{{tag}}}{i}", "stays") for i in range(10)])
        migrate = self.migrate().wait_following()
        self.force_slot("{b}", move.target)
        migrate.wait_for_text("slots have moved on the source")
        migrate.wait_for_text("now following the source", times=2)
        checked(move.target.call("SET", "{b}0", "dropped on the way back"))
        self.force_slot("{b}", move.owner)
        migrate.wait_for_text("now following the source", times=3).kill()
        self.assertEqual(self.ours.call("EXISTS", "{b}0", "{b}1"), 0)

        checked(move.owner.call("SET", "{b}0", "dropped while migrate does not run"))
        migrate = self.migrate().wait_following()
        migrate.wait(lambda: self.ours.call("EXISTS", "{b}0"), "the key has arrived").kill()
        for target in (move.target, move.owner):
            self.force_slot("{b}", target)
        self.fails("slots have moved on the source", "migrate", "cutover")
        self.migrate().wait_for_text("now following the source")
        self.cut_over()
        self.assertEqual(self.ours.call("EXISTS", "{b}0"), 0)

    def test_the_new_epoch_of_a_failover_needs_no_new_copy(self):
        move = self.start_resharding()
        checked(move.target.call("CLUSTER", "REPLICATE", move.owner.call("CLUSTER", "MYID")))
        until(lambda: move.owner.pipeline([("INCR", "{b}n"), ("WAIT", 1, 100)])[1], 30, "the replica follows")
        self.source.wait_agreed()
        migrate = self.migrate().wait_following()
        checked(move.target.call("CLUSTER", "FAILOVER"))
        until(lambda: self.source.server_of("{b}") is move.target, 30, "the replica has taken over")
        self.source.wait_agreed()
        checked(move.target.call("SET", "{b}0", "after the failover"))
        migrate.wait(lambda: self.ours.call("GET", "{b}0") == b"after the failover", "the new primary is followed")
        self.cut_over()
        self.assertEqual(migrate.output().count("now following the source"), 1, migrate.output())

    def test_a_slot_without_an_owner_is_refused_with_a_remedy(self):
        self.start_source(cluster=True).call("CLUSTER", "DELSLOTS", 100)
        self.fails(f"redis-cli --cluster fix {self.source.address}", "migrate", "--from", self.source.address)

    def test_stray_keys_and_their_expiry_are_left_out(self):
        self.expire_a_stray_key()

    def test_the_expiry_of_a_stray_key_is_left_out_although_the_source_does_not_tell_the_keys_of_commands(self):
        self.expire_a_stray_key('rename-command COMMAND ""\n')

    def expire_a_stray_key(self, config=""):
        self.start_resharding(config)
        self.add_stray_keys()
        self.migrate().wait_following().wait_for_text("2 stray keys", times=2)
        move = Resharding(self.source, "{a}", self.source.server_of("{b}"))
        move.run("importing")
        self.assertEqual(move.target.pipeline([("ASKING",), ("PEXPIRE", "{a}0", 1)])[-1], 1)
        move.abandon()
        until(lambda: move.target.call("CLUSTER", "COUNTKEYSINSLOT", move.slot) == 1, 20, "the stray key has expired")
        self.cut_over()
        self.assert_no_stray_key_has_arrived()

    def test_stray_keys_are_left_out_without_psync(self):
        self.start_resharding(NO_PSYNC)
        self.add_stray_keys()
        self.migrate().wait_following().wait_for_text("2 stray keys", times=2)
        self.cut_over()
        self.assert_no_stray_key_has_arrived()
        self.assertIn(f"{len(self.keys)} keys", cli(self.cluster, "compare", "--from", self.source.address))

    def test_a_copy_is_kept_if_a_primary_with_other_slots_has_lost_its_data(self):
        self.start_resharding()
        self.migrate().wait_following().kill()
        empty_slot = next(tag for tag in map(str, range(99)) if self.source.server_of(tag) is self.source.server_of("{a}"))
        move = Resharding(self.source, empty_slot, self.source.server_of("{b}"))
        move.run("importing")
        for server in (move.target, move.owner):
            move.set_slot(server, "NODE", move.target)
        self.source.wait_agreed()
        move.owner.pipeline([("FLUSHALL",), ("DEBUG", "CHANGE-REPL-ID")])  # as after a restart
        self.fails("may have lost its data", "migrate", "--from", self.source.address)
        self.assertEqual(self.ours.call("DBSIZE"), len(self.keys))

    def test_an_outdated_copy_is_kept_if_a_primary_loses_its_data_during_a_resharding(self):
        self.start_resharding()
        migrate = self.migrate().wait_following()
        move = Resharding(self.source, "{b}", self.source.server_of("{a}"))
        victim = self.source.server_of("{c}")
        move.run("some keys")
        migrate.wait_for_text("is moving slot")
        victim.pipeline([("FLUSHALL",), ("DEBUG", "CHANGE-REPL-ID")])  # as after a restart
        move.run("both assigned")
        until(lambda: migrate.process.poll() == 1, 30, "migrate gives up")
        self.assertIn("may have lost its data", migrate.output())
        self.assertEqual(self.ours.call("EXISTS", "{c}0"), 1)

    def test_a_series_of_slot_moves_causes_few_copies(self):
        self.start_resharding()
        migrate = self.migrate().wait_following()
        owner, target = (self.source.server_of(tag) for tag in ("{a}", "{b}"))
        for tag in [tag for tag in map(str, range(300)) if self.source.server_of(tag) is owner][:40]:
            move = Resharding(self.source, tag, target)
            move.run("importing")
            for server in (target, owner):
                move.set_slot(server, "NODE", target)
            time.sleep(0.2)  # the pace of the resharding
        self.source.wait_agreed()
        migrate.wait_for_text("now following the source", times=2)
        self.assertLessEqual(int(re.search(rb"sync_full:(\d+)", owner.call("INFO"))[1]), 3)

    def test_a_dead_primary_without_slots_and_the_order_of_acl_rules_do_not_matter(self):
        spare = self.start_resharding().target
        for server in self.source.servers:
            checked(server.call("ACL", "SETUSER", "app", "on", "nopass", "~*", *"+get +set +del +incr +ttl +hget +sadd".split()))
        with self.assertRaises(ConnectionLost):
            spare.call("SHUTDOWN", "NOSAVE")
        self.migrate().wait_following()
        self.cut_over()
