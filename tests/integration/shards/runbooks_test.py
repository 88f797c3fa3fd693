"""Combines each recovery procedure with each second circumstance. No lock may be granted twice, only announced writes may
be lost, deleted keys must stay deleted, and "All is well" must be true.
To run one pair: Search.test_restore_one_with_a_move."""

import functools
import itertools
import json
import re

import pytest

from tests.chaos.migration import Source
from tests.harness.cluster import newest_cluster_version
from tests.harness.firewall import Firewall
from tests.harness.recover import run_recover
from tests.harness.runbook import ADMIN, KEYS, RunbookTestCase
from tests.harness.shards import ShardedCluster

pytestmark = pytest.mark.long

DELETED_EARLY, DELETED_LATE = KEYS[:8], KEYS[8:16]  # on purpose, before and after the backup

# --- the procedures


def restore_one(test):
    test.start_afresh(2, test.restore(2))
    test.replace(2)
    test.assertLessEqual({key for key in KEYS if test.expected[key] is None}, {*DELETED_EARLY, *DELETED_LATE}, "the backup has all others")


def restore_the_first(test):
    test.start_afresh(1, test.restore(1))
    test.seed = 2
    test.replace(1)


def force_one(test):
    test.force(2)
    test.replace(2)


def start_one_empty(test):
    test.start_afresh(2)
    test.replace(2)


def undo_a_replacement(test):
    old, kept = test.shards[2], dict(test.expected)
    test.stop(2)
    test.sharded.start_shard(2)
    test.replace(2)
    test.stop(2)
    test.shards[2], test.expected = old.start(), kept
    test.await_detached(old)
    test.replace(2)


def restore_all(test, start):
    """A shard that was added after the backup is forgotten, and keeps running."""
    for number in (1, 2, 3):
        start(number, test.restore(number))
    test.shards.pop(4, None)
    # RAFTKV_BUILD_DIR may name a release that lacks the flag.
    test.change("create --supersede" if "--supersede" in test.must("shards create --help") else "create", 1, 2, 3)
    test.assertEqual(test.expected, test.backed_up)


def roll_back_in_place(test):
    restore_all(test, test.start_afresh)


def restore_elsewhere(test):
    restore_all(test, lambda number, flag: test.sharded.start_shard(number, [flag]))


def force_all(test):
    for number in test.shards:
        test.force(number)
    test.change("create", *test.shards)


def grow(test):
    test.sharded.start_shard(5)
    test.change("add", 5)
    test.change("rebalance --patience_s=10")


def roll_back_with_the_script(test):
    for number in test.shards:
        test.stop(number)
    restore = functools.partial(run_recover, test.folder, test.shards, "restore", "--from", f"{test.folder}/archive", "--shard=all")
    done = restore()
    if "different clusters" in done.stderr:
        done = restore("--cluster_id", test.cluster_id)
    test.assertEqual(done.returncode, 0, done)
    for number in re.findall(r"systemctl disable --now raftkv@(\d+)", done.stdout):
        del test.shards[int(number)]
    for shard in test.shards.values():
        shard.start()
    test.change(re.search("'raftkv-cli shards (create.*?)'", done.stderr)[1], *test.shards)
    test.assertEqual(test.expected, test.backed_up)


def fail_over_to_a_standby(test):
    for number in test.shards:
        test.force_a_learner(number)
    test.change("create --supersede", *test.shards)


def undo_a_deletion(test):
    test.change("move 0-4095 --to 3 --patience_s=10")  # the keys must go to their present owners
    test.delete(KEYS[20:30])
    test.must(f"restore archive --cluster_id {test.cluster_id} --out undo.rdb")
    test.must("import undo*.rdb --match 'key:2?'")
    test.expected.update({key: test.backed_up[key] for key in KEYS[20:30]})


# --- the circumstances. Each calls begin(), which starts the cluster, and age(), which backs it up and then writes again.


def age(test):
    test.write(b"backed up")
    test.delete(DELETED_EARLY)
    test.back_up()
    test.write(b"latest")
    test.delete(DELETED_EARLY + DELETED_LATE)


def a_blocked_link(test, begin):
    test.firewall = Firewall(test)
    begin()
    age(test)
    test.firewall.block((3, 2), (2, 5))


def a_reverted_shard(test, begin):
    begin()
    age(test)
    test.copy_disks(3)
    test.must("shards move 14000-16383 --to 1")
    test.back_up()
    test.swap_disks(3)
    test.eventually(lambda: test.most_grants() == 1, "no lock is granted twice")


def a_rotated_password(test, begin):
    begin()
    test.assertEqual(test.shards[1].call(*ADMIN, ">old"), "OK")
    age(test)
    test.assertEqual(test.shards[1].call(*ADMIN, ">new"), "OK")
    test.login = {"RAFTKV_USER": "admin", "RAFTKV_PASSWORD": "new"}


def a_move(test, begin):
    begin()
    age(test)
    test.must("shards move 0-2999 --to 2")


def an_added_shard(test, begin):
    begin()
    age(test)
    test.sharded.add(4)
    test.must("shards move 4000-7999 --to 4")


def another_cluster_in_the_archive(test, begin):
    begin()
    age(test)
    with ShardedCluster(2, nodes=1) as other:
        test.must(f"backup --to archive --nodes {other.address_of(1)}")


def an_unfinished_upgrade(test, begin):
    limit = f"--max_cluster_version={newest_cluster_version() - 1}"
    begin([limit])
    age(test)
    test.sharded.flags.remove(limit)
    for number, shard in test.shards.items():
        test.stop(number)
        shard.flags.remove(limit)
        shard.start()


def an_unfinished_migration(test, begin):
    begin()
    test.source = Source(test, cluster=True)
    test.migrate()
    age(test)


def a_change_stream(test, begin):
    begin()
    test.must("changes create older --prefix=key: --parts=12 --max_bytes=1MiB")
    age(test)
    test.must("changes create \"it's newer\" --prefix=key: --parts=12 --max_bytes=1MiB --only=put --keep_unacknowledged")


PROCEDURES = (restore_one, restore_the_first, force_one, start_one_empty, undo_a_replacement, roll_back_in_place, restore_elsewhere,
              force_all, grow, roll_back_with_the_script, fail_over_to_a_standby, undo_a_deletion)
CIRCUMSTANCES = (a_move, a_rotated_password, a_reverted_shard, a_change_stream, an_unfinished_upgrade, an_added_shard,
                 another_cluster_in_the_archive, an_unfinished_migration, a_blocked_link)


class Search(RunbookTestCase):
    def check_pair(self, procedure, circumstance, nodes):
        circumstance(self, functools.partial(self.start, 3, nodes))
        procedure(self)
        if self.firewall and self.firewall.blocked:  # the procedure did not need the link
            self.eventually(lambda: "peer ports" in self.cli("doctor")[1], "the doctor reports the link")
            self.firewall.block()
        if self.source:
            self.finish_migration()
        self.assert_recovered()
        if circumstance is a_change_stream:
            before = self.count_events()
            self.write(b"reported")
            streams = 1 if procedure in (roll_back_in_place, restore_elsewhere, roll_back_with_the_script) else 2
            self.assertEqual(self.count_events() - before, streams * len(KEYS))

    def count_events(self):
        return sum(stream["events"] for stream in json.loads(self.must("changes list --json"))["streams"])


# Each circumstance runs once with three nodes per shard, each time with another procedure.
for pair in itertools.product(PROCEDURES, CIRCUMSTANCES):
    size = 3 if pair in zip(PROCEDURES, CIRCUMSTANCES) else 1
    setattr(Search, f"test_{pair[0].__name__}_with_{pair[1].__name__}", functools.partialmethod(Search.check_pair, *pair, size))
