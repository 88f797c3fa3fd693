"""The parts of a change stream, while shards are added, rebalanced, removed and restored."""

import collections
import glob
import re

from tests.harness.archiver import offline, online
from tests.harness.background_cli import BackgroundCli
from tests.harness.cluster import ONE_LEADER, until
from tests.harness.shards import ShardedCluster, shard_state
from tests.integration.operations.changes_test import ChangesTestCase, events_of, printed_events, streams_of
from tests.integration.shards.resharding_test import Counter

QUARTERS = {"changes:{3}": "0-4095", "changes:{2}": "4096-8191", "changes:{1}": "8192-12287", "changes:{0}": "12288-16383"}


class Parts(ChangesTestCase):
    def start(self, shards):
        self.cluster = self.enterContext(ShardedCluster(shards, nodes=1, flags=ONE_LEADER))

    def create(self, *flags):
        return self.changes("create", "changes", "--parts=4", *flags).split()

    def column(self, name):
        return {stream: one[name] for stream, one in streams_of(self.cluster).items()}

    def test_a_single_shard_grows_once_its_stream_is_replaced_with_parts(self):
        self.start(1)
        self.changes("create", "changes")
        self.cluster.start_shard(2)
        first, second = map(self.cluster.address_of, (1, 2))
        for join in (("add", second), ("create", first, second)):
            self.assert_fails("cover all slots.*'changes' in database 0.*--parts", "shards", *join, "--force")
        self.assertEqual(self.create(), list(QUARTERS))
        self.write("{0}both")
        self.changes("delete", "changes")
        self.assert_fails("Use --all_parts", "changes", "delete", "changes")
        self.assertEqual(self.column("slots"), QUARTERS)
        self.cluster.change("add", second, "--force")
        self.assertIn("8192 slots moved", self.cluster.change("rebalance"))
        self.write("{0}moved")
        self.assertEqual([event["op"] for event in events_of(self.cluster)], ["start", "put", "end"])
        self.assertEqual([event.get("key") for event in events_of(self.cluster, "changes:{0}")], [None, "{0}both", "{0}moved"])

    def test_create_completes_and_updates_the_existing_parts_wherever_they_are(self):
        self.start(2)
        self.cluster.change("move", "8000-8191", "--to", 2)
        self.changes("create", "changes:{3}", "--prefix={3}:")  # only looks like a part
        names = self.create()
        slots = self.column("slots")
        self.assertEqual([slots[name] for name in names], ["0-4095", "4096-7999", "8000-8191", "8192-12287", "12288-16383"])
        self.cluster.change("move", "8000-8191", "--to", 1)
        self.assertEqual(self.create(), names)
        self.assertEqual(set(self.column("last").values()), {1})
        self.changes("delete", names[2])
        self.assertEqual(self.create("--prefix=order:", "--replace"), names)
        self.assertEqual(self.column("prefix"), {"changes:{3}": "{3}:", **dict.fromkeys(names, "order:")})
        self.changes("create", names[0], "--prefix=order:", "--max_bytes=32MiB")
        self.assert_fails("would split the existing part", "changes", "create", "changes", "--parts=8")
        self.assertEqual(self.column("slots"), slots)
        self.assert_fails(re.escape("only its parts: " + " ".join(names)), "changes", "follow", "changes")
        self.assertEqual(self.changes("delete", "changes", "--all_parts").split(), names)
        self.assertEqual(list(self.column("slots")), ["changes:{3}"])

    def test_parts_that_do_not_align_are_reported(self):
        self.start(1)
        self.create()
        warning = "slots 0-16383 can only move together"
        for parts in (8, 3):
            done = self.cluster.run_cli("changes", "create", f"s{parts}", f"--parts={parts}", "--max_bytes=4kb")
            self.assertEqual((done.returncode, warning in done.stderr), (0, parts == 3), done)
        self.cluster.start_shard(2)
        self.cluster.change("add", self.cluster.address_of(2), "--force")
        self.assertRegex(self.cluster.change("rebalance"), f"uneven, with 0 to 16384 slots.*{warning}")
        self.changes("delete", "s3", "--all_parts")
        self.assertRegex(self.cluster.change("rebalance"), r"8192 slots moved\.$")

    def test_refused_commands_change_nothing(self):
        self.start(2)
        self.create()
        first = self.cluster.shards[1]
        self.assert_fails("does not own all of them.*--parts", "changes", "create", "whole")
        for tagged in (["{a}"], ["other", "--prefix={a}"]):
            self.assert_fails("cannot use --parts", "changes", "create", *tagged, "--parts=2")
        self.cluster.shards[2].call("CONFIG", "SET", "maxmemory", "200mb")
        self.assert_fails("shard 2 .* has no room.*quarter of maxmemory", "changes", "create", "other", "--parts=4")
        self.assert_fails("at most 128", "changes", "create", "other", "--parts=256", "--max_bytes=4kb")
        epoch = first.call("RAFT.SHARD", "FENCE", "0")
        for flags in ([], ["--dry_run"]):
            self.assert_fails("slots 4096-8191, which can only move together", "shards", "move", "0-5000", "--to=2", *flags)
        self.assertEqual(first.call("RAFT.SHARD", "FENCE", "0"), epoch + 1)
        self.assertEqual(self.column("slots"), QUARTERS)

        self.cluster.shards[2].nodes[0].kill()
        self.assert_fails("shard 2", "changes", "create", "other", "--parts=4", "--timeout_ms=3000")
        self.assertIn("changes:{3}", self.assert_fails("shard 2", "changes", "list", "--timeout_ms=3000").stdout)
        self.assertEqual(shard_state(first)["keys"], 2)

    def test_readers_and_groups_miss_nothing_while_parts_move_under_writes(self):
        def read_as_group():
            for name in names:
                for _, entries in self.cluster.call("XREADGROUP", "GROUP", "billing", "worker", "STREAMS", name, ">") or []:
                    delivered[name] += [entry.decode() for entry, _ in entries]

        def after_more_writes(*command):
            goal = sum(self.column("last").values()) + 50
            until(lambda: writer.errors or sum(self.column("last").values()) > goal, 30, "more writes", pause=0.1)
            read_as_group()
            return self.cluster.change(*command)

        self.start(1)
        names, delivered = self.create("--values=100"), collections.defaultdict(list)
        first = self.cluster.shards[1]
        readers = {name: BackgroundCli(self, first, "changes", "follow", name, "--after=0", "--json") for name in names}
        for name in names:
            self.cluster.call("XGROUP", "CREATE", name, "billing", 0)
        for number in (2, 3):
            self.cluster.add(number)
        writer = Counter(first.nodes[0].address)
        writer.start()
        self.addCleanup(setattr, writer, "stopped", True)
        self.assertIn("8192 slots would move", self.cluster.change("rebalance", "--dry_run"))
        self.assertIn("8192 slots moved", after_more_writes("rebalance"))
        self.assertRegex(self.cluster.change("rebalance"), "^0 slots moved. .* cannot be split")
        after_more_writes("move", "0-4095", "--to=3")
        after_more_writes("remove", 3)
        writer.stopped = True
        writer.join()
        self.assertEqual(writer.errors, [])
        self.assertCountEqual(self.column("shard").values(), [1, 1, 2, 2])
        self.cluster.shards[3].nodes[0].kill()
        self.changes("delete", "changes", "--all_parts")
        read_as_group()

        values = collections.defaultdict(list)
        for name, reader in readers.items():
            events = events_of(self.cluster, name)
            self.assertEqual(reader.exit_code(), 0, reader.output()[-1000:])
            self.assertEqual(printed_events(reader.output()), events)
            self.assertEqual(delivered[name], [event["id"] for event in events])
            self.assertEqual(self.cluster.call("XACK", name, "billing", *delivered[name]), len(events))
            for event in events[1:-1]:
                values[event["key"]].append(int(event["value"]))
        self.assertEqual(values, {key: list(range(1, count + 1)) for key, count in writer.counts.items()})

    def test_a_restore_of_slots_takes_each_rule_from_the_archive_that_has_its_keys(self):
        self.start(2)
        self.create()
        self.write("{3}before", "{0}before")
        home = self.cluster.shards[1].home
        self.assertTrue(online(self.cluster, "backup", "--to", f"{home}/archive")["ok"])
        self.cluster.change("move", "0-4095", "--to", 2)
        self.cluster.shards[2].nodes[0].kill()
        restored = offline("restore", f"{home}/archive", "--shard=2", "--slots=0-4095,8192-16383", "--out", f"{home}/restored.rdb")
        self.assertTrue(restored["ok"], restored)
        (file,) = glob.glob(f"{home}/restored*")
        self.cluster.start_shard(2, [f"--import_rdb={file}"])
        self.cluster.change("replace", self.cluster.address_of(2), "--yes_i_accept_data_loss")
        self.assertEqual(self.column("shard"), dict(zip(QUARTERS, [2, 1, 2, 2])))
        for tag in ("{3}", "{0}"):
            self.write(tag + "after")
            self.assertEqual([event.get("key") for event in events_of(self.cluster, "changes:" + tag)], [None, tag + "before", tag + "after"])
