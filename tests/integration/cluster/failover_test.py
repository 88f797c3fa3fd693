"""Leaders crash under load. No acknowledged write may be lost, and writes must go on within a second.

To measure more recovery times by hand:  RAFTKV_KILLS=20 scripts/test.sh --timing cluster/failover -- -s
"""

import os
import statistics
import time

import pytest

from tests.harness.cluster import TIME_FACTOR, ClusterTestCase, patience, until
from tests.harness.load import Load, check_writes, first_acknowledged_after
from tests.harness.wire import ErrorReply, encode

KILLS = int(os.environ.get("RAFTKV_KILLS", 3))
RECOVERY_LIMIT_S = 1.0
# The default. Followers that wait for it can't elect a leader sooner after the last message of the old one.
ELECTION_TIMEOUT_S = 0.4


class FailoverUnderLoad(ClusterTestCase):
    @pytest.mark.timing
    def test_writes_go_on_within_a_second_of_a_kill_and_nothing_acknowledged_is_lost(self):
        kills = []
        with Load(self.cluster) as load:
            load.wait_acknowledged_after(0, seconds=10)
            for _ in range(KILLS):
                leader = self.cluster.wait_leader(agreed=True)
                time.sleep(0.5)  # time for load between two kills, so that each one interrupts writes
                killed_at = leader.kill()
                dead_at = time.monotonic()
                kills.append((killed_at, dead_at))
                load.wait_acknowledged_after(dead_at, seconds=15)
                # The old leader returns as a follower and catches up, under load.
                leader.start()
                until(leader.answers, 20, f"{leader} answers after its restart")
                self.cluster.wait_caught_up(leader)
                self.assertIsNot(self.cluster.wait_leader(), leader)
            records = load.finish()
        recoveries = [
            first_acknowledged_after(records, dead_at) - killed_at for killed_at, dead_at in kills
        ]
        self.report(recoveries)
        counts = check_writes(self, self.cluster, records)
        print("acknowledged %d, refused %d, unknown %d" % counts, flush=True)
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node)
        self.assertLess(max(recoveries), RECOVERY_LIMIT_S * TIME_FACTOR)
        # Only the fastest counts, because a busy machine may delay the others.
        self.assertLess(min(recoveries), 0.75 * ELECTION_TIMEOUT_S * TIME_FACTOR, "the followers waited for the timeout")

    @staticmethod
    def report(recoveries):
        ordered = sorted(recoveries)
        print(
            f"\nkill -9 of the leader to the next acknowledged write, {len(ordered)} kills: "
            f"median {statistics.median(ordered) * 1000:.0f} ms, min {ordered[0] * 1000:.0f}, "
            f"max {ordered[-1] * 1000:.0f}; all: " + " ".join(f"{s * 1000:.0f}" for s in ordered),
            flush=True,
        )

    @pytest.mark.quick
    def test_a_kill_of_all_nodes_at_once_loses_nothing_acknowledged(self):
        with Load(self.cluster) as load:
            load.wait_acknowledged_after(time.monotonic() + 1.0, seconds=10)
            for node in self.cluster.nodes:
                node.expected_to_end = True
                node.process.kill()
            for node in self.cluster.nodes:
                node.process.wait(timeout=patience(20))
            dead_at = time.monotonic()
            for node in self.cluster.nodes:
                node.start()
            self.cluster.wait_all(30)
            load.wait_acknowledged_after(dead_at, seconds=20)
            records = load.finish()
        check_writes(self, self.cluster, records)
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node)

    def test_a_follower_that_was_away_catches_up(self):
        leader = self.cluster.wait_leader(agreed=True)
        away = next(node for node in self.cluster.nodes if node is not leader)
        away.kill()
        for first in range(0, 20000, 1000):
            commands = [("SET", f"away:{i}", "x" * 100) for i in range(first, first + 1000)]
            with leader.connect(30) as connection:
                self.assertEqual(connection.pipeline(commands), ["OK"] * len(commands))
        away.start()
        until(away.answers, 20, f"{away} answers")
        self.cluster.wait_caught_up(away)
        with away.connect() as connection:
            self.assertEqual(connection.call("READONLY"), "OK")
            self.assertEqual(connection.call("GET", "away:19999"), b"x" * 100)


@pytest.mark.production_timeouts
class Minority(ClusterTestCase):
    @pytest.mark.quick
    def test_a_minority_without_leader_refuses_writes_and_recovers(self):
        self.assertEqual(self.cluster.call("SET", "minority", "before"), "OK")
        leader = self.cluster.wait_leader(agreed=True)
        others = [node for node in self.cluster.nodes if node is not leader]
        for node in others[:3]:
            node.kill()
        survivor = others[3]

        def refused(*command):
            reply = survivor.call(*command)
            return isinstance(reply, ErrorReply) and reply.code == "CLUSTERDOWN"

        # After a stall, the survivor may be the leader. Until it steps down, it would append the write to its log.
        until(lambda: refused("GET", "minority"), 10, "the survivor knows no leader")
        until(lambda: refused("SET", "minority", "during"), 10, "a node of a minority says CLUSTERDOWN")
        for node in others[:3]:
            node.start()
        self.cluster.wait_all()
        self.assertEqual(self.cluster.call("GET", "minority"), b"before")


class PausedLeader:
    """Stops the leader for at least five seconds with SIGSTOP. Commands that arrive meanwhile must not get replies from old
    data."""

    PAUSE_S = 5.0

    @pytest.mark.quick
    def test_a_leader_that_was_paused_never_serves_a_stale_read(self):
        cluster = self.cluster
        leader = cluster.wait_leader(agreed=True)
        self.assertEqual(leader.call("SET", "paused", "old"), "OK")
        with leader.connect(timeout=20) as asked, leader.connect(timeout=20) as asked_late:
            self.assertEqual(asked.call("GET", "paused"), b"old")
            self.assertEqual(asked_late.call("PING"), "PONG")
            leader.pause()
            paused_at = time.monotonic()
            try:
                asked.send_raw(encode("GET", "paused") * 200)
                successor = cluster.wait_leader(30, besides=leader)
                self.assertEqual(successor.call("SET", "paused", "new"), "OK")
                asked.send_raw(encode("GET", "paused") * 200)
                asked_late.send_raw(encode("GET", "paused") * 200)
                asked_late.send_raw(encode("SET", "written-to-the-paused", "lost or refused"))
                time.sleep(max(0.0, paused_at + self.PAUSE_S - time.monotonic()))
            finally:
                leader.resume()
            with leader.connect() as fresh:
                fresh.send_raw(encode("GET", "paused") * 50)
                replies = [asked.read() for _ in range(400)]
                replies += [asked_late.read() for _ in range(200)]
                write_reply = asked_late.read()
                replies += [fresh.read() for _ in range(50)]
        for reply in replies:
            if isinstance(reply, ErrorReply):
                self.assertTrue(reply.definite, reply)
            else:
                self.assertEqual(reply, b"new")
        cluster.wait_leader(10, agreed=True)
        kept = cluster.call("GET", "written-to-the-paused")
        if write_reply == "OK":
            self.assertEqual(kept, b"lost or refused")
        elif write_reply.definite:
            self.assertIsNone(kept)
        else:
            self.assertEqual(write_reply.code, "UNKNOWN")


@pytest.mark.production_timeouts
class PausedLeaderWithReadIndex(PausedLeader, ClusterTestCase):
    NODES = 3


@pytest.mark.production_timeouts
class PausedLeaderWithLease(PausedLeader, ClusterTestCase):
    NODES = 3
    FLAGS = ("--read_mode=lease",)


class Scans(ClusterTestCase):
    NODES = 3

    def test_an_iteration_goes_on_at_any_node_and_after_a_restart(self):
        leader = self.cluster.wait_leader(agreed=True)
        keys = {f"key:{i}".encode() for i in range(3000)}
        with leader.connect() as connection:
            connection.pipeline([("SET", key, "v") for key in keys])
            self.assertEqual(connection.call("SAVE"), "OK")
        self.cluster.wait_all()
        for node in self.cluster.nodes:
            self.cluster.wait_caught_up(node)
        seen, cursor, calls = set(), b"0", 0
        while True:
            node = self.cluster.nodes[calls % 3]
            with node.connect() as connection:
                connection.call("READONLY")
                cursor, some = connection.call("SCAN", cursor, "COUNT", 100)
            seen.update(some)
            calls += 1
            if cursor == b"0":
                break
            if calls == 10:
                leader.kill()
                leader.start()
                self.cluster.wait_all()
                self.cluster.wait_caught_up(leader)
        self.assertGreater(calls, 20)
        self.assertEqual(seen, keys)
