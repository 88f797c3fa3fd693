"""Under a persistent fault, the doctor names the node and the resource, and its advice on stopping nodes is safe."""

import contextlib
import glob
import json
import signal
import time
import unittest

import pytest

from tests.chaos.faults import between
from tests.harness.cluster import LIMITS_MS, TIME_FACTOR, until
from tests.integration.cluster.slow_disks_test import faulty_cluster, repeating, serves

pytestmark = pytest.mark.long

# Findings that would send the operator to the wrong node or resource.
RESOURCES = {"clock", "cpu-slow", "disk-full", "disk-hangs", "disk-slow", "link", "link-slow", "snapshot"}


def set_links(node, **rules):
    for link in between([node], [other for other in node.cluster.nodes if other is not node]):
        node.cluster.network.set(*link, **rules)


def slow_disk(node):
    node.delay_syncs(0.9)


def hung_disk(node):
    node.delay_syncs(3600)


def full_disk(node):
    return repeating(node.fill_disk, 0.2)


def slow_links(node):
    set_links(node, delay_ms=150 if node is node.cluster.wait_leader() else 600)


def flapping_links(node):
    def flap():
        set_links(node, blocked=1)
        time.sleep(TIME_FACTOR)
        set_links(node)

    return repeating(flap, 1.5)


def starved_cpu(node):
    def throttle():
        node.process.send_signal(signal.SIGSTOP)
        time.sleep(0.1)
        node.process.send_signal(signal.SIGCONT)

    return repeating(throttle, 0.02)


def damaged_snapshot(leader):
    """A new member needs the snapshot, because the log was compacted."""
    assert leader.call("SAVE") == "OK"
    until(lambda: int(leader.raft()["raft_first_index"]) > 1, 20, "the log is compacted")
    with open(max(glob.glob(f"{leader.data_dir}/snapshots/*.rdb")), "r+b") as file:
        file.seek(-20, 2)
        file.write(b"damage")
    leader.cluster.add_learner()


def findings(cluster):
    return json.loads(cluster.run_cli("doctor", "--json").stdout)["findings"]


def await_blame(cluster, rule, node):
    def is_blamed():
        found = [(one["rule"], one["node"], one["severity"]) for one in findings(cluster) if one["rule"] in RESOURCES]
        # A replaced snapshot is only a note. Other notes may be about the machine that runs this test.
        return {one[:2] for one in found if one[2] != "note" or one[0] == "snapshot"} == {(rule, node.id)}

    try:
        until(is_blamed, 60, f"the doctor reports {rule} for {node}, and nothing else", 0.5)
    except TimeoutError as error:
        raise AssertionError(findings(cluster)) from error


class PersistentFaults(unittest.TestCase):
    def check(self, fault, rule, *, on_leader=False, idle=False, nodes=5, spare=1):
        """`spare`: how many nodes the doctor must allow to stop."""
        flags = ["--shard_id=" + "c" * 40, "--log_tail_entries=0"]
        if fault is slow_links:  # the doctor compares round trips with this timeout, so TIME_FACTOR must not extend it
            flags.append(f"--election_timeout_ms={LIMITS_MS['election_timeout_ms']}")
        with faulty_cluster(nodes, flags, own_disks=fault is full_disk) as cluster, contextlib.ExitStack() as stack:
            self.assertTrue(serves(cluster))
            node = cluster.wait_leader() if on_leader else cluster.followers()[0]
            if not idle:
                stack.enter_context(repeating(lambda: serves(cluster), 0.05))
            stack.enter_context(fault(node) or contextlib.nullcontext())
            await_blame(cluster, rule, node)
            if on_leader and fault is not damaged_snapshot:
                cluster.wait_leader(20, besides=node)

            def allows_a_stop(stopped):
                summary = cluster.run_cli("doctor", "--json").stdout
                knows_of_stops = f"{nodes - stopped} of {nodes} " in summary
                return knows_of_stops and {"allowed": "can be stopped safely" in summary}

            for stopped in range(spare):
                until(lambda: allows_a_stop(stopped) == {"allowed": True}, 20, "a node can be stopped", 0.5)
                self.assertEqual(cluster.wait_leader().terminate(), 0)
                until(lambda: serves(cluster), 5, "the cluster keeps serving")
            if fault is not full_disk:  # such a node cannot store the new term, so it counts as unreachable
                self.assertEqual(until(lambda: allows_a_stop(spare), 20, "a summary", 0.5), {"allowed": False})

    def test_a_slow_disk(self):
        self.check(slow_disk, "disk-slow", on_leader=True)
        self.check(slow_disk, "disk-slow", idle=True, nodes=3, spare=0)

    def test_a_hung_disk_in_an_idle_cluster(self):
        self.check(hung_disk, "disk-hangs", idle=True, nodes=3, spare=0)

    def test_slow_links(self):
        self.check(slow_links, "link-slow", on_leader=True)
        self.check(slow_links, "link-slow", nodes=3, spare=0)

    def test_flapping_links(self):
        self.check(flapping_links, "link", nodes=3, spare=0)

    def test_a_starved_cpu(self):
        self.check(starved_cpu, "cpu-slow", on_leader=True)
        self.check(starved_cpu, "cpu-slow", idle=True, nodes=3, spare=0)

    def test_a_full_disk(self):
        self.check(full_disk, "disk-full", on_leader=True)

    def test_a_damaged_snapshot(self):
        self.check(damaged_snapshot, "snapshot", on_leader=True, nodes=3)

    def test_the_leader_stays_during_long_commands_and_uniform_slowness(self):
        with faulty_cluster() as cluster:
            leader = cluster.wait_leader()
            for node in cluster.nodes:
                node.delay_syncs(0.3)
                set_links(node, delay_ms=30)
            term, end = leader.raft()["raft_term"], time.monotonic() + 20
            while time.monotonic() < end:
                self.assertEqual(leader.call("EVAL", "for i = 1, 3e7 do end return redis.call('SET', 'k', 1)", 0), "OK")
            self.assertEqual(leader.raft()["raft_term"], term)

    def test_a_restarted_node_does_not_pass_for_faster(self):
        with faulty_cluster() as cluster:
            leader, (restarted, _) = cluster.wait_leader(), cluster.followers()
            for node in cluster.nodes:
                node.delay_syncs(0.25)
            for value in range(20):
                self.assertEqual(leader.call("SET", "k", value), "OK")
            term = leader.raft()["raft_term"]
            restarted.kill()
            restarted.start()
            restarted.delay_syncs(0.25)
            until(restarted.answers, 60, "the node has started")
            time.sleep(15)  # longer than a slow leader waits before it hands over
            self.assertEqual(leader.raft()["raft_term"], term)

    def test_a_new_node_starts_on_a_slow_disk(self):
        with faulty_cluster(1, ["--shard_id=" + "c" * 40]) as cluster:
            node = cluster.spare()
            node.start()
            node.delay_syncs(0.1 * TIME_FACTOR)
            until(node.answers, 10, "the node has started within 100 syncs")
