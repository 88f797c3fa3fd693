"""Runs a short chaos run, and checks that the quick checks find the errors that they are for."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest

import pytest

from tests.chaos.chaos_cluster import BUILD_DIR, TIME_FACTOR, ChaosCluster, Proxy, Router
from tests.chaos.chaos import KINDS
from tests.chaos.checks import FINAL_CLIENT, ClockShifts, Problems, check_all
from tests.chaos.shards_backup import compare_restored, keys_of, served_by
from tests.chaos.shards_passwords import INTRUSION, Ledger
from tests.chaos.sidecars import check_hidden
from tests.harness.cluster import SANITIZED, Cluster
from tests.harness.wire import ErrorReply
from tests.chaos.standalone_port import apart, longest_wait
from tests.chaos import schedule

SHORT_RUN = ("--minutes", "0.6", "--faults", "kill,pause,partition,transfer")
SHORT_RUN_WITH_ONE_ADDRESS = ("--one_address", "--nodes", "3", "--minutes", "0.4", "--faults", "kill,partition")
SHORT_RUN_WITH_SIDECARS = ("--sidecar", "--nodes", "3", "--minutes", "0.25", "--faults", "kill,pause,partition")
SHORT_RUN_OF_PACKETS = ("--netns", "--minutes", "0.4", "--faults", "kill,partition,slow")
MS = 1_000_000


class Story:
    """Builds a history by chained calls, with times in milliseconds: story.set("a").get("a")."""

    def __init__(self, key):
        self.key = key
        self.operations = []
        self.now = 0

    def add(self, op, ok=True, client=1, lasts=1, **fields):
        self.now += 1
        ended = self.now + lasts
        line = {"client": client, "op": op, "key": self.key, **fields, "ok": ok}
        self.operations.append({**line, "call": self.now * MS, "return": ended * MS})
        self.now = ended
        return self

    def set(self, value, **more):
        return self.add("set", value=value, **more)

    def get(self, value, **more):
        return self.add("get", value=value, **more)

    def incr(self, result, **more):
        return self.add("incr", value=1, result=result, **more)

    def append(self, value, result, **more):
        return self.add("append", value=value, result=result, **more)

    def lock(self, at, released, ttl_ms=600):
        self.operations.append(
            {
                **{"client": 1, "op": "lock", "key": self.key, "ttl_ms": ttl_ms, "ok": True},
                **{"call": at * MS, "held_from": (at + 1) * MS, "return": (at + 2) * MS},
                "released": None if released is None else released * MS,
            }
        )
        return self


class QuickChecks(unittest.TestCase):
    def found(self, story, shifts=ClockShifts()):
        problems, _ = check_all(story.operations, shifts)
        return set(problems.counts)

    def test_registers_that_behave_pass(self):
        story = Story("reg:0:0").get(None).set("a").get("a").set("b", ok="unknown").get("a").get("b")
        story.add("del", result=1).get(None).set("c", ok=False).get(None)
        self.assertEqual(self.found(story), set())

    def test_a_value_that_was_overwritten_is_stale(self):
        self.assertEqual(self.found(Story("reg:0:0").set("a").set("b").get("a")), {"stale read"})

    def test_an_unknown_write_that_was_seen_overwrites_too(self):
        story = Story("reg:0:0").set("a").set("b", ok="unknown").get("b").get("a")
        self.assertEqual(self.found(story), {"stale read"})

    def test_a_nil_read_after_a_write_is_stale_during_the_run_and_a_loss_at_the_end(self):
        self.assertEqual(self.found(Story("reg:0:0").set("a").get(None)), {"stale read"})
        self.assertEqual(self.found(Story("reg:0:0").set("a").get(None, client=FINAL_CLIENT)), {"lost write"})

    def test_a_deleted_value_does_not_come_back(self):
        story = Story("reg:0:0").set("a").add("del", result=1).get("a")
        self.assertEqual(self.found(story), {"stale read"})

    def test_reading_a_refused_or_never_written_value_is_a_violation(self):
        self.assertEqual(self.found(Story("reg:0:0").set("a", ok=False).get("a")), {"invented value"})

    def test_concurrent_operations_may_take_either_order(self):
        story = Story("reg:0:0").set("a").set("b", lasts=10)
        story.now = 4
        self.assertEqual(self.found(story.get("a").get("b")), set())
        self.assertEqual(self.found(story.get("a")), {"stale read"})

    def test_counters(self):
        story = Story("ctr:0:0").incr(1).incr(None, ok="unknown").get("2").incr(3).get("3")
        self.assertEqual(self.found(story), set())
        self.assertEqual(self.found(Story("ctr:0:0").incr(1).incr(1)), {"lost write"})
        self.assertEqual(self.found(Story("ctr:0:0").incr(1).incr(2).get("1")), {"stale read"})
        self.assertEqual(self.found(Story("ctr:0:0").incr(1).get("2")), {"invented value"})
        self.assertEqual(self.found(Story("ctr:0:0").incr(1).get(None, client=FINAL_CLIENT)), {"lost write"})

    def test_appends(self):
        story = Story("app:0:0").append("a;", 2).get("a;").append("b;", None, ok="unknown").append("c;", 4)
        self.assertEqual(self.found(story.get("a;c;")), set())
        story = Story("app:0:0").append("a;", 2).append("b;", 4)
        self.assertEqual(self.found(story.get("a;b;").get("a;")), {"stale read"})
        story = Story("app:0:0").append("a;", 2).append("b;", 4).get("b;a;")
        self.assertIn("moved", self.found(story))
        story = Story("app:0:0").append("a;", 2).append("b;", 4).get("a;b;a;")
        self.assertEqual(self.found(story), {"twice"})
        story = Story("app:0:0").append("a;", None, ok=False).get("a;")
        self.assertEqual(self.found(story), {"refused and done"})
        story = Story("app:0:0").append("a;", 2).append("b;", 2).get("b;").get("a;")
        self.assertIn("rewritten", self.found(story))

    def test_lists_keep_the_order_of_their_pushes(self):
        def found(*seen):
            story = Story("list:0:0").add("lrange", value=[])
            story.add("rpush", value="a", result=1).add("rpush", value="bb", result=2)
            return self.found(story.add("lrange", value=list(seen)))

        self.assertEqual(found("a", "bb"), set())
        self.assertEqual(found("bb", "a"), {"moved"})
        self.assertEqual(found("a"), {"stale read"})
        self.assertEqual(found("a", "bb", "a"), {"twice"})

    def test_sets_have_what_was_added_and_not_removed(self):
        def found(*seen):
            story = Story("set:0:0").add("sadd", value="a", result=1).add("sadd", value="b", result=1)
            story.add("srem", value="a", result=1).add("sadd", value="c", ok="unknown")
            return self.found(story.add("smembers", value=list(seen)))

        self.assertEqual(found("b"), set())
        self.assertEqual(found("c", "b"), set())
        self.assertEqual(found("a", "b"), {"stale read"})
        self.assertEqual(found(), {"stale read"})
        self.assertEqual(found("b", "b"), {"twice"})
        self.assertEqual(found("b", "d"), {"invented value"})

    def test_sorted_sets_have_the_last_score(self):
        def found(score):
            story = Story("zset:0:0").add("zadd", value=[["a", "1"]], result=1)
            story.add("zadd", value=[["a", "2"]], result=0)
            return self.found(story.add("zrange", value=[["a", score]], client=FINAL_CLIENT))

        self.assertEqual(found("2"), set())
        self.assertEqual(found("1"), {"lost write"})
        self.assertEqual(found("3"), {"invented value"})

    def test_a_queue_delivers_each_element_once(self):
        def found(*popped, left=(), lost_replies=0):
            story = Story("queue:0:0").add("rpush", value="a").add("rpush", value="b").add("rpush", value="c", ok=False)
            for value in popped:
                story.add("blpop", value=value)
            for _ in range(lost_replies):
                story.add("blpop", ok="unknown")
            return self.found(story.add("lrange", value=list(left), client=FINAL_CLIENT))

        self.assertEqual(found("a", None, left=["b"]), set())
        self.assertEqual(found("a", lost_replies=1), set())
        self.assertEqual(found("a"), {"lost write"})
        self.assertEqual(found("a", "b", left=["b"]), {"twice"})
        self.assertEqual(found("a", "b", "c"), {"refused and done"})
        self.assertEqual(found("a", "b", "d"), {"invented value"})

    def test_errors_that_no_fault_explains(self):
        def found(error):
            return self.found(Story("reg:0:0").set("a", ok=False, error=error))

        for error in ("ERR syntax error", "ResponseError: syntax error", "ReplyError: ERR syntax error"):
            self.assertEqual(found(error), {"unexpected error"})
        for error in ("ResponseError: MOVED 1 127.0.0.1:1", "ReplyError: CLUSTERDOWN no leader", "timed out"):
            self.assertEqual(found(error), set())

    def test_a_client_of_a_sidecar_may_see_only_a_full_disk(self):
        def found(full_disks=False, client=9, **outcome):
            problems = Problems()
            check_hidden(Story("reg:0:0").set("a", client=client, **outcome).operations, problems, full_disks)
            return len(problems)

        self.assertEqual([found(ok="unknown"), found(True, ok=False, error="CLUSTERDOWN"), found(ok=False, error="MISCONF")], [1, 1, 1])
        self.assertEqual([found(), found(client=1, ok="unknown"), found(True, ok=False, error="MISCONF")], [0, 0, 0])

    def test_locks(self):
        self.assertEqual(self.found(Story("lock:0:0").lock(0, 100).lock(101, None).lock(750, None)), set())
        self.assertEqual(self.found(Story("lock:0:0").lock(0, None).lock(300, None)), {"two holders"})
        self.assertEqual(self.found(Story("lock:0:0").lock(0, 400).lock(300, None)), {"two holders"})
        # If a clock was wrong by 300 ms for 4 s, a lock may expire that much too early.
        story = Story("lock:0:0").lock(0, None).lock(300, None)
        self.assertEqual(self.found(story, ClockShifts([(0, 4000 * MS, 300 * MS)])), set())

    def test_sums(self):
        def audit(*values):
            steps = [{"op": "get", "key": str(i), "value": value} for i, value in enumerate(values)]
            line = {"client": 1, "op": "txn", "ops": steps, "ok": True, "call": 0, "return": 1}
            return check_all([line])[0].counts

        self.assertEqual(audit(None, "90", "110", None, "100"), {})
        self.assertEqual(audit(None, "90", "100", None, "100"), {"wrong sum": 1})


class Waits(unittest.TestCase):
    """Client 9 knows one address. Client 1 follows the leader by itself."""

    def longest(self, answers, cuts=()):
        operations = [
            {"client": client, "op": "get", "call": (at - 1) * MS, "return": at * MS, "ok": True}
            for client, times in answers.items()
            for at in times
        ]
        waited, client = longest_wait(operations, [(a * MS, b * MS) for a, b in cuts], 4000 * MS)
        return waited / MS, client

    def test_it_counts_only_while_the_leader_serves(self):
        always = range(1, 4000, 10)
        self.assertEqual(self.longest({1: always, 9: always}), (10, 9))
        late = [at for at in always if not 1000 < at < 2500]
        self.assertEqual(self.longest({1: always, 9: late}), (1510, 9))
        # There was no leader until 2200.
        self.assertEqual(self.longest({1: [at for at in always if not 1000 < at < 2200], 9: late}), (300, 9))
        # The learner could not reach the leader until 2400.
        self.assertEqual(self.longest({1: always, 9: late}, cuts=[(900, 2400)]), (101, 9))
        self.assertEqual(self.longest({1: always, 9: [1]}), (3990, 9))

    def test_the_learner_counts_as_partitioned_while_a_rule_affects_its_link_to_the_leader(self):
        reigns = [(0, "a"), (50, "b"), (90, "a")]
        changes = [(10, "a", "x", True), (20, "x", "a", True), (30, "a", "x", False), (60, "b", "c", True)]
        self.assertEqual(apart("x", reigns, changes), [(10, 50), (90, float("inf"))])
        self.assertEqual(apart("x", reigns, [*changes, (95, "x", "a", False)]), [(10, 50), (90, 95)])


class ChecksOfShards(unittest.TestCase):
    def test_a_password_may_be_old_only_at_a_shard_that_has_not_confirmed_a_newer_one(self):
        def found(*served):
            problems = Problems()
            ledger = Ledger(problems.add)
            for number, reply in enumerate(["OK", "OK", ErrorReply("UNKNOWN"), ErrorReply("CLUSTERDOWN")], 1):
                ledger.changed(number, reply)
            for shard, number in served:
                ledger.has_served(shard, number)
            return set(problems.counts)

        self.assertEqual(found((1, 2), (1, 3), (2, 2), (2, 3)), set())
        self.assertEqual(found((2, 1)), {"revoked password"})
        self.assertEqual(found((2, 3), (2, 2)), {"a password came back"})
        self.assertEqual(found((1, 4)), {"refused and done"})

    def test_a_node_that_serves_and_keys_that_differ_are_noticed(self):
        with Cluster(1) as cluster:
            served = served_by(cluster.nodes[0])
            self.assertEqual({command[0] for command in served}, {"GET", "SET", INTRUSION[0]})
            restored = keys_of([cluster])
            for change in (("INCR", "probe:0"), ("DEL", "probe:1"), ("EXPIRE", "probe:2", 1000), ("SET", "new", 1)):
                cluster.call(*change)
            problems = Problems()
            compare_restored(keys_of([cluster]), restored, problems)
            self.assertEqual(problems.counts, {"a restore differs": 4})


class Schedule(unittest.TestCase):
    def described(self, seed):
        return [step.described() for step in schedule.draw(seed, 120, KINDS)]

    def test_the_same_seed_draws_the_same_faults(self):
        self.assertEqual(self.described(7), self.described(7))
        self.assertNotEqual(self.described(7), self.described(8))

    def test_every_kind_comes_up(self):
        kinds = {fault["kind"] for step in self.described(7) for fault in step["faults"]}
        self.assertEqual(kinds, set(KINDS))


@unittest.skipIf(SANITIZED, "not applicable: a sanitized server does not bear a preloaded library")
class Clocks(unittest.TestCase):
    def test_the_wall_clock_of_a_node_jumps_alone_and_back(self):
        with tempfile.TemporaryDirectory(dir=BUILD_DIR) as folder:
            with ChaosCluster(3, ["--shard_id=" + "c" * 40], folder, Proxy(1), shifts_clocks=True) as cluster:
                shifted, other = cluster.nodes[:2]

                def difference():
                    return int(shifted.call("TIME")[0]) - int(other.call("TIME")[0])

                self.assertAlmostEqual(difference(), 0, delta=5)
                shifted.shift_clock(3_600_000_000)
                self.assertAlmostEqual(difference(), 3600, delta=5)
                shifted.shift_clock(-3_600_000_000)
                self.assertAlmostEqual(difference(), -3600, delta=5)
                shifted.shift_clock(0)
                self.assertAlmostEqual(difference(), 0, delta=5)


@pytest.mark.timing
class ShortRun(unittest.TestCase):
    def test_a_cluster_survives_kills_pauses_partitions_and_transfers(self):
        self.run_chaos(SHORT_RUN)

    def test_standalone_clients_are_served_whichever_node_leads(self):
        self.run_chaos(SHORT_RUN_WITH_ONE_ADDRESS)

    def test_sidecar_proxies_hide_the_faults(self):
        self.run_chaos(SHORT_RUN_WITH_SIDECARS)

    @unittest.skipIf(Router.unavailable() is not None, Router.unavailable())
    def test_a_cluster_survives_packet_loss(self):
        self.run_chaos(SHORT_RUN_OF_PACKETS)

    def run_chaos(self, arguments):
        root = os.path.join(BUILD_DIR, "integration")
        os.makedirs(root, exist_ok=True)
        folder = tempfile.mkdtemp(prefix="chaos-", dir=root)
        result = subprocess.run(
            [sys.executable, "-B", "-m", "tests.chaos.chaos", *arguments, "--dir", folder],
            capture_output=True,
            text=True,
            timeout=250 * TIME_FACTOR,
        )
        print(result.stdout)
        self.assertEqual(result.returncode, 0, f"{result.stdout}{result.stderr}\nall about it is in {folder}")
        self.assertIn("PASS: checked", result.stdout)
        # With a sanitizer the elections take most of so short a run, and some types are never written.
        if not SANITIZED:
            self.assertRegex(result.stdout, r"members compared: .* hash, .* list, .* set, .* stream, .* string, .* zset")
        shutil.rmtree(folder)
